//! `stead sql`: queries a view.

use std::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::json;
use stead_client::Request;
use stead_model::ViewName;
use stead_terminal::{CliError, ExactJson, Table, format_count};

use super::views;
use crate::client_flags::ClientFlags;

/// Query a view with SQL.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The view
    #[arg(value_name = "VIEW")]
    view: ViewName,
    /// The statement [default: list the tables]
    #[arg(
        value_name = "SQL",
        hide_default_value = true,
        default_value = "select sql from sqlite_schema where sql is not null and name not like 'stead\\_%' escape '\\'"
    )]
    sql: String,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// A row with its columns in order.
struct Row(Vec<(String, ExactJson)>);

/// Runs the statement, and prints the rows.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let action = format!("querying the view {}", args.view);
    let path = format!("{}/query", views::path(&args.view));
    let request = Request::new(http::Method::POST, path).json(&json!({ "sql": args.sql }));
    let response = session.admin.send(&action, request).await?;
    if let Some(count) = response.headers.get("stead-ignored-entities") {
        let count = count.to_str().unwrap_or_default();
        screen
            .warning(format_args!("the view ignores entities ({count}); `stead views` shows why"));
    }
    if screen.json {
        return screen.document(&response.body);
    }
    let rows: Vec<Row> = response.json(&action)?;
    if let Some(Row(first)) = rows.first() {
        let mut table = Table::with_columns(first.iter().map(|(name, _)| name.clone()));
        for Row(columns) in &rows {
            table.add_cells(columns.iter().map(|(_, value)| match value {
                ExactJson::String(text) => text.clone(),
                ExactJson::Null => String::new(),
                value => value.to_string(),
            }));
        }
        screen.table(&table)?;
    }
    let noun = if rows.len() == 1 { "row" } else { "rows" };
    screen.detail(format_args!("{} {noun}", format_count(rows.len() as u64)));
    Ok(())
}

impl<'de> Deserialize<'de> for Row {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Columns;

        impl<'de> Visitor<'de> for Columns {
            type Value = Row;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a row")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Row, A::Error> {
                let mut columns = Vec::new();
                while let Some(column) = map.next_entry()? {
                    columns.push(column);
                }
                Ok(Row(columns))
            }
        }

        deserializer.deserialize_map(Columns)
    }
}

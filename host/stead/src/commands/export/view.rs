//! Exports the result of a view's query: at once, or in pages by a key.

use std::collections::BTreeMap;

use http::{HeaderValue, Method};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use stead_client::{Client, Request, path_segment, send_with_retries};
use stead_files::{JsonObject, export::RowWriter};
use stead_model::ViewName;
use stead_terminal::CliError;

use crate::{client_flags::Session, commands::views};

/// The rows of a page, unless they are too large together. One more row is read, with which the next page begins.
const PAGE_SIZE: usize = 5_000;
/// The parameter that has the first key of a page.
const FIRST_KEY: &str = "stead_first_key";

/// Which rows of a view are exported.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Views")]
#[command(group = clap::ArgGroup::new("statement").requires("view"))]
pub struct ViewFlags {
    /// Export from this view, instead of events
    #[arg(long, value_name = "NAME", requires = "statement")]
    pub view: Option<ViewName>,
    /// A query that the view defines
    #[arg(long, value_name = "NAME", group = "statement")]
    query: Option<String>,
    /// A statement that only reads
    #[arg(long, group = "statement")]
    sql: Option<String>,
    /// A parameter of --query; repeatable
    #[arg(long, value_name = "NAME=VALUE", value_parser = parameter, requires = "query", conflicts_with = "sql")]
    param: Vec<(String, String)>,
    /// Read the result of --sql in pages, ordered by this unique column; needed above 10,000 rows
    #[arg(long, value_name = "COLUMN", requires = "sql", conflicts_with = "query")]
    page_by: Option<String>,
    /// Export even if the view ignores entities whose events it failed to apply
    #[arg(long, requires = "view")]
    allow_incomplete: bool,
}

fn parameter(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.into(), value.into()))
}

/// Writes the rows of the query or statement.
pub async fn export(
    session: &Session,
    name: &ViewName,
    flags: &ViewFlags,
    retries: u32,
    writer: &mut RowWriter,
) -> Result<(), CliError> {
    let view = View { session, name, retries, allows_incomplete: flags.allow_incomplete };
    let Some(sql) = &flags.sql else {
        let rows = view.query(flags.query.as_deref().unwrap_or_default(), &flags.param).await;
        return writer.write(&rows.map_err(with_advice_on_pages)?);
    };
    match &flags.page_by {
        Some(key) => view.write_pages(sql, key, writer).await?,
        None => writer.write(&view.select(sql, None).await.map_err(with_advice_on_pages)?)?,
    }
    if writer.is_table() && writer.count() == 0 {
        view.write_header(sql, writer).await?;
    }
    Ok(())
}

struct View<'a> {
    session: &'a Session,
    name: &'a ViewName,
    retries: u32,
    allows_incomplete: bool,
}

#[derive(Serialize)]
struct Statement<'a> {
    sql: &'a str,
    parameters: BTreeMap<&'static str, &'a RawValue>,
}

impl View<'_> {
    async fn write_pages(
        &self,
        sql: &str,
        key: &str,
        writer: &mut RowWriter,
    ) -> Result<(), CliError> {
        let (mut first, mut size) = (None::<Box<RawValue>>, PAGE_SIZE);
        loop {
            let statement = page_statement(sql, key, first.is_some(), size + 1);
            let mut rows = match self.select(&statement, first.as_deref()).await {
                Err(error) if is_too_large(&error) && size > 1 => {
                    size /= 2;
                    continue;
                }
                rows => rows?,
            };
            let last = last_key(&rows, key)?.filter(|_| rows.len() > size);
            // A blob comes as text, and is greater than any text. Its pages would not advance.
            if last.as_ref().zip(first).is_some_and(|(last, first)| last.get() == first.get()) {
                return Err(unfit_key(key, "has values that are neither numbers nor text"));
            }
            rows.truncate(size);
            writer.write(&rows)?;
            first = last;
            if first.is_none() {
                return Ok(());
            }
        }
    }

    /// Only rows have the names of the columns, so this selects a row of nulls.
    async fn write_header(&self, sql: &str, writer: &mut RowWriter) -> Result<(), CliError> {
        let sql = format!("select page.* from (select 1) left join {} on false", subquery(sql));
        let row = match self.select(&sql, None).await {
            // Not every statement can be a subquery.
            Err(error) if error.problem_code() == Some("query-refused") => return Ok(()),
            rows => rows?.pop().unwrap_or_default(),
        };
        writer.write_header(row.0.into_iter().map(|(name, _)| name).collect())
    }

    async fn select(
        &self,
        sql: &str,
        first: Option<&RawValue>,
    ) -> Result<Vec<JsonObject>, CliError> {
        let parameters = first.map(|key| (FIRST_KEY, key)).into_iter().collect();
        let body = to_raw_value(&Statement { sql, parameters }).expect("its keys are texts");
        let request = Request::new(Method::POST, format!("{}/query", views::path(self.name)))
            .body(HeaderValue::from_static("application/json"), body.to_string());
        self.fetch(&self.session.admin, &request).await
    }

    async fn query(
        &self,
        query: &str,
        parameters: &[(String, String)],
    ) -> Result<Vec<JsonObject>, CliError> {
        let pair = |(name, value): &(String, String)| {
            format!("{}={}", path_segment(name), path_segment(value))
        };
        let pairs: Vec<_> = parameters.iter().map(pair).collect();
        let path =
            format!("{}/{}?{}", views::path(self.name), path_segment(query), pairs.join("&"));
        self.fetch(&self.session.ingress, &Request::get(path)).await
    }

    async fn fetch(&self, client: &Client, request: &Request) -> Result<Vec<JsonObject>, CliError> {
        let (name, screen) = (self.name, &self.session.screen);
        let action = format!("querying the view {name}");
        let response = send_with_retries(client, &action, request, self.retries, screen).await?;
        match response.header("stead-ignored-entities") {
            Some(count) if !self.allows_incomplete => Err(CliError::failed(format!(
                "the view {name} is incomplete: it ignores entities ({count})"
            ))
            .hint("`stead views` shows why; --allow-incomplete exports the rows that it has")),
            _ => response.json(&action),
        }
    }
}

fn is_too_large(error: &CliError) -> bool {
    error.problem_code() == Some("result-too-large")
}

fn with_advice_on_pages(error: CliError) -> CliError {
    match is_too_large(&error) {
        true => error.hint("--sql with --page-by COLUMN exports any number of rows"),
        false => error,
    }
}

/// The line break ends a comment in `sql`.
fn subquery(sql: &str) -> String {
    format!("({}\n) as page", sql.trim_end().trim_end_matches(';'))
}

/// With `binary`, keys are equal only if their JSON is.
fn page_statement(sql: &str, key: &str, has_first: bool, limit: usize) -> String {
    let key = format!("page.\"{}\" collate binary", key.replace('"', "\"\""));
    let condition = if has_first { format!("where {key} >= :{FIRST_KEY}") } else { String::new() };
    format!("select * from {} {condition} order by {key} limit {limit}", subquery(sql))
}

/// The key of the last row. Fails unless each row has a key of its own, because pages could then lose or repeat rows.
fn last_key(rows: &[JsonObject], key: &str) -> Result<Option<Box<RawValue>>, CliError> {
    let mut last: Option<&RawValue> = None;
    for row in rows {
        let value =
            row.get(key).ok_or_else(|| unfit_key(key, "is spelled otherwise in the result"))?;
        match value.get() {
            "null" => return Err(unfit_key(key, "is null in a row")),
            json if last.is_some_and(|last| last.get() == json) => {
                return Err(unfit_key(key, &format!("is {json:.80} in several rows")));
            }
            _ => last = Some(value),
        }
    }
    Ok(last.map(ToOwned::to_owned))
}

fn unfit_key(key: &str, fault: &str) -> CliError {
    CliError::usage(format!("the column {key:?} of --page-by {fault}"))
        .hint("select a unique column, such as `rowid as n`")
}

//! `stead producers`: lists the producers, or deletes one.

use http::Method;
use stead_api::ProducerStatus;
use stead_client::{Client, Request, path_segment};
use stead_model::{ProducerName, format_timestamp};
use stead_terminal::{CliError, Table};

use crate::client_flags::ClientFlags;

/// List the producers of imports, connectors and batches, or delete one.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Delete the producer with this name. Commands that it sends again are then handled again
    #[arg(long, value_name = "NAME")]
    delete: Option<String>,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
struct ProducerList {
    producers: Vec<ProducerStatus>,
    next: Option<ProducerName>,
}

/// Lists the producers, or deletes one.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    if let Some(name) = &args.delete {
        let request = Request::new(Method::DELETE, format!("/producers/{}", path_segment(name)));
        session.admin.send(&format!("deleting the producer {name:?}"), request).await?;
        if screen.json {
            return screen.json(&serde_json::json!({ "deleted": name }));
        }
        screen.success(format_args!("the producer {name:?} is deleted"));
        return Ok(());
    }
    let producers = list(&session.admin).await?;
    if screen.json {
        return screen.json(&serde_json::json!({ "producers": producers }));
    }
    if producers.is_empty() {
        screen.detail(format_args!("there are no producers"));
        return Ok(());
    }
    let mut table = Table::new(["producer", "highest number", "partitions", "last command"]);
    for ProducerStatus { name, sequence, partitions, updated_at, .. } in producers {
        let updated_at = format_timestamp(updated_at);
        table.add_row([name.to_string(), sequence.to_string(), partitions.to_string(), updated_at]);
    }
    screen.table(&table)
}

/// Fetches all producers.
pub async fn list(admin: &Client) -> Result<Vec<ProducerStatus>, CliError> {
    let (action, mut path, mut all) =
        ("listing the producers", "/producers".to_owned(), Vec::new());
    loop {
        let page: ProducerList = admin.send(action, Request::get(path)).await?.json(action)?;
        all.extend(page.producers);
        let Some(next) = page.next else { return Ok(all) };
        path = format!("/producers?after={}", path_segment(next.as_str()));
    }
}

//! `stead standby export`: prints the events that only a fenced cluster has.

use std::{collections::BTreeMap, time::Duration};

use serde::Deserialize;
use stead_api::ClusterRole;
use stead_client::{Request, path_segment};
use stead_terminal::{CliError, ExactJson, ExitCode, format_count};

use crate::{
    client_flags::{ClientFlags, Session},
    commands::role,
};

/// How often a page is requested while its partition has no leader.
const ATTEMPTS_MAX: u32 = 30;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Print the events that a forced promotion has lost, one line of JSON each.
///
/// Call a node of the old primary, once it is fenced. The events of an entity are in order.
/// A deletion has the name @deleted.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// A page of a partition's feed.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Page {
    position: String,
    is_last: bool,
    events: Vec<BTreeMap<String, ExactJson>>,
}

/// Prints each partition's events after the promotion's cut.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status = role::fetch(&session).await?;
    if status.role != ClusterRole::Fenced {
        return Err(CliError::failed(format!(
            "this cluster is not fenced; its role is: {}",
            role::describe(&status)
        ))
        .hint("call a node of the old primary, which is fenced once it has met the new primary"));
    }
    if status.diverged_after.is_empty() {
        return Err(CliError::failed(
            "this cluster doesn't know after which events the other one was promoted",
        )
        .hint("`stead events` shows the events of an entity on each cluster"));
    }
    let mut count = 0;
    for (partition, position) in status.diverged_after {
        count += print_events(&session, partition, position).await?;
    }
    session.screen.detail(format_args!("exported {} events", format_count(count)));
    Ok(())
}

/// Returns how many events it has printed.
async fn print_events(
    session: &Session,
    partition: u16,
    mut position: String,
) -> Result<u64, CliError> {
    let mut count = 0;
    loop {
        let page = fetch_page(session, partition, &position).await?;
        for mut event in page.events {
            event.insert("partition".into(), serde_json::json!(partition).into());
            session.screen.json(&ExactJson::Object(event))?;
            count += 1;
        }
        if page.is_last {
            return Ok(count);
        }
        position = page.position;
    }
}

async fn fetch_page(session: &Session, partition: u16, after: &str) -> Result<Page, CliError> {
    let action = format!("reading the events of partition {partition}");
    let path = format!(
        "/partitions/{partition}/events?deletions=true&limit=1000&after={}",
        path_segment(after)
    );
    let mut attempts = 1;
    loop {
        match session.admin.send(&action, Request::get(&path)).await {
            Ok(response) => return response.json(&action),
            Err(error) if error.exit_code == ExitCode::Unavailable && attempts < ATTEMPTS_MAX => {
                attempts += 1
            }
            Err(error) => return Err(error.hint("the export is incomplete")),
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

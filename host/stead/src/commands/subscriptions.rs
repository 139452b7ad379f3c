//! `stead subscriptions`: lists the subscriptions and webhooks of entity types, and how far behind they are.

use std::collections::BTreeMap;

use stead_api::SubscriptionStatus;
use stead_model::TimestampMs;

use crate::{
    client::Request,
    client_flags::ClientFlags,
    error::CliError,
    output::{Table, escape_controls, format_count, format_timestamp},
};

/// List what gets the events of entities: subscriptions of other types, and webhooks.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
struct SubscriptionList {
    subscriptions: Vec<SubscriptionStatus>,
}

/// A subscription over all partitions.
struct Summary {
    source: String,
    receiver: String,
    is_paused: bool,
    unaccepted: u64,
    partitions: usize,
    partitions_behind: usize,
    /// When the oldest event was recorded that isn't sent yet.
    unsent_since: Option<TimestampMs>,
}

/// Lists the subscriptions.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let action = "listing subscriptions";
    let response = session.admin.send(action, Request::get("/subscriptions")).await?;
    if screen.json {
        return screen.document(&response.body);
    }
    let SubscriptionList { subscriptions } = response.json(action)?;
    if subscriptions.is_empty() {
        screen.detail("no deployed type has a subscription or webhook");
        return Ok(());
    }
    let mut table = Table::new([
        "name",
        "events of",
        "sent to",
        "not accepted",
        "partitions behind",
        "oldest unsent event",
    ]);
    for (name, summary) in summarize(subscriptions) {
        let Summary {
            source,
            receiver,
            is_paused,
            unaccepted,
            partitions,
            partitions_behind,
            unsent_since,
        } = summary;
        let pause = if is_paused { ", paused" } else { "" };
        table.add_row([
            name,
            source,
            escape_controls(&receiver),
            format_count(unaccepted),
            format!("{partitions_behind} of {partitions}{pause}"),
            unsent_since.map_or("none".into(), format_timestamp),
        ]);
    }
    screen.table(&table)
}

fn summarize(subscriptions: Vec<SubscriptionStatus>) -> BTreeMap<String, Summary> {
    let mut summaries = BTreeMap::new();
    for status in subscriptions {
        let summary = summaries.entry(status.subscription).or_insert_with(|| Summary {
            source: status.source.to_string(),
            receiver: status.receiver,
            is_paused: status.is_paused,
            unaccepted: 0,
            partitions: 0,
            partitions_behind: 0,
            unsent_since: None,
        });
        summary.partitions += 1;
        summary.unaccepted += status.unaccepted;
        if let Some(since) = status.unsent_since {
            summary.partitions_behind += 1;
            let oldest = summary.unsent_since.unwrap_or(since);
            summary.unsent_since = Some(oldest.min(since));
        }
    }
    summaries
}

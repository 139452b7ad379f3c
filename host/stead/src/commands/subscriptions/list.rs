//! Shows how far subscriptions are behind.

use stead_api::{DeployError, SubscriptionStatus};
use stead_model::SubscriptionId;

use super::retention;
use crate::{
    client::Request,
    client_flags::Session,
    error::CliError,
    exit_code::ExitCode,
    output::{Table, escape_controls, format_count, format_timestamp},
};

#[derive(serde::Deserialize)]
struct SubscriptionList {
    subscriptions: Vec<SubscriptionStatus>,
}

/// Prints one row for each subscription.
pub async fn all(session: &Session) -> Result<(), CliError> {
    let (screen, subscriptions) = (&session.screen, statuses(session).await?);
    if screen.json {
        return screen.json(&serde_json::json!({ "subscriptions": subscriptions }));
    }
    if subscriptions.is_empty() {
        screen.detail("no deployed type has a subscription, webhook or consumer group");
        return Ok(());
    }
    let mut table = Table::new([
        "name",
        "events of",
        "sent to",
        "in progress",
        "blocked queues",
        "parked",
        "oldest unsent event",
    ]);
    for partitions in subscriptions.chunk_by(|a, b| a.subscription == b.subscription) {
        let Some(first) = partitions.first() else { continue };
        let name =
            format!("{}{}", first.subscription, if first.is_paused { " (paused)" } else { "" });
        let [unaccepted, blocked, parked, oldest] = lag(partitions);
        table.add_row([
            name,
            first.source.to_string(),
            escape_controls(&first.receiver),
            unaccepted,
            blocked,
            parked,
            oldest,
        ]);
    }
    screen.table(&table)?;
    warn(session, &subscriptions).await;
    Ok(())
}

/// Prints one row for each partition.
pub async fn partitions(session: &Session, id: &SubscriptionId) -> Result<(), CliError> {
    let subscriptions = statuses_of(session, id).await?;
    if session.screen.json {
        return session.screen.json(&serde_json::json!({ "subscriptions": subscriptions }));
    }
    let mut table =
        Table::new(["partition", "in progress", "blocked queues", "parked", "oldest unsent event"]);
    for status in &subscriptions {
        let [unaccepted, blocked, parked, oldest] = lag(std::slice::from_ref(status));
        table.add_row([status.partition.to_string(), unaccepted, blocked, parked, oldest]);
    }
    session.screen.table(&table)?;
    warn(session, &subscriptions).await;
    Ok(())
}

/// The status of a subscription in each partition. Fails if the subscription doesn't exist.
pub async fn statuses_of(
    session: &Session,
    id: &SubscriptionId,
) -> Result<Vec<SubscriptionStatus>, CliError> {
    let mut statuses = statuses(session).await?;
    statuses.retain(|status| status.subscription == id.as_str());
    if statuses.is_empty() {
        return Err(CliError::new(
            ExitCode::NotFound,
            DeployError::UnknownSubscription(id.clone()).to_string(),
        ));
    }
    Ok(statuses)
}

/// The statuses, ordered by subscription and partition.
async fn statuses(session: &Session) -> Result<Vec<SubscriptionStatus>, CliError> {
    let action = "listing subscriptions";
    let response = session.admin.send(action, Request::get("/subscriptions")).await?;
    response.json(action).map(|list: SubscriptionList| list.subscriptions)
}

/// The table cells that sum up the lag in some partitions.
fn lag(partitions: &[SubscriptionStatus]) -> [String; 4] {
    let sum =
        |count: fn(&SubscriptionStatus) -> u64| format_count(partitions.iter().map(count).sum());
    let oldest = partitions.iter().filter_map(|status| status.unsent_since).min();
    [
        sum(|status| status.unaccepted),
        sum(|status| status.blocked_queues),
        sum(|status| status.parked),
        oldest.map_or("none".into(), format_timestamp),
    ]
}

async fn warn(session: &Session, statuses: &[SubscriptionStatus]) {
    if statuses.iter().any(|status| status.blocked_queues > 0) {
        session.screen.warning("some events have failed; `stead dead-letters` lists the reasons");
    }
    let behind = statuses.iter().filter(|status| status.is_paused || status.unsent_since.is_some());
    retention::warn(session, |subscription| {
        behind.clone().any(|status| status.subscription == subscription.id.as_str())
    })
    .await;
}

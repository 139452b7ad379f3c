//! Shows how far subscriptions are behind.

use stead_api::{
    DeployError, ProblemCount, SubscriptionProblems, SubscriptionReport, SubscriptionStatus,
};
use stead_client::Request;
use stead_model::{SubscriptionId, format_timestamp};
use stead_terminal::{CliError, ExitCode, Table, escape_controls, format_count};

use super::retention;
use crate::client_flags::Session;

#[derive(serde::Deserialize)]
struct SubscriptionList {
    subscriptions: Vec<SubscriptionReport>,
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
        "skipped",
        "failures",
    ]);
    for partitions in subscriptions.chunk_by(is_same) {
        let Some(SubscriptionReport { status: first, .. }) = partitions.first() else { continue };
        let name =
            format!("{}{}", first.subscription, if first.is_paused { " (paused)" } else { "" });
        let [unaccepted, blocked, parked, oldest, skipped, failures] = cells(partitions);
        table.add_row([
            name,
            first.source.to_string(),
            escape_controls(&first.receiver),
            unaccepted,
            blocked,
            parked,
            oldest,
            skipped,
            failures,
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
    let mut table = Table::new([
        "partition",
        "in progress",
        "blocked queues",
        "parked",
        "oldest unsent event",
        "skipped",
        "failures",
    ]);
    for report in &subscriptions {
        let [unaccepted, blocked, parked, oldest, skipped, failures] =
            cells(std::slice::from_ref(report));
        table.add_row([
            report.status.partition.to_string(),
            unaccepted,
            blocked,
            parked,
            oldest,
            skipped,
            failures,
        ]);
    }
    session.screen.table(&table)?;
    warn(session, &subscriptions).await;
    Ok(())
}

/// The status of a subscription in each partition. Fails if the subscription doesn't exist.
pub async fn statuses_of(
    session: &Session,
    id: &SubscriptionId,
) -> Result<Vec<SubscriptionReport>, CliError> {
    let mut statuses = statuses(session).await?;
    statuses.retain(|report| report.status.subscription == id.as_str());
    if statuses.is_empty() {
        return Err(CliError::new(
            ExitCode::NotFound,
            DeployError::UnknownSubscription(id.clone()).to_string(),
        ));
    }
    Ok(statuses)
}

/// The statuses, ordered by subscription and partition.
async fn statuses(session: &Session) -> Result<Vec<SubscriptionReport>, CliError> {
    let action = "listing subscriptions";
    let response = session.admin.send(action, Request::get("/subscriptions")).await?;
    response.json(action).map(|list: SubscriptionList| list.subscriptions)
}

fn is_same(one: &SubscriptionReport, other: &SubscriptionReport) -> bool {
    one.status.subscription == other.status.subscription
}

/// The table cells that sum up some partitions.
fn cells(partitions: &[SubscriptionReport]) -> [String; 6] {
    let statuses = || partitions.iter().map(|report| &report.status);
    let sum = |count: fn(&SubscriptionStatus) -> u64| format_count(statuses().map(count).sum());
    let oldest = statuses().filter_map(|status| status.unsent_since).min();
    let problems = problems(partitions);
    [
        sum(|status| status.unaccepted),
        sum(|status| status.blocked_queues),
        sum(|status| status.parked),
        oldest.map_or("none".into(), format_timestamp),
        format_count(problems.skipped.count),
        format_count(problems.failures.count),
    ]
}

fn problems(partitions: &[SubscriptionReport]) -> SubscriptionProblems {
    let mut sum = SubscriptionProblems::default();
    partitions.iter().for_each(|report| sum.add(&report.problems));
    sum
}

async fn warn(session: &Session, reports: &[SubscriptionReport]) {
    for partitions in reports.chunk_by(is_same) {
        let SubscriptionProblems { skipped, failures } = problems(partitions);
        for (what, ProblemCount { last_at, last_error, .. }) in
            [("skip", skipped), ("failure", failures)]
        {
            if let (Some(first), Some(at), Some(error)) = (partitions.first(), last_at, last_error)
            {
                let (id, at, error) =
                    (&first.status.subscription, format_timestamp(at), escape_controls(&error));
                session.screen.warning(format_args!("the last {what} of {id}, at {at}: {error}"));
            }
        }
    }
    let statuses: Vec<_> = reports.iter().map(|report| &report.status).collect();
    if statuses.iter().any(|status| status.blocked_queues > 0) {
        session.screen.warning("some events have failed; `stead dead-letters` lists the reasons");
    }
    let behind = statuses.iter().filter(|status| status.is_paused || status.unsent_since.is_some());
    retention::warn(session, |subscription| {
        behind.clone().any(|status| status.subscription == subscription.id.as_str())
    })
    .await;
}

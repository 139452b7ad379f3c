//! `stead status`: shows the status of a node.

use stead_api::{NodeStatus, StandbyStatus};
use stead_model::format_timestamp;
use stead_terminal::{CliError, Table, format_bytes, format_count};

use crate::{client_flags::ClientFlags, commands::role};

/// Show the status of a node.
///
/// Counters start at zero when the node starts.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// The response of the admin API.
#[derive(serde::Deserialize)]
struct StatusResponse {
    #[serde(flatten)]
    status: NodeStatus,
    /// Older releases have none.
    #[serde(default)]
    standby: StandbyStatus,
}

/// Fetches and prints the status.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status = session.fetch_or_print("fetching the status", "/status".into()).await?;
    let Some(StatusResponse { status, standby }) = status else { return Ok(()) };
    for problem in status
        .problems
        .iter()
        .chain(standby.problem.iter().filter(|one| !status.problems.contains(one)))
    {
        session.screen.warning(problem);
    }
    session.screen.table(&status_table(status, &standby))
}

fn status_table(status: NodeStatus, standby: &StandbyStatus) -> Table {
    let mut table = Table::without_header();
    table.add("node", status.node);
    table.add("version", status.version);
    table.add("ready", if status.ready { "yes" } else { "no" });
    if let Some(role) = role::describe_if_paired(standby) {
        table.add("role of the cluster", role);
    }
    table.add("started", format_timestamp(status.started_at));
    let (ms, entries) = (format_count(status.recovery_ms), format_count(status.recovery_entries));
    table.add("recovery", format!("{ms} ms, {entries} log entries"));
    table.add("partitions", status.partitions.to_string());
    table.add("entity types", format_count(status.types));
    table.add("entities in memory", format_count(status.active_entities));
    table.add("queued requests", format_count(status.queued_requests));
    table.add("pending messages", format_count(status.pending_messages));
    table.add("memory of entity code", format_bytes(status.guest_memory_bytes));
    table.add("journal on disk", format_bytes(status.journal_bytes));
    for (name, count) in [
        ("commands", status.commands),
        ("queries", status.queries),
        ("events", status.events),
        ("rejections", status.rejections),
        ("failures of entity code", status.faults),
        ("activations", status.activations),
        ("replayed events", status.replayed_events),
        ("snapshots", status.snapshots),
        ("log entries", status.log_entries),
        ("log fsyncs", status.log_fsyncs),
        ("CPU time in ms", status.cpu_time_us / 1_000),
    ] {
        table.add(name, format_count(count));
    }
    table
}

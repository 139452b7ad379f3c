//! `stead partitions`: lists the partitions with their leaders and replicas.

use stead_api::{ClusterPartition, ClusterStatus};
use stead_terminal::{CliError, Table, format_count, short_id};

use crate::client_flags::ClientFlags;

/// List the partitions with their leaders and replicas.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Fetches and prints the partitions.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status = session.fetch_or_print("listing the partitions", "/cluster".into()).await?;
    let Some::<ClusterStatus>(status) = status else { return Ok(()) };
    if status.cluster.is_none() {
        return session.screen.line("the node is in no cluster: it has all partitions");
    }
    let mut table =
        Table::new(["partition", "leader", "term", "last index", "voters", "learners", "state"])
            .align_right(0)
            .align_right(2)
            .align_right(3);
    let metadata = status.partitions.iter().map(|partition| partition.partition).max();
    for partition in &status.partitions {
        let number = partition.partition.to_string();
        let is_metadata = metadata == Some(partition.partition);
        table.add_row([
            if is_metadata { format!("metadata {number}") } else { number },
            partition.leader.as_deref().map_or("none", short_id).into(),
            format_count(partition.term),
            format_count(partition.last_index),
            format_nodes(&partition.voters),
            format_nodes(&partition.learners),
            format_state(partition),
        ]);
    }
    session.screen.table(&table)
}

fn format_nodes(nodes: &[String]) -> String {
    let ids: Vec<&str> = nodes.iter().map(|node| short_id(node)).collect();
    if ids.is_empty() { "-".into() } else { ids.join(" ") }
}

fn format_state(partition: &ClusterPartition) -> String {
    if partition.leader.is_none() {
        return "no leader".into();
    }
    if partition.is_reconfiguring {
        return "membership is changing".into();
    }
    match partition.replica_lag.values().max() {
        Some(entries) => format!("a replica lacks {} entries", format_count(*entries)),
        None => "ok".into(),
    }
}

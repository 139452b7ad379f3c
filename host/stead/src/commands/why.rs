//! `stead why`: shows on which nodes an entity is, and why.

use stead_api::{ClusterPartition, ClusterStatus, EntityStatus, NodeLiveness};
use stead_client::{Request, entity_path, type_path};
use stead_model::{Address, format_timestamp};
use stead_terminal::{CliError, Table, format_count, list_nodes, short_id};

use super::entity_rows::add_entity_rows;
use crate::{arguments, client_flags::ClientFlags};

/// Show on which nodes an entity is, and why.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Combines the status of the entity with that of its partition.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("locating {}", args.address);
    let entity = session.admin.send(&action, Request::get(entity_path(&args.address))).await?;
    let cluster = session.admin.send(&action, Request::get("/cluster")).await?;
    let (entity, cluster): (EntityStatus, ClusterStatus) =
        (entity.json(&action)?, cluster.json(&action)?);
    if entity.last_sequence.get() == 0 && !entity.active {
        // The entity has no events. Fail if that is because its type doesn't exist.
        let path = type_path(&args.address.entity_type);
        session.admin.send(&action, Request::get(path)).await?;
    }
    let partition = cluster.partitions.iter().find(|known| known.partition == entity.partition);
    if session.screen.json {
        let document = serde_json::json!({
            "entity": entity, "cluster": cluster.cluster, "partition": partition,
        });
        return session.screen.json(&document);
    }
    let mut table = Table::without_header();
    table.add("entity", entity.address.clone());
    table.add("partition", format!("{}, from the hash of type and id", entity.partition));
    match partition {
        Some(partition) => add_partition_rows(&mut table, partition, &cluster),
        None => table.add("leader", "this node, which is in no cluster"),
    }
    add_entity_rows(&mut table, &entity);
    session.screen.table(&table)
}

fn add_partition_rows(table: &mut Table, partition: &ClusterPartition, cluster: &ClusterStatus) {
    let lost = cluster.quorum_losses.iter().find(|lost| lost.partition == partition.partition);
    let leader = match (&partition.leader, lost) {
        (_, Some(lost)) => {
            let nodes = list_nodes(lost.missing_voters.iter().map(|node| short_id(node)));
            let since = format_timestamp(lost.since);
            format!("none: no majority since {since}; unreachable: {nodes}")
        }
        (Some(leader), None) => {
            format!("node {}, elected in term {}", short_id(leader), partition.term)
        }
        (None, None) => "none: an election is in progress".into(),
    };
    table.add("leader", leader);
    table.add("reason", explain_placement(partition));
    for voter in &partition.voters {
        let node = cluster.nodes.iter().find(|node| node.node == *voter);
        let address =
            node.and_then(|node| node.peer_address.as_deref()).unwrap_or("unknown address");
        let is_unreachable = node.is_none_or(|node| node.liveness == NodeLiveness::Unreachable);
        let state = match partition.replica_lag.get(voter) {
            _ if is_unreachable => "unreachable".into(),
            Some(entries) => format!("lacks {} log entries", format_count(*entries)),
            None => "up to date".into(),
        };
        table.add("replica", format!("node {} at {address}, {state}", short_id(voter)));
    }
    for learner in &partition.learners {
        let state = match partition.replica_lag.get(learner) {
            Some(entries) => format!(", lacks {} log entries", format_count(*entries)),
            None => String::new(),
        };
        table.add("learner", format!("node {}{state}", short_id(learner)));
    }
    if let Some(placement) = &partition.placement {
        if let Some(reason) = &placement.reason {
            table.add("moves because", reason.clone());
        }
        if let Some(step) = &placement.progress {
            table.add("current step", step.clone());
        }
    }
}

fn explain_placement(partition: &ClusterPartition) -> String {
    let Some(placement) = &partition.placement else {
        return "elected; placement is not running at the moment".into();
    };
    let nodes = list_nodes(placement.nodes.iter().map(|node| short_id(node)));
    let replicas = format!("replicas are placed on {nodes}");
    match (&placement.leader, &partition.leader) {
        (Some(planned), Some(leader)) if planned == leader => {
            format!("leaders are spread evenly over nodes; {replicas}")
        }
        (Some(planned), _) => {
            let planned = short_id(planned);
            format!("elected; node {planned} will take over, to spread leaders evenly; {replicas}")
        }
        (None, _) => format!("elected; stays while replicas move; {replicas}"),
    }
}

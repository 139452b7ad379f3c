//! `stead cluster recover`: quorum recovery after nodes were lost with their disks.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use stead_api::{QuorumRecoveryReport, QuorumRecoveryRequest, ReplicaLog};
use stead_client::Request;
use stead_model::NodeId;
use stead_terminal::{CliError, Screen, Table, format_count, list_nodes, short_id};

use crate::{
    client_flags::ClientFlags,
    commands::cluster_nodes::{fetch_cluster_status, find_node},
};

/// Recover partitions whose majority is lost for good.
///
/// Each such partition continues from its newest remaining replica. Acknowledged commands
/// that this replica lacks are lost. A partition without any remaining replica starts empty.
/// Partitions that have a majority are not changed. The others wait until every unreachable node
/// has returned or is named as lost, except nodes that were drained before they left. The lost nodes are refused if they return with their old
/// data.
///
/// Without --i-accept-data-loss, only shows what would happen.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Nodes that are lost with their disks: ids, starts of ids, or addresses
    #[arg(long, value_name = "NODE,…", required = true, value_delimiter = ',')]
    lost: Vec<String>,
    /// Carry out the recovery
    #[arg(long)]
    i_accept_data_loss: bool,
    /// Only show what would happen, and exit with 0
    #[arg(long, conflicts_with = "i_accept_data_loss")]
    dry_run: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Requests the recovery, or a preview of it, and prints the result.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status = fetch_cluster_status(&session).await?;
    let mut lost = BTreeSet::new();
    for name in &args.lost {
        // A complete id is accepted even if the status no longer lists the node.
        let id = match NodeId::parse(name) {
            Some(id) => Some(id),
            None => NodeId::parse(&find_node(&status, name)?.node),
        };
        lost.insert(id.ok_or_else(|| CliError::usage(format!("invalid node id {name:?}")))?);
    }
    let request =
        QuorumRecoveryRequest { lost_nodes: lost, accept_data_loss: args.i_accept_data_loss };
    let body = serde_json::to_value(&request).map_err(|e| CliError::failed(e.to_string()))?;
    let action = "recovering lost majorities";
    let request = Request::new(Method::POST, "/cluster/recover").json(&body);
    let response = session.admin.send(action, request).await?;
    let recovery: QuorumRecoveryReport = response.json(action)?;
    match session.screen.json {
        true => session.screen.document(&response.body)?,
        false => print_recovery(&session.screen, &recovery, args)?,
    }
    let is_preview = args.dry_run || session.screen.json && !args.i_accept_data_loss;
    if is_preview || !recovery.recovered.is_empty() || recovery.skipped.is_empty() {
        return Ok(());
    }
    let awaited = recovery.skipped.iter().flat_map(|partition| &partition.awaited_nodes);
    let awaited: BTreeSet<&str> = awaited.map(String::as_str).collect();
    Err(CliError::failed(format!(
        "no partition can be recovered without {}",
        list_nodes(awaited.into_iter())
    ))
    .hint("restart what can be restarted, and add the rest to --lost"))
}

fn print_recovery(
    screen: &Screen,
    recovery: &QuorumRecoveryReport,
    args: &Args,
) -> Result<(), CliError> {
    screen.line(format!("{} partitions have a majority", format_count(recovery.healthy)))?;
    if !recovery.recovered.is_empty() {
        screen.table(&recovered_table(recovery))?;
    }
    warn_of_lost_partitions(screen, recovery);
    warn_of_skipped_partitions(screen, recovery);
    if recovery.done {
        screen.line(format!(
            "removed from the cluster: {}; to use such a node again, start it with an empty data \
             directory",
            args.lost.join(", ")
        ))?;
        return screen.line("`stead cluster status` shows how missing replicas are replaced");
    }
    screen.line("nothing was changed")?;
    if recovery.recovered.is_empty() || args.dry_run {
        return Ok(());
    }
    Err(CliError::failed("this recovery can lose acknowledged commands")
        .hint("log entries that only the lost nodes have are lost for good")
        .hint("if their disks can be restored, restart the nodes with their data instead")
        .hint("otherwise carry out the recovery with --i-accept-data-loss"))
}

fn warn_of_lost_partitions(screen: &Screen, recovery: &QuorumRecoveryReport) {
    let lost = recovery.recovered.iter().filter(|partition| partition.survivor.is_none());
    let lost: Vec<String> = lost.map(|partition| partition.partition.to_string()).collect();
    if !lost.is_empty() {
        let start = if recovery.done { "start" } else { "would start" };
        screen.warning(format!(
            "no replica remains of partition {}: all entities there are lost, and they {start} \
             without events",
            lost.join(", ")
        ));
    }
}

fn warn_of_skipped_partitions(screen: &Screen, recovery: &QuorumRecoveryReport) {
    // Usually all partitions wait for the same nodes.
    let mut waiting = BTreeMap::<&[String], Vec<String>>::new();
    for partition in &recovery.skipped {
        let partitions = waiting.entry(&partition.awaited_nodes).or_default();
        partitions.push(partition.partition.to_string());
    }
    for (nodes, partitions) in waiting {
        let verb = if partitions.len() == 1 { "is" } else { "are" };
        screen.warning(format!(
            "partition {} {verb} not recovered: {} may restore the majority or have newer data; \
             restart what can be restarted, and add the rest to --lost",
            partitions.join(", "),
            // `--lost` accepts a complete id even if the status no longer lists the node.
            list_nodes(nodes.iter().map(String::as_str))
        ));
    }
}

fn recovered_table(recovery: &QuorumRecoveryReport) -> Table {
    let source = if recovery.done { "continues from" } else { "would continue from" };
    let columns = ["partition", source, "last index", "known committed", "last index by replica"];
    let mut table = Table::new(columns).align_right(2).align_right(3);
    for partition in &recovery.recovered {
        let prefix = if partition.is_metadata { "metadata " } else { "" };
        table.add_row([
            format!("{prefix}{}", partition.partition),
            match partition.survivor.as_deref() {
                Some(node) => format!("node {}", short_id(node)),
                None => "nothing: all data is lost".into(),
            },
            format_count(partition.last_index),
            format_count(partition.commit_index),
            partition.replicas.iter().map(format_replica).collect::<Vec<_>>().join(", "),
        ]);
    }
    table
}

fn format_replica(replica: &ReplicaLog) -> String {
    let name = short_id(&replica.node);
    let last = replica.last_index.map_or_else(|| "?".into(), format_count);
    match (replica.is_reachable, replica.last_index) {
        (true, _) => format!("{name} {last}"),
        // The last index that another node knew of.
        (false, Some(_)) => format!("{name} {last} or more (lost)"),
        (false, None) => format!("{name} ? (lost)"),
    }
}

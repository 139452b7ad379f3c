//! `stead cluster status`: shows nodes, moving replicas and problems.

use std::{io::IsTerminal as _, time::Duration};

use stead_api::{ClusterNode, ClusterStatus, NodeLiveness, ReplicaMove};
use stead_terminal::{CliError, Screen, Table, format_count, short_id};

use super::warnings::print_warnings;
use crate::{client_flags::ClientFlags, commands::role};

/// The time between two updates with `--watch`.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// The width of a progress bar in characters.
const BAR_WIDTH: u64 = 20;
/// How many moving replicas are listed.
const MOVES_MAX: usize = 20;

/// Show nodes, moving replicas and problems.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Update every second until Ctrl-C
    #[arg(long)]
    watch: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Fetches and prints the status, repeatedly with `--watch`.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let is_terminal = std::io::stdout().is_terminal();
    loop {
        let status =
            session.fetch_or_print("fetching the cluster status", "/cluster".into()).await?;
        if let Some(status) = &status {
            if args.watch && is_terminal {
                // Clear the screen and move to its top left corner.
                session.screen.raw(b"\x1b[H\x1b[2J")?;
            }
            // A node of an older release has no role.
            let standby = role::fetch(&session).await.unwrap_or_default();
            if let Some(role) = role::describe_if_paired(&standby) {
                session.screen.line(format!("role: {role}; see `stead standby status`"))?;
            }
            print_status(&session.screen, status, is_terminal)?;
        }
        if !args.watch {
            return Ok(());
        }
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

fn print_status(
    screen: &Screen,
    status: &ClusterStatus,
    is_terminal: bool,
) -> Result<(), CliError> {
    match &status.cluster {
        Some(cluster) => {
            screen.line(format!("cluster {cluster}, format level {}", status.format_level))?
        }
        None => return screen.line("the node is not in a cluster, or has not joined it yet"),
    }
    screen.table(&node_table(status))?;
    let mut overview = Table::without_header();
    overview.add("partitions", format_count(status.partitions.len() as u64));
    overview.add("replicas of each", replicas_of_each(status));
    overview.add("under-replicated", format_count(status.under_replicated));
    overview.add("without a leader", format_count(status.leaderless));
    overview.add("changing membership", format_count(status.reconfiguring));
    if !status.preferred_regions.is_empty() {
        overview.add("leaders prefer", status.preferred_regions.join(", then "));
    }
    screen.table(&overview)?;
    if status.nodes.iter().any(|node| node.region.is_some()) && !status.round_trips.is_empty() {
        screen.table(&round_trip_table(status))?;
    }
    print_moves(screen, &status.moves, is_terminal)?;
    print_warnings(screen, status);
    Ok(())
}

fn node_table(status: &ClusterStatus) -> Table {
    let columns = [
        "node",
        "state",
        "leader of",
        "voter in",
        "learner in",
        "zone",
        "peers",
        "ingress",
        "machine",
        "region",
    ];
    let mut table = Table::new(columns).align_right(2).align_right(3).align_right(4);
    for node in &status.nodes {
        let mark = if node.is_self { " (this node)" } else { "" };
        table.add_row([
            format!("{}{mark}", short_id(&node.node)),
            node_state(node),
            format_count(node.leader_count),
            format_count(node.voter_count),
            format_count(node.learner_count),
            or_dash(&node.zone),
            or_dash(&node.peer_address),
            or_dash(&node.ingress_address),
            or_dash(&node.machine),
            or_dash(&node.region),
        ]);
    }
    table
}

fn round_trip_table(status: &ClusterStatus) -> Table {
    let mut table = Table::new(["between", "and", "round trip"]).align_right(2);
    for pair in &status.round_trips {
        let time = format!("{:.1} ms", pair.round_trip_us as f64 / 1e3);
        table.add_row([or_dash(&pair.from), or_dash(&pair.to), time]);
    }
    table
}

fn or_dash(text: &Option<String>) -> String {
    text.clone().unwrap_or_else(|| "-".into())
}

fn node_state(node: &ClusterNode) -> String {
    let state = match node.liveness {
        NodeLiveness::Alive => "alive",
        NodeLiveness::Suspect => "suspected",
        NodeLiveness::Unreachable => "unreachable",
    };
    let state = if node.leaving { format!("{state}, leaving") } else { state.into() };
    match (node.removed, node.draining) {
        (true, _) => format!("{state}, removed"),
        (false, true) if node.replicas_to_drain == 0 => format!("{state}, drained"),
        (false, true) => format!("{state}, draining"),
        (false, false) => state,
    }
}

/// The current number of replicas, and why it is lower than configured.
fn replicas_of_each(status: &ClusterStatus) -> String {
    let (current, configured) = (status.replicas_target, status.replicas_configured);
    match current < configured {
        true => format!("{current} instead of {configured}: too few nodes"),
        false => format_count(current),
    }
}

fn print_moves(screen: &Screen, moves: &[ReplicaMove], is_terminal: bool) -> Result<(), CliError> {
    if moves.is_empty() {
        return Ok(());
    }
    let mut table = Table::new(["replica of", "to", "copied", "", "reason"]).align_right(2);
    for replica_move in moves.iter().take(MOVES_MAX) {
        let ReplicaMove { partition, target: to, lag: lacks, last_index: of, reason } =
            replica_move;
        let copied = lacks.map(|lacks| of.saturating_sub(lacks));
        let percent = copied.map(|copied| (copied * 100).checked_div(*of).unwrap_or(100));
        table.add_row([
            format!("partition {partition}"),
            format!("node {}", short_id(to)),
            percent.map_or_else(|| "?".into(), |percent| format!("{percent} %")),
            if is_terminal { bar(percent.unwrap_or(0)) } else { String::new() },
            reason.clone().unwrap_or_else(|| "-".into()),
        ]);
    }
    screen.table(&table)?;
    match moves.len().saturating_sub(MOVES_MAX) {
        0 => Ok(()),
        more => screen.line(format!("and {more} more")),
    }
}

fn bar(percent: u64) -> String {
    let filled = (percent.min(100) * BAR_WIDTH / 100) as usize;
    let empty = BAR_WIDTH as usize - filled;
    format!("{}{}", "█".repeat(filled), "░".repeat(empty))
}

//! The problems of a cluster, and what operators can do about them.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::{ClusterNode, ClusterStatus, NodeLiveness};
use stead_model::{TimestampMs, format_timestamp};
use stead_terminal::{Screen, format_count, list_nodes, short_id};

/// Prints a warning for each problem in the status.
pub fn print_warnings(screen: &Screen, status: &ClusterStatus) {
    warn_of_few_replicas(screen, status);
    warn_of_shared_machines(screen, status);
    warn_of_fatal_losses(screen, status);
    warn_of_missing_regions(screen, status);
    warn_of_round_trips(screen, status);
    warn_of_slow_handovers(screen, status);
    warn_of_node_problems(screen, status);
    warn_of_unreachable_nodes(screen, status);
    warn_of_lost_majorities(screen, status);
    warn_of_missing_leaders(screen, status);
}

fn warn_of_few_replicas(screen: &Screen, status: &ClusterStatus) {
    let (current, configured) = (status.replicas_target, status.replicas_configured);
    if current >= configured {
        return;
    }
    let consequence = match current {
        1 => "a node that stops makes its partitions unavailable, and a lost disk loses data",
        2 => "a partition is unavailable while one of its two nodes is stopped",
        _ => "the cluster tolerates fewer failures than configured",
    };
    screen.warning(format!(
        "partitions have {current} of {configured} replicas, because there are too few nodes: \
         {consequence}"
    ));
}

fn warn_of_shared_machines(screen: &Screen, status: &ClusterStatus) {
    for majority in &status.machine_majorities {
        screen.warning(format!(
            "machine {:?} has a majority of the replicas of {} partitions, and its loss would stop \
             them; run nodes on more machines",
            majority.machine,
            format_count(majority.partitions.len() as u64)
        ));
    }
}

fn warn_of_fatal_losses(screen: &Screen, status: &ClusterStatus) {
    for loss in &status.fatal_losses {
        let kind = loss.kind.as_str();
        screen.warning(format!(
            "the cluster would not survive the loss of {kind} {:?}: {} partitions would stop",
            loss.name,
            format_count(loss.partitions.len() as u64)
        ));
    }
    if let Some(loss) = status.fatal_losses.first() {
        screen.note(format!(
            "  unless replicas are still moving, add nodes in other {}s; each may have at most {} of the {} replicas",
            loss.kind.as_str(),
            (status.replicas_configured / 2).max(1),
            status.replicas_configured
        ));
    }
}

fn warn_of_missing_regions(screen: &Screen, status: &ClusterStatus) {
    // A node that doesn't report its round trip hasn't reported its region either.
    let has_none = |node: &&ClusterNode| node.region.is_none() && node.round_trip_ms.is_some();
    let mut without =
        status.nodes.iter().filter(has_none).map(|node| node.node.as_str()).peekable();
    if without.peek().is_some() && status.nodes.iter().any(|node| node.region.is_some()) {
        screen.warning(format!(
            "cluster.region is not set on {}; placement assumes that such a node fails alone",
            list_nodes(without)
        ));
    }
}

fn warn_of_round_trips(screen: &Screen, status: &ClusterStatus) {
    let settings: BTreeSet<u64> =
        status.nodes.iter().filter_map(|node| node.round_trip_ms).collect();
    let (Some(lowest), Some(highest)) = (settings.first(), settings.last()) else { return };
    if status.round_trip_too_low {
        let longest_us = status.round_trips.iter().map(|pair| pair.round_trip_us).max();
        screen.warning(format!(
            "cluster.round-trip is {lowest} ms, but round trips take up to {} ms; raise it on all nodes, or \
             expect needless elections",
            longest_us.unwrap_or_default().div_ceil(1_000)
        ));
    }
    if lowest != highest {
        screen.warning(format!(
            "cluster.round-trip differs between the nodes, from {lowest} to {highest} ms; give all nodes the \
             same value"
        ));
    }
}

fn warn_of_slow_handovers(screen: &Screen, status: &ClusterStatus) {
    for node in &status.nodes {
        let times = node.handover_estimate_ms.zip(node.handover_timeout_ms);
        if let Some((estimate, timeout)) = times.filter(|(estimate, timeout)| estimate > timeout) {
            screen.warning(format!(
                "node {} may need {} s to hand its replicas over when it stops, and has {} s; raise \
                 cluster.handover-timeout and the grace period, or use persistent volumes",
                short_id(&node.node),
                format_count(estimate.div_ceil(1_000)),
                format_count(timeout / 1_000)
            ));
        }
    }
}

fn warn_of_node_problems(screen: &Screen, status: &ClusterStatus) {
    for node in &status.nodes {
        let name = short_id(&node.node);
        for problem in &node.problems {
            screen.warning(format!("node {name}: {problem}"));
        }
        if !node.stopped_replicas.is_empty() {
            screen.note(format!(
                "  if only node {name} has stopped replicas, restart it with an empty data \
                 directory; otherwise keep all data and see docs/operating/nodes.md"
            ));
        }
    }
}

fn warn_of_unreachable_nodes(screen: &Screen, status: &ClusterStatus) {
    let is_unreachable =
        |node: &&ClusterNode| node.liveness == NodeLiveness::Unreachable && !node.removed;
    let unreachable: Vec<&ClusterNode> = status.nodes.iter().filter(is_unreachable).collect();
    for node in &unreachable {
        let since = node.unreachable_since.map(|at| format!(" since {}", format_timestamp(at)));
        screen.warning(format!(
            "node {} is unreachable{}; it has {} replicas",
            short_id(&node.node),
            since.unwrap_or_default(),
            format_count(node.voter_count + node.learner_count)
        ));
    }
    // If majorities are lost, the warning about them says what to do.
    if unreachable.is_empty() || !status.quorum_losses.is_empty() {
        return;
    }
    let can_replace =
        |node: &&ClusterNode| !is_unreachable(node) && !node.draining && !node.removed;
    let remaining = status.nodes.iter().filter(can_replace).count() as u64;
    let is_away = |region: &&str| {
        let mut nodes = status.nodes.iter().filter(|node| node.region.as_deref() == Some(region));
        nodes.all(|node| node.liveness == NodeLiveness::Unreachable)
    };
    let regions = unreachable.iter().filter_map(|node| node.region.as_deref());
    let away: BTreeSet<&str> = regions.filter(is_away).collect();
    for region in &away {
        screen.note(format!(
            "  all of region {region:?} is away: its replicas are replaced after cluster.region-grace, unless \
             that gives another region a majority"
        ));
    }
    if remaining < status.replicas_configured {
        screen
            .note("  no other node can take these replicas: restart the node, or add another one");
    } else if away.is_empty() {
        screen.note("  unless it returns soon, its replicas are replaced on other nodes");
    }
}

fn warn_of_lost_majorities(screen: &Screen, status: &ClusterStatus) {
    // One warning for all partitions that lack the same nodes.
    type Loss<'a> = (&'a [String], u64);
    let mut partitions_by_loss: BTreeMap<Loss<'_>, (Vec<String>, TimestampMs)> = BTreeMap::new();
    for lost in &status.quorum_losses {
        let (partitions, since) = partitions_by_loss
            .entry((&lost.missing_voters, lost.voters_needed))
            .or_insert((Vec::new(), lost.since));
        partitions.push(lost.partition.to_string());
        *since = lost.since.min(*since);
    }
    for ((missing, needed), (partitions, since)) in partitions_by_loss {
        let nodes: Vec<&str> = missing.iter().map(|node| short_id(node)).collect();
        let subject = match partitions.as_slice() {
            [one] => format!("partition {one} has"),
            many => format!("{} partitions ({}) have", many.len(), many.join(", ")),
        };
        screen.warning(format!(
            "{subject} had no majority since {}: {needed} of these nodes must return: {}",
            format_timestamp(since),
            nodes.join(", "),
        ));
    }
    if !status.quorum_losses.is_empty() {
        screen.note(
            "  restart these nodes with their data; if that is impossible, `stead cluster recover \
             --lost NODE,…` shows what would be lost without them",
        );
    }
}

fn warn_of_missing_leaders(screen: &Screen, status: &ClusterStatus) {
    let has_majority =
        |partition| !status.quorum_losses.iter().any(|lost| lost.partition == partition);
    let leaderless: Vec<String> = status
        .partitions
        .iter()
        .filter(|partition| partition.leader.is_none() && has_majority(partition.partition))
        .map(|partition| partition.partition.to_string())
        .collect();
    if !leaderless.is_empty() {
        let partitions = leaderless.join(", ");
        screen.warning(format!("no leader, an election is in progress: partition {partitions}"));
    }
}

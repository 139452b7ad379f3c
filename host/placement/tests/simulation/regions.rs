//! What happens to replicas and leaders when nodes and whole regions are away.

use std::{collections::BTreeSet, num::NonZeroU16};

use stead_model::NodeId;
use stead_placement::{NodeState, Replicas, Settings};

use crate::harness::{Cluster, METADATA};

const GRACE_TICKS: usize = 10;
const REGION_GRACE_TICKS: usize = 300;

fn cluster(replicas: Replicas, places: &[&str]) -> Cluster {
    let settings = Settings {
        replicas,
        region_grace_ms: REGION_GRACE_TICKS as u64 * 1_000,
        ..Settings::default()
    };
    let mut cluster = Cluster::at(settings, 12, places, 3);
    run(&mut cluster, 0);
    cluster.copies = 0;
    cluster
}

/// Runs for some ticks, and then until the cluster has settled.
fn run(cluster: &mut Cluster, ticks: usize) {
    (0..ticks).for_each(|_| _ = cluster.tick());
    cluster.settle(2_000);
}

fn kill_region(cluster: &mut Cluster, region: &str) {
    cluster.nodes_in(region).into_iter().for_each(|node| cluster.kill(node));
}

fn set_region(cluster: &mut Cluster, region: &str, state: NodeState) {
    cluster.nodes_in(region).into_iter().for_each(|node| cluster.set_state(node, state));
}

fn prefer(cluster: &mut Cluster, regions: &[&str]) {
    cluster.settings.preferred_regions =
        regions.iter().map(|name| name.parse().expect("a region")).collect();
    run(cluster, 0);
}

/// The distinct ways in which the groups' voters are spread over regions.
fn layouts(cluster: &Cluster) -> Vec<String> {
    let layout = |voters: &BTreeSet<NodeId>| {
        let mut regions: Vec<_> = voters.iter().map(|&voter| cluster.region(voter)).collect();
        regions.sort_unstable();
        regions.concat()
    };
    let layouts: BTreeSet<_> = cluster.groups.values().map(|group| layout(&group.voters)).collect();
    layouts.into_iter().collect()
}

fn leading_regions(cluster: &Cluster) -> String {
    let leaders = cluster.groups.values().map(|group| group.leader.expect("a leader"));
    BTreeSet::from_iter(leaders.map(|leader| cluster.region(leader))).into_iter().collect()
}

#[test]
fn away_region_is_replaced_only_after_its_grace() {
    let mut cluster = cluster(Replicas::Three, &["a", "a", "b", "b", "c", "c", "d", "d"]);
    kill_region(&mut cluster, "a");
    (0..REGION_GRACE_TICKS - 1).for_each(|_| _ = cluster.tick());
    assert_eq!(cluster.copies, 0);
    run(&mut cluster, 1);
    assert_eq!(layouts(&cluster), ["bcd"]);
}

#[test]
fn dead_node_is_replaced_in_its_region_after_the_grace() {
    let mut cluster = cluster(Replicas::Three, &["a", "a", "b", "b", "b", "b", "c"]);
    let dead = cluster.nodes_in("a")[0];
    cluster.kill(dead);
    run(&mut cluster, GRACE_TICKS);
    assert_eq!((cluster.voters_on(dead), cluster.copies), (0, 6));
    assert_eq!(layouts(&cluster), ["abc"]);
}

#[test]
fn third_region_is_not_replaced_by_the_other_two() {
    let mut cluster = cluster(Replicas::Three, &["a", "a", "b", "b", "c", "c"]);
    kill_region(&mut cluster, "c");
    run(&mut cluster, REGION_GRACE_TICKS);
    assert_eq!((layouts(&cluster), cluster.copies), (vec!["abc".into()], 0));

    let mut with_new_region = cluster.clone();
    with_new_region.join_at("d");
    run(&mut with_new_region, 0);
    assert_eq!(layouts(&with_new_region), ["abd"]);

    set_region(&mut cluster, "c", NodeState::Removed);
    prefer(&mut cluster, &["b"]);
    assert_eq!(layouts(&cluster), ["abb"], "all majorities are in the preferred region");
}

#[test]
fn lost_region_is_replaced_as_far_as_the_rule_allows() {
    let mut cluster = cluster(Replicas::Five, &["a", "a", "b", "b", "b", "c", "c", "c"]);
    kill_region(&mut cluster, "a");
    run(&mut cluster, REGION_GRACE_TICKS);
    assert_eq!(layouts(&cluster), ["abbcc"]);
}

/// A node can be lost before its region is recorded.
#[test]
fn dead_node_without_a_region_is_replaced() {
    let mut cluster = cluster(Replicas::Three, &["a", "", "b"]);
    cluster.kill(cluster.nodes_in("")[0]);
    cluster.join_at("a");
    run(&mut cluster, GRACE_TICKS);
    assert_eq!(layouts(&cluster), ["aab"]);
}

/// Four voters in three regions would not survive the loss of the region with two.
#[test]
fn two_voters_join_at_once_in_spite_of_the_move_limit() {
    let mut cluster = cluster(Replicas::Three, &["a", "a", "b", "b", "c", "c"]);
    cluster.settings.replicas = Replicas::Five;
    cluster.settings.moves_max = NonZeroU16::MIN;
    for _ in 0..500 {
        cluster.tick();
        assert!(cluster.groups.values().all(|group| group.voters.len() != 4));
    }
    assert!(cluster.groups.values().all(|group| group.voters.len() == 5));
}

#[test]
fn first_preferred_region_that_is_there_leads() {
    let mut cluster = cluster(Replicas::Three, &["a", "a", "b", "b", "c", "c", "d", "d", "e"]);
    prefer(&mut cluster, &["d", "b"]);
    let shares = |cluster: &Cluster, region| {
        let is_metadata_leader = |node| usize::from(cluster.groups[&METADATA].leader == Some(node));
        Vec::from_iter(
            cluster
                .nodes_in(region)
                .into_iter()
                .map(|node| cluster.led_by(node) - is_metadata_leader(node)),
        )
    };
    assert_eq!((leading_regions(&cluster), shares(&cluster, "d")), ("d".into(), vec![6, 6]));
    cluster.copies = 0;
    kill_region(&mut cluster, "d");
    run(&mut cluster, GRACE_TICKS);
    assert_eq!((leading_regions(&cluster), shares(&cluster, "b")), ("b".into(), vec![6, 6]));
    set_region(&mut cluster, "d", NodeState::Alive);
    run(&mut cluster, 0);
    assert_eq!((leading_regions(&cluster), cluster.copies), ("d".into(), 0));
    prefer(&mut cluster, &[]);
    assert_eq!(leading_regions(&cluster), "abcde");
}

#[test]
fn nothing_moves_while_nodes_get_their_only_region() {
    let mut cluster = cluster(Replicas::Three, &["/x", "/x", "/y", "/y", "/z", "/z"]);
    for node in cluster.nodes_in("") {
        cluster.nodes.get_mut(&node).expect("a node").region = "a".parse().ok();
        run(&mut cluster, 0);
    }
    assert_eq!(cluster.copies, 0);
}

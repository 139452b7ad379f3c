//! Clusters over three regions with round trips of 30, 80 and 150 ms. Node `n` is in region `n % 3`.

use std::time::Duration;

use stead_gossip::{Config, Input, MembershipEvent};
use stead_model::{NodeId, Random, RoundTrip};

use crate::cluster::{CLUSTER, Cluster, Network, identity};

const MS: Duration = Duration::from_millis(1);
const LONGEST: RoundTrip = RoundTrip(Duration::from_millis(150));
const JITTER: Network = Network { delay_max: Duration::from_millis(10), ..Network::HEALTHY };

fn formed(seed: u64, count: usize, round_trip: RoundTrip) -> Cluster {
    let mut cluster = Cluster::with_config(seed, Config::for_round_trip(round_trip));
    cluster.network = JITTER;
    cluster.round_trip = |a, b| [[0, 30, 80], [30, 0, 150], [80, 150, 0]][a % 3][b % 3] * MS;
    for node in 0..count {
        cluster.start(identity(node as u128 + 1, node, 1_000), Some(CLUSTER));
        cluster.join(node);
    }
    cluster.run_until_converged(Duration::from_secs(30));
    cluster.run_for(Duration::from_secs(3));
    cluster.log.clear();
    cluster
}

/// Lets nodes stand still for up to 400 ms, as on a busy machine. Each time, another node probes urgently.
fn run_under_load(cluster: &mut Cluster, time: Duration) {
    let (end, count, mut random) = (cluster.now + time, cluster.nodes.len(), Random::new(1));
    while cluster.now < end {
        let stalled = random.below(count as u64) as usize;
        let other = (stalled + random.within(1..count as u64) as usize) % count;
        cluster.suspend(stalled);
        cluster.input(other, Input::ProbeNow { node: NodeId(stalled as u128 + 1) });
        cluster.run_for(random.duration(MS, 400 * MS));
        cluster.resume(stalled);
        cluster.run_for(random.duration(MS, 2_000 * MS));
    }
}

#[test]
fn distant_nodes_are_not_suspected() {
    for count in [3, 9] {
        formed(1, count, LONGEST).assert_stable(Duration::from_secs(300));
    }
}

#[test]
fn no_node_is_declared_down_in_20_minutes_of_load() {
    for count in [3, 9] {
        let mut cluster = formed(2, count, LONGEST);
        cluster.network.loss_per_mille = 5;
        run_under_load(&mut cluster, Duration::from_secs(1_200));
        assert_eq!(cluster.all_down_events(), [], "{count} nodes");
    }
}

#[test]
fn timeouts_for_one_room_declare_distant_nodes_down() {
    let mut cluster = formed(2, 3, RoundTrip::default());
    run_under_load(&mut cluster, Duration::from_secs(60));
    assert_ne!(cluster.all_down_events(), []);
}

/// Cuts a region off. The transport reports all silent connections after its idle timeout.
fn cut_off(cluster: &mut Cluster, region: usize) -> (Vec<usize>, Vec<usize>) {
    let (inside, outside): (Vec<_>, Vec<_>) =
        (0..cluster.nodes.len()).partition(|node| node % 3 == region);
    cluster.partition(&inside);
    cluster.run_for(LONGEST.extend(400 * MS, 2));
    for (a, b) in inside.iter().flat_map(|a| outside.iter().map(move |b| (*a, *b))) {
        cluster.input(a, Input::ProbeNow { node: NodeId(b as u128 + 1) });
        cluster.input(b, Input::ProbeNow { node: NodeId(a as u128 + 1) });
    }
    (inside, outside)
}

#[test]
fn cut_off_region_is_down_within_six_round_trips() {
    for (count, seed) in [3, 9].into_iter().flat_map(|count| (0..9).map(move |seed| (count, seed)))
    {
        let mut cluster = formed(seed, count, LONGEST);
        let end = cluster.now + LONGEST.extend(650 * MS, 6);
        let (_, outside) = cut_off(&mut cluster, seed as usize % 3);
        cluster.run_for(end - cluster.now);
        for node in &outside {
            let members = cluster.nodes[*node].swim.members();
            let alive = members.alive().map(|member| member.identity.node.get() as usize - 1);
            let others = outside.iter().copied().filter(|other| other != node);
            assert!(alive.eq(others), "seed {seed}, node {node}: {members:#?}");
        }
    }
}

#[test]
fn failed_and_leaving_nodes_become_down_everywhere() {
    for seed in 0..20 {
        let mut cluster = formed(seed, 9, LONGEST);
        cluster.kill(4);
        cluster.run_until_converged(Duration::from_secs(6));
        cluster.input(5, Input::Leave);
        cluster.run_for(200 * MS);
        cluster.kill(5);
        cluster.run_until_converged(Duration::from_secs(3));
    }
}

/// The region has declared all other nodes down. If those believed it, they would replace healthy leaders.
#[test]
fn returning_region_declares_no_other_node_down() {
    for (count, seed) in [3, 6, 9].into_iter().flat_map(|n| (0..30).map(move |seed| (n, seed))) {
        let mut cluster = formed(seed, count, LONGEST);
        let (_, outside) = cut_off(&mut cluster, seed as usize % 3);
        cluster.run_for([100, 500, 1_000, 2_000, 20_000][seed as usize % 5] * MS);
        cluster.heal();
        cluster.network = JITTER;
        cluster.run_for(Duration::from_secs(5));
        assert_eq!(cluster.difference(), None, "{count} nodes, seed {seed}");
        let wrong = cluster.events(|logged| {
            let MembershipEvent::Down(down) = &logged.event else { return false };
            outside.contains(&logged.node) && outside.contains(&(down.node.get() as usize - 1))
        });
        assert_eq!(wrong, [], "{count} nodes, seed {seed}");
    }
}

//! Three nodes with long round trips. The round trips are longer than on Earth, so that the tests
//! count them even on a busy machine.

use std::time::{Duration, Instant};

use stead_journal::JournalOptions;
use stead_model::{NodeId, PartitionId, RoundTrip, Term};

use crate::harness::{TIMEOUT, TestCluster, options, partitions, wait_until};

const PARTITION: PartitionId = PartitionId(1);
/// Between the leader and the near follower.
const NEAR: Duration = Duration::from_millis(400);
/// Between the far follower and the two others.
const FAR: Duration = Duration::from_millis(900);

struct Regions {
    cluster: TestCluster,
    term: Term,
    leader: NodeId,
    near: NodeId,
    far: NodeId,
}

impl Regions {
    /// The partition has so many entries before the delays begin.
    fn new(entries: u64) -> Self {
        let mut cluster = TestCluster::new(retaining_options(), 3, 3);
        partitions().for_each(|partition| cluster.write(partition, 1));
        cluster.write_pipelined(PARTITION, entries);
        cluster.wait_for_replicas();
        let (leader, term) = cluster.leader(PARTITION);
        let [near, far] = cluster.other_nodes(leader)[..] else { panic!("three nodes") };
        for node in cluster.nodes() {
            cluster.node(node).set_round_trip(RoundTrip(FAR));
        }
        for (a, b, round_trip) in [(leader, near, NEAR), (leader, far, FAR), (near, far, FAR)] {
            cluster.network.set_round_trip(a, b, round_trip);
        }
        Self { cluster, term, leader, near, far }
    }

    /// Proposes an entry every 4 ms, like a busy engine. Returns how long each took to commit.
    fn commit_times(&mut self, count: u64) -> Vec<Duration> {
        let (cluster, before) = (&self.cluster, self.cluster.committed[&PARTITION]);
        let (proposed, proposals) = std::sync::mpsc::channel();
        let times = std::thread::scope(|scope| {
            let (leader, term) = (self.leader, self.term);
            scope.spawn(move || {
                for sequence in before + 1..=before + count {
                    let result = cluster.propose(leader, PARTITION, term, sequence);
                    proposed.send((Instant::now(), result)).expect("a receiver");
                    std::thread::sleep(Duration::from_millis(4));
                }
            });
            let commit_times = proposals.iter().map(|(start, result)| {
                result.recv_timeout(TIMEOUT).expect("a result").expect("committed");
                start.elapsed()
            });
            commit_times.collect()
        });
        self.cluster.committed.insert(PARTITION, before + count);
        times
    }

    /// Reports at all nodes whether the nodes on the other side of a node's cut are alive.
    fn report_cut(&self, node: NodeId, is_cut: bool) {
        for other in self.cluster.other_nodes(node) {
            self.cluster.node(other).set_liveness(node, !is_cut);
            self.cluster.node(node).set_liveness(other, !is_cut);
        }
    }
}

/// No checkpoints, so that the log keeps all entries.
fn retaining_options() -> JournalOptions {
    JournalOptions { checkpoint_interval_ms: 3_600_000, segment_bytes: 64 << 20, ..options() }
}

#[test]
fn commit_takes_one_round_trip_to_the_near_follower() {
    let mut regions = Regions::new(1);
    let mut times = regions.commit_times(400);
    times.sort();
    assert!((NEAR..NEAR * 5 / 4).contains(&times[times.len() / 2]), "{times:?}");
    regions.cluster.wait_for_replicas();
    assert_eq!(regions.cluster.leader(PARTITION), (regions.leader, regions.term));
}

#[test]
fn far_follower_learns_of_a_commit_at_once() {
    let mut regions = Regions::new(1);
    let mut delays = [0, 50, 100, 150, 200].map(|pause_ms| {
        std::thread::sleep(Duration::from_millis(pause_ms));
        regions.commit_times(1);
        let start = Instant::now();
        let committed = |node| regions.cluster.status(node, PARTITION).committed;
        wait_until("the commit arrives", || committed(regions.far) == committed(regions.leader));
        start.elapsed()
    });
    delays.sort();
    // A heartbeat would leave at least 40 ms after the commit.
    assert!(delays[2] < FAR / 2 + Duration::from_millis(40), "{delays:?}");
}

#[test]
fn read_index_takes_one_round_trip_to_the_nearest_voter() {
    let Regions { cluster, leader, near, .. } = Regions::new(1);
    for round_trip in [NEAR, FAR] {
        let start = Instant::now();
        assert_eq!(cluster.read_index(leader, PARTITION).recv_timeout(TIMEOUT), Ok(true));
        assert!(start.elapsed() < round_trip * 3 / 2, "{:?}", start.elapsed());
        cluster.network.cut.lock().expect("unpoisoned").insert((leader, near));
    }
}

/// Without the voters' log ends, the new leader would bisect the log for four more round trips.
#[test]
fn transfer_pauses_for_three_round_trips() {
    let mut regions = Regions::new(10_000);
    regions.commit_times(50);
    let Regions { cluster, leader, near, term, .. } = &regions;
    let start = Instant::now();
    cluster.node(*leader).transfer_leadership(PARTITION, *near);
    wait_until("the target serves", || cluster.leading_term(*near, PARTITION).is_some());
    assert!(start.elapsed() < NEAR * 4, "{:?}", start.elapsed());
    assert_eq!(cluster.leader(PARTITION), (*near, Term(term.get() + 1)));
    regions.cluster.write(PARTITION, 1);
    regions.cluster.wait_for_replicas();
}

#[test]
fn leadership_is_transferred_to_the_far_region() {
    let Regions { cluster, leader, far, term, .. } = Regions::new(1);
    cluster.node(leader).transfer_leadership(PARTITION, far);
    wait_until("the target serves", || cluster.leading_term(far, PARTITION).is_some());
    assert_eq!(cluster.leader(PARTITION), (far, Term(term.get() + 1)));
}

#[test]
fn lost_region_is_replaced_and_deposes_nobody_on_return() {
    let mut regions = Regions::new(5_000);
    regions.commit_times(50);
    let (cluster, lost) = (&regions.cluster, regions.leader);
    let start = Instant::now();
    cluster.cut(lost, true);
    regions.report_cut(lost, true);
    wait_until("another node serves", || cluster.leader(PARTITION).0 != lost);
    assert!(start.elapsed() < RoundTrip(FAR).extend(Duration::from_secs(2), 8));
    let all_leaders = || partitions().map(|p| cluster.leader(p)).collect::<Vec<_>>();
    wait_until("all groups serve", || all_leaders().iter().all(|(leader, _)| *leader != lost));
    let leaders = all_leaders();

    // The returning node says that the others are down, and they believe it for a while.
    cluster.heal();
    for is_alive in [false, true] {
        cluster.node(regions.near).set_liveness(regions.far, is_alive);
        cluster.node(regions.far).set_liveness(regions.near, is_alive);
        std::thread::sleep(FAR * 3);
        regions.report_cut(lost, false);
    }
    assert_eq!(all_leaders(), leaders);
    regions.cluster.write(PARTITION, 1);
    regions.cluster.wait_for_replicas();
}

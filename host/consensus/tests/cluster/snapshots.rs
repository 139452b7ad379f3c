//! Replicas that lag: they catch up from the log while it is retained, and by a snapshot
//! afterwards.

use std::{sync::atomic::Ordering, time::Duration};

use stead_consensus::{MembershipChange, SNAPSHOT_CHUNK_BYTES, SnapshotTransferLimits};
use stead_journal::JournalOptions;
use stead_model::{NodeId, PartitionId, RoundTrip};

use crate::harness::{TestCluster, options, partitions, wait_until};

/// Longer than the interval at which logs are purged.
const PURGE_WAIT: Duration = Duration::from_millis(1_500);

/// Writes to all partitions in each round, and waits for a checkpoint after it.
fn write_with_checkpoints(cluster: &mut TestCluster, rounds: u64, count: u64) {
    for _ in 0..rounds {
        for partition in partitions() {
            cluster.write(partition, count);
        }
        std::thread::sleep(Duration::from_millis(120));
    }
}

#[test]
fn restarted_node_catches_up_from_the_log() {
    let mut cluster = TestCluster::of_three();
    write_with_checkpoints(&mut cluster, 3, 50);
    cluster.wait_for_replicas();
    let snapshots_before = cluster.snapshot_totals().started;
    for round in 0..3 {
        let disk = cluster.kill(cluster.nodes()[round]);
        write_with_checkpoints(&mut cluster, 6, 50);
        std::thread::sleep(PURGE_WAIT);
        cluster.start(disk);
        cluster.wait_for_replicas();
    }
    assert_eq!(cluster.snapshot_totals().started, snapshots_before, "no snapshot was needed");
}

/// Whether a node needs snapshots after an outage of several seconds.
fn needs_snapshots(options: JournalOptions) -> bool {
    let mut cluster = TestCluster::new(options, 3, 3);
    write_with_checkpoints(&mut cluster, 2, 20);
    cluster.wait_for_replicas();
    let disk = cluster.kill(cluster.nodes()[1]);
    for _ in 0..6 {
        write_with_checkpoints(&mut cluster, 2, 150);
        std::thread::sleep(Duration::from_millis(1_100));
    }
    cluster.start(disk);
    cluster.wait_for_replicas();
    cluster.snapshot_totals().started > 0
}

#[test]
fn retained_log_is_limited_by_size_and_age() {
    let small = JournalOptions { log_retention_bytes: 128 << 10, ..options() };
    assert!(needs_snapshots(small), "retained beyond the maximum size");
    let short = JournalOptions { log_retention_ms: 500, ..options() };
    assert!(needs_snapshots(short), "retained beyond the maximum age");
    assert!(!needs_snapshots(options()), "not retained");
}

/// A partition with one replica, whose snapshot has many chunks. Returns the partition, its leader,
/// and a node without a replica.
fn large_partition() -> (TestCluster, PartitionId, NodeId, NodeId) {
    large_partition_of(TestCluster::new(options(), 2, 1))
}

fn large_partition_of(mut cluster: TestCluster) -> (TestCluster, PartitionId, NodeId, NodeId) {
    let partition = PartitionId(1);
    cluster.write_pipelined(partition, 12_000);
    // A new replica needs a snapshot once the log is purged.
    std::thread::sleep(PURGE_WAIT);
    let (leader, _) = cluster.leader(partition);
    let voters = cluster.status(leader, partition).voters;
    let other = cluster.nodes().into_iter().find(|node| !voters.contains(node)).expect("a node");
    (cluster, partition, leader, other)
}

fn add_learner(cluster: &TestCluster, partition: PartitionId, node: NodeId) {
    let leader = cluster.node(cluster.leader(partition).0);
    let added = leader.change_membership(partition, MembershipChange::AddLearner(node));
    futures::executor::block_on(added).expect("added");
}

fn wait_for_snapshot(cluster: &TestCluster, partition: PartitionId, node: NodeId) {
    let expected = cluster.committed[&partition];
    wait_until("the new replica has all events", || cluster.events(node, partition) >= expected);
    wait_until("the sender has finished", || cluster.snapshot_totals().finished > 0);
}

fn slow() -> SnapshotTransferLimits {
    SnapshotTransferLimits { bytes_per_second: 1 << 20, ..SnapshotTransferLimits::default() }
}

#[test]
fn snapshot_resumes_after_lost_messages() {
    let (cluster, partition, _, other) = large_partition();
    cluster.network.snapshot_loss_interval.store(2, Ordering::Relaxed);
    add_learner(&cluster, partition, other);
    wait_for_snapshot(&cluster, partition, other);
    let totals = cluster.snapshot_totals();
    let lost = cluster.network.snapshot_calls_lost.load(Ordering::Relaxed);
    assert_eq!((totals.started, totals.finished), (1, 1), "it must not start over: {totals:?}");
    assert!(totals.resumed >= 2 && lost >= 2, "{totals:?}, {lost} lost");
    assert!(totals.bytes >= 4 * SNAPSHOT_CHUNK_BYTES, "{totals:?}");
    // Chunks are repeated only if their request was lost.
    let chunks = totals.bytes.div_ceil(SNAPSHOT_CHUNK_BYTES);
    assert!(totals.chunks <= 2 * chunks + lost, "{totals:?}");
}

#[test]
fn snapshot_resumes_after_an_outage() {
    let (cluster, partition, leader, other) = large_partition();
    cluster.node(leader).limit_snapshot_transfers(slow());
    add_learner(&cluster, partition, other);
    wait_until("a part is sent", || cluster.snapshot_totals().bytes > 0);
    let transfers = cluster.node(leader).snapshot_transfers();
    let [transfer] = &transfers[..] else { panic!("one transfer expected: {transfers:?}") };
    assert_eq!((transfer.partition, transfer.to), (partition, other));
    assert!(!transfer.is_queued && transfer.total_bytes > transfer.sent_bytes, "{transfer:?}");
    cluster.cut(other, true);
    std::thread::sleep(Duration::from_secs(5));
    cluster.heal();
    cluster.node(leader).limit_snapshot_transfers(SnapshotTransferLimits::default());
    wait_for_snapshot(&cluster, partition, other);
    let totals = cluster.snapshot_totals();
    assert_eq!(totals.started, 1, "{totals:?}");
    assert!(totals.resumed >= 1, "{totals:?}");
    assert!(cluster.node(leader).snapshot_transfers().is_empty());
}

#[test]
fn snapshot_starts_over_after_receiver_restart() {
    let (mut cluster, partition, leader, other) = large_partition();
    cluster.node(leader).limit_snapshot_transfers(slow());
    add_learner(&cluster, partition, other);
    wait_until("a part is sent", || cluster.snapshot_totals().bytes > 0);
    let disk = cluster.kill(other);
    cluster.start(disk);
    cluster.node(leader).limit_snapshot_transfers(SnapshotTransferLimits::default());
    wait_for_snapshot(&cluster, partition, other);
    let totals = cluster.snapshot_totals();
    assert!(totals.started >= 2 && totals.finished == 1, "{totals:?}");
}

#[test]
fn chunks_in_flight_are_resumed_between_regions() {
    let (cluster, partition, leader, other) = large_partition();
    let round_trip = Duration::from_millis(400);
    cluster.node(leader).set_round_trip(RoundTrip(round_trip));
    cluster.network.set_round_trip(leader, other, round_trip);
    cluster.network.snapshot_loss_interval.store(3, Ordering::Relaxed);
    add_learner(&cluster, partition, other);
    wait_until("a part is received", || cluster.snapshot_totals().bytes > 0);
    assert!(cluster.snapshot_totals().chunks >= 4, "later chunks don't wait for the first");
    wait_for_snapshot(&cluster, partition, other);
    let totals = cluster.snapshot_totals();
    assert!(totals.started == 1 && totals.resumed > 0, "{totals:?}");
}

/// A large partition with three voters, and a node without a replica in a follower's region. Returns the
/// partition, its leader, that follower, and the node.
fn partition_with_donor() -> (TestCluster, PartitionId, [NodeId; 3]) {
    let (cluster, partition, leader, new) = large_partition_of(TestCluster::new(options(), 4, 3));
    let donor = cluster.other_nodes(leader).into_iter().rfind(|node| *node != new).expect("a node");
    let region = |node| if node == donor || node == new { "asia" } else { "eu" };
    for node in cluster.nodes() {
        let regions = cluster.nodes().into_iter().map(|n| (n, region(n).parse().expect("a name")));
        cluster.node(node).set_regions(regions.collect());
    }
    (cluster, partition, [leader, donor, new])
}

#[test]
fn snapshot_comes_from_the_own_region() {
    let (mut cluster, partition, [leader, donor, new]) = partition_with_donor();
    // The transfer outlasts several requests of the leader, and the log grows meanwhile.
    cluster.node(donor).limit_snapshot_transfers(slow());
    add_learner(&cluster, partition, new);
    wait_until("a part is sent", || cluster.snapshot_totals().bytes > 0);
    cluster.write(partition, 50);
    wait_for_snapshot(&cluster, partition, new);
    cluster.write(partition, 50);
    cluster.wait_for_replicas_of(partition);
    let started = |node| cluster.node(node).snapshot_transfer_totals().started;
    assert_eq!((started(leader), started(donor)), (0, 1));
}

#[test]
fn leader_sends_the_snapshot_if_the_donor_dies() {
    let (mut cluster, partition, [leader, donor, new]) = partition_with_donor();
    cluster.node(donor).limit_snapshot_transfers(slow());
    add_learner(&cluster, partition, new);
    wait_until("a part is sent", || cluster.node(donor).snapshot_transfer_totals().bytes > 0);
    cluster.kill(donor);
    wait_for_snapshot(&cluster, partition, new);
    assert_eq!(cluster.node(leader).snapshot_transfer_totals().finished, 1);
}

#[test]
fn donor_stops_when_the_leader_no_longer_asks() {
    let (cluster, partition, [leader, donor, new]) = partition_with_donor();
    let limits =
        SnapshotTransferLimits { bytes_per_second: 1, ..SnapshotTransferLimits::default() };
    cluster.node(donor).limit_snapshot_transfers(limits);
    add_learner(&cluster, partition, new);
    wait_until("the donor sends", || !cluster.node(donor).snapshot_transfers().is_empty());
    cluster.network.cut.lock().expect("unpoisoned").insert((leader, donor));
    wait_until("the donor stops", || cluster.node(donor).snapshot_transfers().is_empty());
    wait_for_snapshot(&cluster, partition, new);
}

//! Replicas whose storage fails or contradicts the log.

use std::time::Duration;

use stead_journal::JournalOptions;
use stead_model::PartitionId;

use crate::harness::{PARTITIONS, TIMEOUT, TestCluster, options, partitions, wait_until};

#[test]
fn node_with_failed_disk_loses_all_leaderships() {
    let mut cluster = TestCluster::of_three();
    for partition in partitions() {
        cluster.write(partition, 10);
    }
    let (failing, _) = cluster.leader(PartitionId(0));
    for partition in partitions() {
        cluster.transfer_leadership(partition, failing);
    }
    cluster.disk(failing).fail_sync_after(0, "log");
    // One write finds the failure. The other groups must move without a write.
    cluster.write(PartitionId(0), 10);
    wait_until("the node leads nothing", || {
        let node = cluster.node(failing);
        partitions().all(|partition| node.leading_term(partition).borrow().is_none())
    });
    for partition in partitions() {
        cluster.write(partition, 10);
        assert_ne!(cluster.leader(partition).0, failing);
    }
    wait_until("all groups have stopped, including the metadata group", || {
        cluster.node(failing).stopped_replicas().len() > usize::from(PARTITIONS)
    });
}

#[test]
fn contradictory_entry_stops_only_its_partition() {
    let mut cluster = TestCluster::of_three();
    for partition in partitions() {
        cluster.write(partition, 10);
    }
    cluster.wait_for_replicas();
    let stopped = PartitionId(2);
    let others = || partitions().filter(move |partition| *partition != stopped);
    // An event with a wrong sequence number, as from a defective engine. Every replica detects it.
    let (leader, term) = cluster.leader(stopped);
    let proposal = cluster.propose(leader, stopped, term, 99);
    proposal.recv_timeout(TIMEOUT).expect("a result").expect("committed");
    let has_stopped = |cluster: &TestCluster| {
        let mut nodes = cluster.nodes().into_iter();
        nodes.all(|node| cluster.node(node).unavailable_replicas().contains(&stopped))
    };
    wait_until("all replicas have stopped", || has_stopped(&cluster));
    for partition in others() {
        cluster.write(partition, 10);
    }
    for node in cluster.nodes() {
        let disk = cluster.kill(node);
        for partition in others() {
            cluster.write(partition, 10);
        }
        let node = cluster.start(disk);
        assert_eq!(cluster.node(node).unavailable_replicas(), [stopped].into());
        let status = cluster.status(node, stopped);
        assert_eq!((status.voters.len(), status.leader), (3, None), "a status from the journal");
    }
    for partition in others() {
        cluster.write(partition, 10);
        cluster.wait_for_replicas_of(partition);
    }
    assert!(has_stopped(&cluster));
    let proposal = cluster.propose(leader, stopped, term, 11);
    proposal.recv_timeout(TIMEOUT).expect("a result").expect_err("rejected at once");
}

#[test]
fn leader_detects_lost_quorum_of_stopped_followers() {
    let mut cluster = TestCluster::of_three();
    let partition = PartitionId(1);
    cluster.write(partition, 10);
    let (leader, term) = cluster.leader(partition);
    let followers = cluster.other_nodes(leader);
    assert!(cluster.node(leader).has_quorum(partition));
    for node in &followers {
        cluster.disk(*node).fail_sync_after(0, "log");
    }
    let proposal = cluster.propose(leader, partition, term, 11);
    wait_until("the quorum is lost", || !cluster.node(leader).has_quorum(partition));
    // The nodes are alive, and are reported so repeatedly. That restores no quorum.
    for _ in 0..40 {
        followers.iter().for_each(|node| cluster.node(leader).set_liveness(*node, true));
        std::thread::sleep(Duration::from_millis(10));
        assert!(!cluster.node(leader).has_quorum(partition));
    }
    assert_eq!(cluster.node(leader).leader(partition), None);
    let disk = cluster.kill(followers[0]);
    disk.heal();
    cluster.start(disk);
    wait_until("one repaired follower is enough", || cluster.node(leader).has_quorum(partition));
    proposal.recv_timeout(TIMEOUT).expect("a result").expect("committed");
}

/// A leader whose disk hung kept its leaderships: its followers committed entries that it could
/// neither make durable nor apply, and its queue of writes grew without a limit.
#[test]
fn node_with_hanging_disk_is_replaced_as_leader() {
    let mut cluster = TestCluster::of_three();
    for partition in partitions() {
        cluster.write(partition, 10);
    }
    let (hanging, _) = cluster.leader(PartitionId(0));
    for partition in partitions() {
        cluster.transfer_leadership(partition, hanging);
    }
    cluster.disk(hanging).hang_syncs("log");
    // One write finds the hanging disk. The other groups must move without a write.
    cluster.write(PartitionId(0), 10);
    wait_until("other nodes lead", || {
        partitions().all(|partition| cluster.leader(partition).0 != hanging)
    });
    for partition in partitions() {
        cluster.write(partition, 10);
        let (leader, _) = cluster.leader(partition);
        wait_until("the node knows the new leader", || {
            cluster.node(hanging).leader(partition) == Some(leader)
        });
        cluster.node(leader).transfer_leadership(partition, hanging);
    }
    std::thread::sleep(Duration::from_secs(2));
    for partition in partitions() {
        assert_ne!(cluster.leader(partition).0, hanging, "leads before its disk responds");
    }
    cluster.disk(hanging).heal();
    cluster.wait_for_replicas();
    cluster.transfer_leadership(PartitionId(0), hanging);
    cluster.write(PartitionId(0), 10);
}

/// Once, a replica with a hanging disk granted pre-votes. A replica with a shorter log then started
/// elections that it couldn't win, and kept the replica with the longest log from winning.
#[test]
fn replica_with_hanging_disk_grants_no_pre_vote() {
    let mut cluster = TestCluster::of_three();
    let partition = PartitionId(1);
    cluster.write(partition, 10);
    let (leader, term) = cluster.leader(partition);
    let others = cluster.other_nodes(leader);
    let (hanging, candidate) = (others[0], others[1]);
    cluster.disk(hanging).hang_syncs("log");
    cluster.write(partition, 10);
    wait_until("the node notices", || cluster.node(hanging).is_disk_stalled());
    cluster.kill(leader);
    std::thread::sleep(Duration::from_millis(1_500));
    assert_eq!(cluster.status(candidate, partition).term, term, "an election without a majority");
    cluster.disk(hanging).heal();
    cluster.write(partition, 10);
}

/// The followers commit without the leader's disk. Nothing once limited the leader's queue of
/// writes.
#[test]
fn leader_with_slow_disk_delays_proposals() {
    const UNWRITTEN_BYTES_MAX: usize = 16 << 10;
    const PROPOSALS: u64 = 3_000;
    let options = JournalOptions { unwritten_bytes_max: UNWRITTEN_BYTES_MAX, ..options() };
    let mut cluster = TestCluster::new(options, 3, 3);
    let partition = PartitionId(1);
    cluster.write(partition, 1);
    let (leader, term) = cluster.leader(partition);
    cluster.disk(leader).hang_syncs("log");
    let mut results = Vec::new();
    for sequence in 2..=PROPOSALS {
        results.push(cluster.propose(leader, partition, term, sequence));
        if sequence.is_multiple_of(50) {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
    let unwritten = cluster.node(leader).journal().unwritten_bytes();
    println!("{unwritten} bytes wait for the disk");
    assert!((UNWRITTEN_BYTES_MAX..4 * UNWRITTEN_BYTES_MAX).contains(&unwritten), "{unwritten}");
    cluster.disk(leader).heal();
    for result in results {
        result.recv_timeout(TIMEOUT).expect("a result").expect("committed");
    }
    cluster.committed.insert(partition, PROPOSALS);
    cluster.wait_for_replicas_of(partition);
}

//! A single node: each Raft group has one member.

#![expect(clippy::indexing_slicing, reason = "a panic fails the test")]

mod common;

use std::{
    collections::BTreeMap,
    sync::{Arc, Condvar, Mutex, mpsc},
    time::{Duration, Instant},
};

use stead_consensus::{
    Batch, ClusterMode, Consensus, ConsensusError, ConsensusEvents, Proposal, ProposalError,
};
use stead_journal::{
    JournalOptions,
    disk::sim::{SimDisk, UnsyncedWrites},
};
use stead_model::{LogIndex, NodeId, PartitionCount, PartitionId, Term, TimestampMs};

use crate::common::{last_event, outcome};

const TIMEOUT: Duration = Duration::from_secs(20);

/// The terms in which the node leads partitions.
#[derive(Default)]
struct LeadingTerms {
    terms: Mutex<BTreeMap<PartitionId, Term>>,
    changed: Condvar,
}

impl LeadingTerms {
    /// Waits until the node leads all partitions.
    fn wait_for_all(&self) -> BTreeMap<PartitionId, Term> {
        let terms = self.terms.lock().expect("unpoisoned");
        let is_missing = |terms: &mut BTreeMap<_, _>| {
            partitions().any(|partition| !terms.contains_key(&partition))
        };
        let waited = self.changed.wait_timeout_while(terms, TIMEOUT, is_missing);
        let (terms, timeout) = waited.expect("unpoisoned");
        assert!(!timeout.timed_out(), "the node doesn't lead all partitions: {terms:?}");
        terms.clone()
    }
}

impl ConsensusEvents for LeadingTerms {
    fn became_leader(&self, partition: PartitionId, term: Term) {
        self.terms.lock().expect("unpoisoned").insert(partition, term);
        self.changed.notify_all();
    }

    fn became_follower(&self, partition: PartitionId, _leader: Option<NodeId>) {
        self.terms.lock().expect("unpoisoned").remove(&partition);
    }

    fn applied(&self, _partition: PartitionId, _through: LogIndex) {}
}

fn options() -> JournalOptions {
    JournalOptions {
        partitions: PartitionCount::new(3).expect("a valid count"),
        segment_bytes: 16 << 10,
        checkpoint_interval_ms: 20,
        apply_delay_ms: 0,
        cache_bytes: 4 << 20,
        ..JournalOptions::default()
    }
}

fn partitions() -> impl Iterator<Item = PartitionId> {
    (0..3).map(PartitionId)
}

struct TestNode {
    consensus: Consensus,
    terms: BTreeMap<PartitionId, Term>,
}

type CommitResult = Result<LogIndex, ProposalError>;

impl TestNode {
    fn open(disk: &SimDisk) -> Result<Self, ConsensusError> {
        let (disk, events) = (Arc::new(disk.clone()), Arc::new(LeadingTerms::default()));
        let mode = ClusterMode::SingleNode;
        let (consensus, _) = Consensus::open(disk, options(), mode, Arc::clone(&events) as _)?;
        Ok(Self { consensus, terms: events.wait_for_all() })
    }

    fn propose(
        &self,
        partition: PartitionId,
        term: Term,
        sequence: u64,
        results: &mpsc::Sender<(u64, CommitResult)>,
    ) {
        let (results, items) = (results.clone(), vec![outcome(partition, sequence)]);
        self.consensus.propose(Proposal {
            partition,
            term,
            batch: Batch { appended_at: TimestampMs(sequence), items },
            done: Box::new(move |result| drop(results.send((sequence, result)))),
        });
    }

    /// Proposes outcomes from this sequence number on. Returns the committed ones.
    fn write(&self, partition: PartitionId, from: u64, count: u64) -> Vec<u64> {
        let (sender, results) = mpsc::channel();
        for sequence in from..from + count {
            self.propose(partition, self.terms[&partition], sequence, &sender);
        }
        let mut committed = Vec::new();
        let mut last = LogIndex(0);
        for expected in from..from + count {
            let (sequence, result) = results.recv_timeout(TIMEOUT).expect("a result");
            assert_eq!(sequence, expected, "results arrive in order");
            if let Ok(index) = result {
                assert!(index > last, "entries are committed in order");
                last = index;
                committed.push(sequence);
            }
        }
        committed
    }

    /// The number of a partition's events, once all committed entries are applied.
    fn events(&self, partition: PartitionId) -> u64 {
        let committed = self.consensus.journal().log(partition).state().committed;
        let deadline = Instant::now() + TIMEOUT;
        while *self.consensus.applied(partition).borrow() < committed {
            assert!(Instant::now() < deadline, "committed entries are not applied");
            std::thread::sleep(Duration::from_millis(1));
        }
        last_event(&self.consensus, partition)
    }
}

#[test]
fn committed_events_survive_close_kill_and_power_loss() {
    let mut disk = SimDisk::new();
    let mut from = 1;
    for round in 0..6 {
        let node = TestNode::open(&disk).unwrap_or_else(|error| panic!("round {round}: {error}"));
        for partition in partitions() {
            assert_eq!(node.events(partition), from - 1, "round {round}");
            let committed = node.write(partition, from, 100);
            assert_eq!(committed, (from..from + 100).collect::<Vec<_>>());
            assert_eq!(node.events(partition), from + 99);
        }
        from += 100;
        disk = match round % 3 {
            0 => {
                node.consensus.close().expect("closed");
                disk.restart_after_kill()
            }
            1 => disk.restart_after_kill(),
            _ => disk.restart_after_power_loss(UnsyncedWrites::Lost),
        };
    }
}

#[test]
fn proposal_for_another_term_is_rejected() {
    let disk = SimDisk::new();
    let node = TestNode::open(&disk).expect("opened");
    let partition = PartitionId(1);
    let (sender, results) = mpsc::channel();
    let term = node.terms[&partition];
    node.propose(partition, Term(term.get() + 1), 1, &sender);
    node.propose(partition, Term(term.get().saturating_sub(1)), 1, &sender);
    for _ in 0..2 {
        let (_, result) = results.recv_timeout(TIMEOUT).expect("a result");
        assert!(matches!(result, Err(ProposalError::NotLeader { .. })), "{result:?}");
    }
    assert_eq!(node.events(partition), 0);
    assert_eq!(node.write(partition, 1, 3), [1, 2, 3]);
    node.consensus.close().expect("closed");
    let reopened = TestNode::open(&disk.restart_after_kill()).expect("opened");
    assert!(reopened.terms[&partition] > term);
}

#[test]
fn log_is_purged_after_checkpoints() {
    let disk = SimDisk::new();
    let node = TestNode::open(&disk).expect("opened");
    // About 800 KiB, in segments of 16 KiB.
    for round in 0..20 {
        for partition in partitions() {
            node.write(partition, 1 + round * 50, 50);
        }
    }
    let deadline = Instant::now() + TIMEOUT;
    while node.consensus.journal().status().log_segments >= 8 {
        assert!(Instant::now() < deadline, "the log is not purged");
        std::thread::sleep(Duration::from_millis(20));
    }
    drop(node);
    let node = TestNode::open(&disk.restart_after_kill()).expect("opened");
    for partition in partitions() {
        assert_eq!(node.events(partition), 1_000);
        assert_eq!(node.write(partition, 1_001, 1), [1_001]);
    }
}

#[test]
fn failed_fsync_loses_no_committed_event() {
    for write_points in [0, 1, 5, 17, 40] {
        let disk = SimDisk::new();
        let node = TestNode::open(&disk).expect("opened");
        disk.fail_sync_after(write_points, "log");
        let written = partitions().map(|partition| {
            (partition, node.write(partition, 1, 60).last().copied().unwrap_or(0))
        });
        let committed: BTreeMap<PartitionId, u64> = written.collect();
        if committed.values().any(|last| *last < 60) {
            assert!(!node.consensus.problems().is_empty(), "the failure is not reported");
        }
        drop(node);
        let disk = disk.restart_after_power_loss(UnsyncedWrites::Random(write_points));
        let node = TestNode::open(&disk).expect("opened");
        for partition in partitions() {
            let events = node.events(partition);
            assert!(events >= committed[&partition], "{events} events of {committed:?}");
        }
    }
}

//! A cluster in one process, with simulated disks and a simulated network.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, mpsc},
    time::{Duration, Instant},
};

use stead_consensus::{
    Batch, ClusterMode, Consensus, ConsensusEvents, GroupStatus, Proposal, ProposalError,
    SnapshotTransferTotals,
};
use stead_journal::{
    JournalOptions,
    disk::sim::{SimDisk, UnsyncedWrites},
};
use stead_model::{LogIndex, NodeId, PartitionCount, PartitionId, Term, TimestampMs};

use crate::{
    common::{last_event, outcome},
    network::{TestNetwork, TestTransport},
};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
pub(crate) const PARTITIONS: u16 = 4;

pub(crate) fn partitions() -> impl Iterator<Item = PartitionId> {
    (0..PARTITIONS).map(PartitionId)
}

pub(crate) fn options() -> JournalOptions {
    JournalOptions {
        partitions: PartitionCount::new(PARTITIONS).expect("a valid count"),
        segment_bytes: 64 << 10,
        checkpoint_interval_ms: 50,
        apply_delay_ms: 0,
        cache_bytes: 4 << 20,
        ..JournalOptions::default()
    }
}

/// Waits until a condition holds. Fails after a timeout.
pub(crate) fn wait_until(expected: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timeout: {expected}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The terms in which a node leads partitions.
#[derive(Default)]
pub(crate) struct LeadingTerms(Mutex<BTreeMap<PartitionId, Term>>);

impl LeadingTerms {
    fn get(&self, partition: PartitionId) -> Option<Term> {
        self.0.lock().expect("unpoisoned").get(&partition).copied()
    }
}

impl ConsensusEvents for LeadingTerms {
    fn became_leader(&self, partition: PartitionId, term: Term) {
        self.0.lock().expect("unpoisoned").insert(partition, term);
    }

    fn became_follower(&self, partition: PartitionId, _leader: Option<NodeId>) {
        self.0.lock().expect("unpoisoned").remove(&partition);
    }

    fn applied(&self, _partition: PartitionId, _through: LogIndex) {}
}

pub(crate) struct TestCluster {
    pub(crate) network: Arc<TestNetwork>,
    /// The number of committed outcomes of each partition.
    pub(crate) committed: BTreeMap<PartitionId, u64>,
    disks: BTreeMap<NodeId, SimDisk>,
    leading_terms: BTreeMap<NodeId, Arc<LeadingTerms>>,
    options: JournalOptions,
}

impl TestCluster {
    /// Three nodes with three replicas of each partition.
    pub(crate) fn of_three() -> Self {
        Self::new(options(), 3, 3)
    }

    /// The first `replicas` nodes are members of all groups.
    pub(crate) fn new(options: JournalOptions, nodes: usize, replicas: usize) -> Self {
        // Set `RUST_LOG=info` to see the nodes' logs.
        let _ = tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_test_writer()
            .try_init();
        let mut cluster = Self {
            network: Arc::default(),
            committed: BTreeMap::new(),
            disks: BTreeMap::new(),
            leading_terms: BTreeMap::new(),
            options,
        };
        let nodes: Vec<NodeId> = (0..nodes).map(|_| cluster.start(SimDisk::new())).collect();
        let first = cluster.node(nodes[0]);
        for partition in partitions() {
            let members = nodes.iter().take(replicas).copied();
            futures::executor::block_on(first.bootstrap(partition, members)).expect("bootstrapped");
        }
        cluster
    }

    pub(crate) fn start(&mut self, disk: SimDisk) -> NodeId {
        let (network, node) = (Arc::clone(&self.network), Arc::new(OnceLock::new()));
        let transport = TestTransport { network, node: Arc::clone(&node) };
        let leading_terms = Arc::new(LeadingTerms::default());
        let (consensus, _) = Consensus::open(
            Arc::new(disk.clone()),
            self.options.clone(),
            ClusterMode::Clustered(Arc::new(transport)),
            Arc::clone(&leading_terms) as _,
        )
        .expect("opened");
        let id = *node.get_or_init(|| consensus.node_id());
        let mut nodes = self.network.nodes.lock().expect("unpoisoned");
        nodes.values().for_each(|other| other.set_liveness(id, true));
        nodes.insert(id, consensus);
        self.disks.insert(id, disk);
        self.leading_terms.insert(id, leading_terms);
        id
    }

    pub(crate) fn node(&self, node: NodeId) -> Consensus {
        self.network.nodes.lock().expect("unpoisoned")[&node].clone()
    }

    pub(crate) fn disk(&self, node: NodeId) -> &SimDisk {
        &self.disks[&node]
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        self.network.nodes.lock().expect("unpoisoned").keys().copied().collect()
    }

    pub(crate) fn other_nodes(&self, node: NodeId) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|other| *other != node).collect()
    }

    /// Kills a node. The other nodes learn at once that it is unreachable. Returns its disk.
    pub(crate) fn kill(&mut self, node: NodeId) -> SimDisk {
        let consensus = self.network.nodes.lock().expect("unpoisoned").remove(&node);
        let disk = self.disks.remove(&node).expect("a running node");
        // The disk is copied first, so that it lacks what the node writes while it closes.
        let disk = disk.restart_after_power_loss(UnsyncedWrites::Random(7));
        let _ = consensus.expect("a running node").close();
        self.leading_terms.remove(&node);
        for other in self.nodes() {
            self.node(other).set_liveness(node, false);
        }
        disk
    }

    /// Cuts the connections from a node, and to the node too if `both_ways`.
    pub(crate) fn cut(&self, node: NodeId, both_ways: bool) {
        let mut cut = self.network.cut.lock().expect("unpoisoned");
        for other in self.nodes() {
            cut.insert((node, other));
            if both_ways {
                cut.insert((other, node));
            }
        }
    }

    pub(crate) fn heal(&self) {
        self.network.cut.lock().expect("unpoisoned").clear();
    }

    /// The sum of all nodes' snapshot counters.
    pub(crate) fn snapshot_totals(&self) -> SnapshotTransferTotals {
        let totals =
            self.nodes().into_iter().map(|node| self.node(node).snapshot_transfer_totals());
        totals.fold(SnapshotTransferTotals::default(), |sum, node| SnapshotTransferTotals {
            started: sum.started + node.started,
            finished: sum.finished + node.finished,
            chunks: sum.chunks + node.chunks,
            resumed: sum.resumed + node.resumed,
            bytes: sum.bytes + node.bytes,
        })
    }

    /// The term in which a node leads a partition, if it does.
    pub(crate) fn leading_term(&self, node: NodeId, partition: PartitionId) -> Option<Term> {
        self.leading_terms[&node].get(partition)
    }

    /// Waits until a partition has a leader. Returns the leader of the highest term.
    pub(crate) fn leader(&self, partition: PartitionId) -> (NodeId, Term) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let leaders = self.leading_terms.iter();
            let leaders = leaders.filter_map(|(node, terms)| Some((terms.get(partition)?, *node)));
            if let Some((term, node)) = leaders.max() {
                return (node, term);
            }
            assert!(Instant::now() < deadline, "partition {partition} has no leader");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Transfers a partition's leadership. Retries, because the leader may change meanwhile.
    pub(crate) fn transfer_leadership(&self, partition: PartitionId, to: NodeId) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (leader, _) = self.leader(partition);
            if leader == to {
                return;
            }
            assert!(Instant::now() < deadline, "no transfer:{}", self.describe(partition));
            self.node(leader).transfer_leadership(partition, to);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub(crate) fn status(&self, node: NodeId, partition: PartitionId) -> GroupStatus {
        futures::executor::block_on(self.node(node).group_status(partition))
    }

    /// Describes a partition's replicas, for messages of failed assertions.
    pub(crate) fn describe(&self, partition: PartitionId) -> String {
        let describe = |node: NodeId| {
            let (consensus, status) = (self.node(node), self.status(node, partition));
            let leading_term = *consensus.leading_term(partition).borrow();
            let applied = *consensus.applied(partition).borrow();
            format!("\n{}: {leading_term:?}, applied {applied}: {status:?}", node.short())
        };
        self.nodes().into_iter().map(describe).collect()
    }

    pub(crate) fn propose(
        &self,
        node: NodeId,
        partition: PartitionId,
        term: Term,
        sequence: u64,
    ) -> mpsc::Receiver<Result<LogIndex, ProposalError>> {
        let (sender, receiver) = mpsc::channel();
        let items = vec![outcome(partition, sequence)];
        self.node(node).propose(Proposal {
            partition,
            term,
            batch: Batch { appended_at: TimestampMs(sequence), items },
            done: Box::new(move |result| drop(sender.send(result))),
        });
        receiver
    }

    /// Requests a read index. Returns whether a quorum confirms it.
    pub(crate) fn read_index(&self, node: NodeId, partition: PartitionId) -> mpsc::Receiver<bool> {
        let (sender, receiver) = mpsc::channel();
        self.node(node).read_index(partition, move |confirmed| {
            let _ = sender.send(confirmed);
        });
        receiver
    }

    /// Commits outcomes on whichever node leads. Like an engine, it continues after each change of
    /// the leader with what the new leader's store has.
    pub(crate) fn write(&mut self, partition: PartitionId, count: u64) {
        let deadline = Instant::now() + TIMEOUT;
        let mut last = self.committed.get(&partition).copied().unwrap_or(0);
        let target = last + count;
        let mut error = String::new();
        while last < target {
            let details = || self.describe(partition);
            assert!(Instant::now() < deadline, "no write to {partition}: {error}{}", details());
            let (node, term) = self.leader(partition);
            last = self.events(node, partition).max(last);
            while last < target {
                let result = self.propose(node, partition, term, last + 1);
                match result.recv_timeout(Duration::from_secs(2)) {
                    Ok(Ok(_)) => last += 1,
                    result => {
                        error = format!("node {} in term {term}: {result:?}", node.short());
                        break;
                    }
                }
            }
        }
        self.committed.insert(partition, target);
    }

    /// Like [`Self::write`], but much faster. The leader must not change.
    pub(crate) fn write_pipelined(&mut self, partition: PartitionId, count: u64) {
        self.write(partition, 1);
        let ((node, term), written) = (self.leader(partition), self.committed[&partition]);
        let sequences: Vec<u64> = (written + 1..written + count).collect();
        for sequences in sequences.chunks(100) {
            let results = sequences.iter().map(|next| self.propose(node, partition, term, *next));
            for result in results.collect::<Vec<_>>() {
                result.recv_timeout(TIMEOUT).expect("a result").expect("committed");
            }
        }
        self.committed.insert(partition, written + sequences.len() as u64);
    }

    /// The number of a partition's events in a node's store.
    pub(crate) fn events(&self, node: NodeId, partition: PartitionId) -> u64 {
        last_event(&self.node(node), partition)
    }

    /// Waits until all nodes have exactly the committed events of all partitions.
    pub(crate) fn wait_for_replicas(&self) {
        partitions().for_each(|partition| self.wait_for_replicas_of(partition));
    }

    /// Waits until all nodes have exactly the committed events of a partition.
    pub(crate) fn wait_for_replicas_of(&self, partition: PartitionId) {
        let deadline = Instant::now() + TIMEOUT;
        let expected = self.committed.get(&partition).copied().unwrap_or(0);
        for node in self.nodes() {
            loop {
                let events = self.events(node, partition);
                if events == expected {
                    break;
                }
                assert!(
                    Instant::now() < deadline,
                    "node {} has {events} of {expected} events of partition {partition}:{}",
                    node.short(),
                    self.describe(partition)
                );
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }
}

//! Measures commits on a single node: the latency of one writer, and the rate of many.
//!
//!     cargo run --release -p stead-consensus --example groups -- DIRECTORY [SECONDS]

#![expect(clippy::indexing_slicing, reason = "an example may panic")]

use std::{
    path::Path,
    sync::{Arc, Mutex, mpsc},
    time::{Duration, Instant},
};

use stead_consensus::{Batch, ClusterMode, Consensus, ConsensusEvents, Proposal};
use stead_journal::{JournalOptions, RealDisk};
use stead_model::{
    Cause, Event, Item, Lifecycle, LogIndex, NodeId, OutcomeItem, PartitionId, RequestDigest,
    RequestId, SequenceNumber, Term, TimestampMs, TypeVersion,
};

const PARTITIONS: u16 = 64;
const WRITERS_MAX: usize = 1_024;

/// Sends the partitions that the node leads.
struct Leaderships(Mutex<mpsc::Sender<(PartitionId, Term)>>);

impl ConsensusEvents for Leaderships {
    fn became_leader(&self, partition: PartitionId, term: Term) {
        let _ = self.0.lock().expect("unpoisoned").send((partition, term));
    }

    fn became_follower(&self, _partition: PartitionId, _leader: Option<NodeId>) {}

    fn applied(&self, _partition: PartitionId, _through: LogIndex) {}
}

fn batch(writer: usize, sequence: u64) -> Batch {
    let event = Event { name: "happened".into(), body: vec![b'x'; 64] };
    let outcome = OutcomeItem {
        address: format!("thing/{writer}").parse().expect("a valid address"),
        version: TypeVersion(1),
        cause: Cause::client("add"),
        request_id: RequestId::Generated((u128::from(sequence) << 64) | writer as u128),
        digest: RequestDigest(0),
        reply_expires_at: TimestampMs(1_000_000),
        first_sequence: SequenceNumber(sequence),
        events: vec![event],
        reply: b"done".to_vec(),
        lifecycle: Lifecycle::Continues,
        effects: vec![],
    };
    Batch { appended_at: TimestampMs(0), items: vec![Item::Outcome(outcome)] }
}

fn main() {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments.next().expect("a directory");
    let seconds: u64 = arguments.next().map_or(3, |text| text.parse().expect("seconds"));
    let disk = Arc::new(RealDisk::open(Path::new(&directory)).expect("a usable directory"));
    let (sender, leaderships) = mpsc::channel();
    let events = Arc::new(Leaderships(Mutex::new(sender)));
    let start = Instant::now();
    let (consensus, _) =
        Consensus::open(disk, JournalOptions::default(), ClusterMode::SingleNode, events)
            .expect("opened");
    let mut terms = vec![Term(0); usize::from(PARTITIONS) + 1];
    for _ in 0..=PARTITIONS {
        let timeout = Duration::from_secs(10);
        let (partition, term) = leaderships.recv_timeout(timeout).expect("a leadership");
        terms[usize::from(partition.get())] = term;
    }
    println!("all groups have a leader after {:?}", start.elapsed());

    let mut last_sequences = [0_u64; WRITERS_MAX];
    for writers in [1, 16, 64, 256, WRITERS_MAX] {
        let (sender, committed) = mpsc::channel();
        let mut write = |writer: usize| {
            last_sequences[writer] += 1;
            let partition = PartitionId((writer % usize::from(PARTITIONS)) as u16);
            let sender = sender.clone();
            consensus.propose(Proposal {
                partition,
                term: terms[usize::from(partition.get())],
                batch: batch(writer, last_sequences[writer]),
                done: Box::new(move |result| {
                    result.expect("committed");
                    let _ = sender.send(writer);
                }),
            });
        };
        let start = Instant::now();
        (0..writers).for_each(&mut write);
        let (mut entries, mut active) = (0_u64, writers);
        while active > 0 {
            let writer = committed.recv().expect("a commit");
            entries += 1;
            if start.elapsed() < Duration::from_secs(seconds) {
                write(writer);
            } else {
                active -= 1;
            }
        }
        let rate = entries as f64 / start.elapsed().as_secs_f64();
        let latency_us = 1e6 * writers as f64 / rate;
        println!("{writers:5} writers: {rate:8.0} entries/s, latency {latency_us:7.0} us");
    }
    println!("{} fsyncs of the log", consensus.journal().status().log_commits);
    consensus.close().expect("closed");
}

//! What all tests of this crate propose: outcomes of one entity per partition.

use stead_consensus::Consensus;
use stead_model::{
    Address, Cause, Event, Item, Lifecycle, OutcomeItem, PartitionId, RequestDigest, RequestId,
    SequenceNumber, TimestampMs, TypeVersion,
};

fn address(partition: PartitionId) -> Address {
    format!("thing/{partition}").parse().expect("a valid address")
}

/// The outcome that records the entity's event with this sequence number.
pub(crate) fn outcome(partition: PartitionId, sequence: u64) -> Item {
    Item::Outcome(OutcomeItem {
        address: address(partition),
        version: TypeVersion(1),
        cause: Cause::client("add"),
        request_id: RequestId::Generated(u128::from(sequence) << 80),
        digest: RequestDigest(u128::from(sequence)),
        reply_expires_at: TimestampMs(1_000_000),
        first_sequence: SequenceNumber(sequence),
        events: vec![Event {
            name: "happened".into(),
            body: format!("{sequence} {}", "x".repeat(200)).into_bytes(),
        }],
        reply: sequence.to_string().into_bytes(),
        lifecycle: Lifecycle::Continues,
        effects: vec![],
    })
}

/// The sequence number of the last event in a node's store. Checks all events.
pub(crate) fn last_event(consensus: &Consensus, partition: PartitionId) -> u64 {
    let reader = consensus.journal().reader(partition);
    let record = reader.entity(&address(partition)).expect("readable");
    let last = record.map_or(0, |record| record.last_sequence.get());
    let (from, to) = (SequenceNumber(1), SequenceNumber(last));
    let events = reader.events(&address(partition), from, to, 100_000, 1 << 30).expect("readable");
    for (sequence, event) in (1..).zip(&events) {
        assert!(event.body.starts_with(format!("{sequence} ").as_bytes()), "event {sequence}");
    }
    assert_eq!(events.len() as u64, last);
    last
}

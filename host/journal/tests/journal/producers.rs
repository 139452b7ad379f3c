//! The store keeps the last state of each producer.

use stead_model::{Item, ProducerName, ProducerSequence, ProducerState, RequestId, TimestampMs};

use crate::messages::{Harness, PARTITION, address, outcome};

fn producer(name: &str, number: Option<u64>) -> Item {
    let state = |number| ProducerState {
        sequence: ProducerSequence(number, 0),
        created_at: TimestampMs(1),
    };
    Item::Producer(ProducerName::stored(name), number.map(state))
}

fn list(harness: &Harness, after: Option<&str>, count_max: usize) -> Vec<String> {
    let after = after.map(ProducerName::stored);
    let stored = harness.journal.reader(PARTITION).producers(after.as_ref(), count_max);
    stored
        .expect("readable")
        .iter()
        .map(|one| format!("{} {}", one.name, one.state.sequence))
        .collect()
}

#[test]
fn producers_are_listed_by_name_until_they_are_deleted() {
    let mut harness = Harness::new();
    assert!(list(&harness, None, 9).is_empty());
    harness.apply(vec![producer("c", Some(3)), producer("a", Some(1)), producer("b", Some(2))]);
    harness.apply(vec![producer("a", Some(7))]);
    assert_eq!(list(&harness, None, 2), ["a 7", "b 2"]);
    assert_eq!(list(&harness, Some("b"), 2), ["c 3"]);
    harness.apply(vec![producer("b", None)]);
    assert_eq!(list(&harness, None, 9), ["a 7", "c 3"]);
}

#[test]
fn command_of_a_producer_has_no_stored_reply() {
    let mut harness = Harness::new();
    let request = RequestId::produced(&ProducerName::stored("a"), ProducerSequence(1, 0));
    harness.clock_ms = 0;
    harness.apply(vec![outcome(request.clone(), 0)]);
    assert!(matches!(harness.journal.reader(PARTITION).reply(&address(), &request), Ok(None)));
}

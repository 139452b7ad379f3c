//! A processor whose commits and confirmations take a long round trip.

use std::time::Duration;

use stead_model::{LogIndex, RoundTrip, TimestampMs};

use super::{AppendResult, Harness, Inputs, TERM, command, inputs, query};
use crate::{Action, BatchNumber, ConfirmationId, EngineConfig, Response};

fn config() -> EngineConfig {
    EngineConfig { round_trip: RoundTrip(Duration::from_millis(100)), ..EngineConfig::default() }
}

fn commit(batch: u64) -> Vec<AppendResult> {
    vec![AppendResult { term: TERM, batch: BatchNumber(batch), result: Ok(LogIndex(batch)) }]
}

#[test]
fn command_does_not_wait_for_earlier_commits() {
    let mut harness = Harness::with_config(config());
    for caller in ["first", "second"] {
        assert!(matches!(harness.turn(command(caller))[..], [Action::Append { .. }]));
    }
    assert_eq!(harness.turn(command("third")), []);
    assert_eq!(harness.turn(command("fourth")), []);
    assert_eq!(harness.processor.next_wake(), Some(TimestampMs(5)));
    harness.now = TimestampMs(5);
    let actions = harness.turn(inputs(Some(TERM)));
    let [Action::Append { items, .. }] = &actions[..] else { panic!("{actions:?}") };
    assert_eq!(items.len(), 2);
    assert_eq!(harness.processor.next_wake(), None);
}

#[test]
fn paced_batches_are_limited_by_their_size() {
    let mut harness = Harness::with_config(EngineConfig { batch_bytes_max: 1, ..config() });
    for caller in ["first", "second"] {
        harness.turn(command(caller));
    }
    harness.now = TimestampMs(50);
    assert_eq!(harness.turn(command("third")), []);
    assert_eq!(harness.processor.next_wake(), None);
    let actions = harness.turn(Inputs { append_results: commit(1), ..inputs(Some(TERM)) });
    assert!(matches!(actions[..], [Action::Respond { .. }, Action::Append { .. }]), "{actions:?}");
}

#[test]
fn query_awaits_commit_and_confirmation_at_the_same_time() {
    for is_confirmed_first in [true, false] {
        let mut harness = Harness::with_config(config());
        harness.turn(command("writer"));
        let id = ConfirmationId(1);
        assert_eq!(harness.turn(query("reader")), [Action::ConfirmLeadership(id)]);
        let committed = Inputs { append_results: commit(1), ..inputs(Some(TERM)) };
        let confirmed = Inputs { confirmations: vec![(id, true)], ..inputs(Some(TERM)) };
        let order =
            if is_confirmed_first { [confirmed, committed] } else { [committed, confirmed] };
        let is_answered = order.map(|inputs| {
            harness.turn(inputs).iter().any(|action| {
                matches!(action, Action::Respond { response: Response::QueryReply(_), .. })
            })
        });
        assert_eq!(is_answered, [false, true]);
    }
}

#[test]
fn early_read_fails_with_its_batch() {
    let mut harness = Harness::with_config(config());
    harness.turn(command("writer"));
    harness.turn(query("reader"));
    harness.turn(Inputs { confirmations: vec![(ConfirmationId(1), true)], ..inputs(Some(TERM)) });
    let response = Response::OutcomeUnknown("not the leader".into());
    assert!(harness.turn(inputs(None)).contains(&Action::Respond { caller: "reader", response }));
}

//! Snapshots that another version of the code has taken.

use stead_model::{EntityRequest, SequenceNumber, TypeVersion};

use super::{
    harness::{EVERY_10, Harness, KEEP_NO_EVENTS, address, deployment, small_replays},
    native_guests::Code,
};
use crate::{EngineConfig, Response};

const SHORT: u64 = 30;

/// An entity whose events say "old" and add `count`. The version that took its snapshot has added twice that.
fn with_wrong_snapshot(count: u64, manifest: &str) -> Harness {
    let mut harness =
        Harness::new(EngineConfig { short_history_events_max: SHORT, ..small_replays() });
    harness.deploy(deployment(2, Code { adds_twice: true, ..Code::sound() }, manifest));
    harness.execute_command("a", "say", "old");
    harness.execute_command("a", "many", &count.to_string());
    assert_eq!(newest_snapshot(&harness), (count + 1, TypeVersion(2)));
    harness
}

fn newest_snapshot(harness: &Harness) -> (u64, TypeVersion) {
    let (sequence, snapshot) =
        harness.store.get(&address("a")).snapshots.pop_last().expect("a snapshot");
    (sequence, snapshot.version)
}

/// Lets time pass until no rebuild is left. Returns the number of pauses.
fn finish_rebuilds(harness: &mut Harness) -> usize {
    for pauses in 0..100 {
        let Some(at) = harness.engine.next_wake() else { return pauses };
        harness.now = harness.now.max(at);
        harness.settle();
    }
    panic!("the rebuilds never end");
}

fn mismatches(harness: &Harness) -> u64 {
    harness.engine.counters(&harness.guests).snapshot_mismatches
}

#[test]
fn short_history_follows_the_new_code_at_once() {
    let mut harness = with_wrong_snapshot(20, EVERY_10);
    harness.deploy(deployment(3, Code::sound(), EVERY_10));
    assert_eq!(harness.state("a"), "20 old");
    assert_eq!(finish_rebuilds(&mut harness), 0, "a query stores nothing");
    assert_eq!(harness.execute_command("a", "many", "10"), "30 old");
    assert_eq!((newest_snapshot(&harness), mismatches(&harness)), ((31, TypeVersion(3)), 0));
}

#[test]
fn long_history_follows_the_new_code_at_a_bounded_rate() {
    let mut harness = with_wrong_snapshot(69, EVERY_10);
    harness.deploy(deployment(3, Code::sound(), EVERY_10));
    assert_eq!(harness.execute_command("a", "many", "10"), "148 old", "it serves meanwhile");
    assert_eq!(newest_snapshot(&harness).1, TypeVersion(2), "the stale state isn't stored");
    harness.execute_command("b", "many", "10");
    assert_eq!(harness.store.get(&address("b")).snapshots.len(), 1, "others get snapshots");
    assert!(finish_rebuilds(&mut harness) >= 9, "seven events between two pauses");
    assert_eq!(harness.execute_command("a", "many", "10"), "89 old");
    assert_eq!((newest_snapshot(&harness), mismatches(&harness)), ((90, TypeVersion(3)), 0));
}

#[test]
fn requested_snapshot_is_rebuilt_without_pauses() {
    let mut harness = with_wrong_snapshot(69, EVERY_10);
    harness.deploy(deployment(3, Code::sound(), EVERY_10));
    let requested = harness.request(EntityRequest::TakeSnapshot(address("a")));
    harness.settle();
    assert_eq!(harness.response(requested), Some(&Response::SnapshotStored(SequenceNumber(70))));
    assert_eq!(harness.state("a"), "69 old");
    assert_eq!(harness.guests.calls().instances, 1, "no scratch instance is left");
}

/// A version may restore its predecessor's snapshots, although it can't replay their events.
#[test]
fn entity_keeps_a_snapshot_that_its_events_cannot_replace() {
    let refuses = Code { cannot_apply: Some("old"), ..Code::sound() };
    let traps = Code { traps_on: Some("old"), ..Code::sound() };
    for (count, manifest, code) in [
        (20, EVERY_10, refuses.clone()),
        (20, EVERY_10, traps),
        (69, EVERY_10, refuses),
        (20, KEEP_NO_EVENTS, Code::sound()),
    ] {
        let mut harness = with_wrong_snapshot(count, manifest);
        harness.deploy(deployment(3, code, manifest));
        assert_eq!(harness.state("a"), format!("{} old", 2 * count));
        finish_rebuilds(&mut harness);
        assert_eq!(harness.execute_command("a", "many", "10"), format!("{} old", 2 * count + 10));
        let expected = ((count + 11, TypeVersion(3)), 0);
        assert_eq!((newest_snapshot(&harness), mismatches(&harness)), expected);
    }
}

#[test]
fn operator_discards_a_snapshot_of_the_deployed_version() {
    let mut harness = with_wrong_snapshot(20, EVERY_10);
    let mut discard = |code| {
        // The number of the version stays, as if the snapshot had been taken of an inherited state.
        harness.deploy(deployment(2, code, EVERY_10));
        harness.restart();
        assert_eq!(harness.state("a"), "40 old");
        let requested = harness.request(EntityRequest::DiscardSnapshot(address("a")));
        harness.settle();
        (harness.response(requested).cloned(), harness.state("a"))
    };
    let (refusal, state) = discard(Code { cannot_apply: Some("old"), ..Code::sound() });
    assert!(
        matches!(&refusal, Some(Response::Rejected(why)) if why.message.contains("event 1")),
        "{refusal:?}"
    );
    assert_eq!(state, "40 old");
    let stored = Response::SnapshotStored(SequenceNumber(21));
    assert_eq!(discard(Code::sound()), (Some(stored), "20 old".into()));
}

#[test]
fn rebuild_that_reaches_the_time_limit_continues_in_smaller_pieces() {
    let mut harness =
        Harness::new(EngineConfig { short_history_events_max: SHORT, ..EngineConfig::default() });
    harness.deploy(deployment(2, Code { adds_twice: true, ..Code::sound() }, EVERY_10));
    harness.execute_command("a", "many", "600");
    harness.deploy(deployment(3, Code { replay_event_ms: (10, 400), ..Code::sound() }, EVERY_10));
    assert_eq!(harness.state("a"), "1200 ");
    let requested = harness.request(EntityRequest::TakeSnapshot(address("a")));
    harness.settle();
    assert_eq!(harness.response(requested), Some(&Response::SnapshotStored(SequenceNumber(600))));
    assert_eq!(harness.state("a"), "600 ");
}

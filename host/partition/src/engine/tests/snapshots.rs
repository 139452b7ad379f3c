//! Snapshots, their check, and the retention of events.

use stead_model::{EntityRequest, SequenceNumber};

use super::{
    harness::{EVERY_10, Harness, KEEP_NO_EVENTS, NEVER, address, deployment, small_replays},
    native_guests::Code,
};
use crate::{EngineConfig, Response, ServiceChange};

#[test]
fn replay_starts_at_the_newest_snapshot() {
    let mut harness = Harness::new(small_replays());
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    for _ in 0..25 {
        harness.execute_command("a", "add", "1");
    }
    let stored = harness.store.get(&address("a"));
    assert_eq!(stored.snapshots.keys().copied().collect::<Vec<_>>(), [10, 20]);
    harness.restart();
    let before = harness.guests.calls().applied_events;
    assert_eq!(harness.state("a"), "25 ");
    assert_eq!(harness.guests.calls().applied_events - before, 5);
}

#[test]
fn busy_entity_gets_snapshots() {
    let mut harness = Harness::new(small_replays());
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    for _ in 0..200 {
        harness.command("a", "add", "1");
        harness.turn();
        if harness.log.len() > 1 {
            harness.commit_one();
        }
        if harness.committed.len() > 2 {
            harness.apply_one();
        }
    }
    assert!(!harness.store.get(&address("a")).snapshots.is_empty());
}

#[test]
fn requested_snapshot_is_stored() {
    let mut harness = Harness::with_defaults();
    let without_events = harness.request(EntityRequest::TakeSnapshot(address("a")));
    harness.settle();
    assert!(matches!(harness.response(without_events), Some(Response::SnapshotRefused(_))));
    harness.execute_command("a", "add", "1");
    let requested = harness.request(EntityRequest::TakeSnapshot(address("a")));
    harness.turns();
    assert_eq!(harness.response(requested), None);
    harness.settle();
    let stored = Response::SnapshotStored(SequenceNumber(1));
    assert_eq!(harness.response(requested), Some(&stored));
    assert_eq!(harness.store.get(&address("a")).snapshots.len(), 1);
}

#[test]
fn wrong_snapshot_is_not_stored() {
    let mut harness = Harness::with_defaults();
    let code = Code { snapshots_wrong: true, ..Code::sound() };
    harness.deploy(deployment(1, code, EVERY_10));
    for _ in 0..35 {
        harness.execute_command("a", "add", "1");
    }
    assert!(harness.store.get(&address("a")).snapshots.is_empty());
    assert_eq!(harness.state("a"), "35 ");
    let counters = harness.engine.counters(&harness.guests);
    assert_eq!(counters.snapshot_mismatches, 1, "the first one disables snapshots");
}

#[test]
fn state_changed_without_an_event_is_undone() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    harness.execute_command("a", "add", "1");
    harness.execute_command("a", "cheat", "");
    assert_eq!(harness.state("a"), "2 ", "the state in memory");
    for _ in 0..10 {
        harness.execute_command("a", "add", "1");
    }
    assert_eq!(harness.state("a"), "11 ", "the state by replay");
    assert!(harness.store.get(&address("a")).snapshots.is_empty());
}

/// Code that reads the clock while it applies events. Such an entity may never get a snapshot.
#[test]
fn state_that_replay_does_not_give_is_found_early() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code { replay_differs: true, ..Code::sound() }, NEVER));
    assert_eq!(harness.execute_command("a", "add", "1"), "2 ");
    assert_eq!(harness.state("a"), "1 ", "the state by replay");
    for address in [address("a"), address("b")] {
        let status = harness.status(&address);
        let mismatch = status.replay_mismatch.as_deref().expect("a mismatch");
        assert!(mismatch.contains("thing/a through event 1"), "{mismatch}");
    }
}

#[test]
fn replay_checks_become_rare_and_store_nothing() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), NEVER));
    for n in 0..100 {
        harness.execute_command(&format!("e{n}"), "add", "1");
    }
    assert_eq!(harness.guests.calls().instantiated, 1 + 6, "checks after 1, 3, 7, 15, 31, 63");
    assert!((0..100).all(|n| harness.store.get(&address(&format!("e{n}"))).snapshots.is_empty()));
}

#[test]
fn requested_snapshot_replaces_a_replay_check() {
    let mut harness = Harness::with_defaults();
    harness.command("a", "add", "1");
    let requested = harness.request(EntityRequest::TakeSnapshot(address("a")));
    harness.settle();
    let stored = Response::SnapshotStored(SequenceNumber(1));
    assert_eq!(harness.response(requested), Some(&stored));
}

#[test]
fn trapping_snapshots_are_disabled() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code { snapshot_traps: true, ..Code::sound() }, EVERY_10));
    for sum in 1..=30 {
        assert_eq!(harness.execute_command("a", "add", "1"), format!("{sum} "));
    }
    assert!(harness.guests.calls().instantiated < 5, "not one per command");
}

#[test]
fn trapping_restore_falls_back_to_the_events() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    for _ in 0..15 {
        harness.execute_command("a", "add", "1");
    }
    harness.deploy(deployment(2, Code { restore_traps: true, ..Code::sound() }, NEVER));
    assert_eq!(harness.state("a"), "15 ");
}

#[test]
fn retention_drops_events_behind_a_snapshot() {
    let mut harness = Harness::with_defaults();
    let manifest = r#"{"type":"thing","snapshot":{"every-events":10,"every-bytes":0},
        "retention":{"events-behind-snapshot":3}}"#;
    harness.deploy(deployment(1, Code::sound(), manifest));
    for _ in 0..12 {
        harness.execute_command("a", "add", "1");
    }
    assert_eq!(harness.store.get(&address("a")).first, 8);
    harness.restart();
    assert_eq!(harness.state("a"), "12 ");
    let other = Code { formats: vec![2], ..Code::sound() };
    harness.deploy(deployment(2, other, manifest));
    let query = harness.query("a");
    harness.settle();
    assert!(
        matches!(harness.response(query), Some(Response::ActivationFailed(reason)) if reason.contains("no longer"))
    );
}

#[test]
fn snapshot_without_its_later_events_is_skipped() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    harness.execute_command("a", "many", "10");
    harness.deploy(deployment(2, Code { formats: vec![1, 2], ..Code::sound() }, KEEP_NO_EVENTS));
    harness.execute_command("a", "many", "10");
    assert_eq!(harness.store.get(&address("a")).snapshots.len(), 2);
    harness.deploy(deployment(1, Code::sound(), NEVER));
    let bad = harness.query("a");
    harness.settle();
    let Some(Response::ActivationFailed(reason)) = harness.response(bad) else { panic!("{bad:?}") };
    assert!(reason.contains("no longer stored"), "{reason}");
    harness.deploy(deployment(2, Code { formats: vec![1, 2], ..Code::sound() }, NEVER));
    assert_eq!(harness.state("a"), "20 ");
}

/// While a snapshot was being checked, its entity was replayed from the snapshot before. Then
/// another entity trapped, and the replay had to start again. Meanwhile the new snapshot was
/// stored, and dropped the events that the replay still needed.
#[test]
fn events_of_a_replay_in_progress_are_not_dropped() {
    for turns_before_trap in 0..7 {
        let mut harness =
            Harness::new(EngineConfig { replay_events_max: 2, ..EngineConfig::default() });
        harness.deploy(deployment(1, Code::sound(), KEEP_NO_EVENTS));
        harness.execute_command("a", "many", "9");
        harness.execute_command("b", "nothing", "");
        harness.command("a", "add", "1");
        harness.turn();
        harness.commit_one();
        harness.command("a", "refuse", "");
        let queued = harness.command("a", "add", "1");
        harness.apply_one();
        for _ in 0..turns_before_trap {
            harness.turn();
        }
        harness.command("b", "trap", "");
        for _ in 0..20 {
            harness.turn();
            harness.commit_one();
            harness.apply_one();
        }
        assert_eq!(harness.reply(queued), "11 ", "{turns_before_trap}");
        assert!(harness.store.get(&address("a")).snapshots.contains_key(&10));
    }
}

#[test]
fn snapshot_of_a_deleted_entity_is_not_stored() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    harness.command("a", "many", "10");
    harness.turns();
    harness.commit_one();
    harness.command("a", "end", "");
    harness.command("a", "add", "1");
    harness.apply_one();
    harness.settle();
    assert!(harness.store.get(&address("a")).snapshots.is_empty());
    assert_eq!(harness.state("a"), "1 ");
}

#[test]
fn deployment_of_another_type_keeps_the_snapshot() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "add", "1");
    harness.command("a", "add", "1");
    let requested = harness.request(EntityRequest::TakeSnapshot(address("a")));
    let other = NEVER.replace("thing", "other");
    harness.deploy(deployment(1, Code::sound(), &other));
    harness.settle();
    assert!(matches!(harness.response(requested), Some(Response::SnapshotStored(_))));
}

#[test]
fn drain_aborts_the_snapshot_check() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    harness.command("a", "many", "10");
    harness.turns();
    harness.commit_one();
    assert!(!harness.engine.is_idle(), "the check waits for the store");
    harness.change(ServiceChange::Drain);
    assert!(harness.engine.is_idle());
}

#[test]
fn check_that_reaches_a_limit_concerns_only_its_entity() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(2, Code { restored_sum_max: Some(50), ..Code::sound() }, EVERY_10));
    harness.execute_command("large", "many", "100");
    harness.execute_command("small", "many", "10");
    let counts = ["large", "small"].map(|id| harness.store.get(&address(id)).snapshots.len());
    assert_eq!(counts, [0, 1]);
    assert_eq!(harness.engine.counters(&harness.guests).snapshot_mismatches, 0);
}

//! Loading entities into memory.

use stead_model::{RequestId, TimestampMs};

use super::{
    harness::{Harness, ISOLATED, KEEP_NO_EVENTS, NEVER, address, deployment, small_replays},
    native_guests::Code,
};
use crate::{EngineConfig, Response};

#[test]
fn restarted_entity_has_its_state() {
    let mut harness = Harness::new(small_replays());
    for number in 0..30 {
        harness.execute_command("a", "add", &number.to_string());
    }
    harness.execute_command("a", "say", "hello");
    harness.restart();
    assert_eq!(harness.state("a"), "435 hello");
    assert!(harness.guests.calls().applied_events >= 31, "it was replayed");
}

#[test]
fn long_replay_does_not_delay_other_entities() {
    let mut harness = Harness::new(small_replays());
    harness.execute_command("long", "many", "500");
    harness.restart();
    let long = harness.query("long");
    harness.turn();
    let short = harness.command("short", "add", "1");
    harness.turn();
    harness.commit_one();
    assert_eq!(harness.reply(short), "1 ");
    assert_eq!(harness.response(long), None);
    harness.settle();
    assert_eq!(harness.reply(long), "500 ");
}

#[test]
fn queued_replays_all_finish() {
    let mut harness = Harness::new(small_replays());
    for id in 0..6 {
        harness.execute_command(&id.to_string(), "many", "50");
    }
    harness.restart();
    let callers: Vec<_> = (0..6).map(|id| harness.query(&id.to_string())).collect();
    harness.settle();
    for caller in callers {
        assert_eq!(harness.reply(caller), "50 ");
    }
}

#[test]
fn failed_activation_is_retried_after_a_delay() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("b", "add", "1");
    let first = harness.command("stillborn", "add", "1");
    assert!(matches!(harness.response(first), Some(Response::Fault { .. })));
    let second = harness.command("stillborn", "add", "1");
    assert_eq!(harness.response(second), harness.response(first), "not tried again yet");
    assert_eq!(harness.state("b"), "1 ");
    harness.now = harness.now.plus_ms(EngineConfig::default().activation_retry_ms);
    let third = harness.command("stillborn", "add", "1");
    assert!(matches!(harness.response(third), Some(Response::Fault { .. })));
    assert_ne!(harness.response(third), harness.response(first), "tried again");
}

#[test]
fn failed_activation_leaves_no_instance() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), KEEP_NO_EVENTS));
    for _ in 0..12 {
        harness.execute_command("a", "add", "1");
    }
    harness.execute_command("b", "say", "old");
    for (format, cannot_apply) in [(9, None), (1, Some("old"))] {
        let code = Code { formats: vec![format], cannot_apply, ..Code::default() };
        harness.deploy(deployment(u32::from(format) + 1, code, ISOLATED));
        for _ in 0..10 {
            harness.now = harness.now.plus_ms(EngineConfig::default().activation_retry_ms);
            let bad = harness.query(if format == 9 { "a" } else { "b" });
            harness.settle();
            assert!(matches!(harness.response(bad), Some(Response::ActivationFailed(_))));
        }
        assert_eq!(harness.guests.calls().instances, 0);
    }
    *harness.store.is_damaged.borrow_mut() = true;
    harness.now = harness.now.plus_ms(EngineConfig::default().activation_retry_ms);
    harness.query("a");
    harness.settle();
    assert_eq!(harness.guests.calls().instances, 0);
}

#[test]
fn host_fault_causes_no_quarantine() {
    let mut harness = Harness::with_defaults();
    harness.guests.calls.borrow_mut().no_instances = true;
    let bad = harness.command("a", "add", "1");
    harness.settle();
    assert!(matches!(harness.response(bad), Some(Response::Fault { .. })));
    harness.guests.calls.borrow_mut().no_instances = false;
    harness.now = harness.now.plus_ms(EngineConfig::default().activation_retry_ms);
    harness.execute_command("a", "add", "1");
    harness.execute_command("b", "add", "1");
    assert_eq!(harness.guests.calls().instances, 1, "both use the shared instance");
}

#[test]
fn damaged_store_fails_the_activation() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "add", "1");
    harness.restart();
    *harness.store.is_damaged.borrow_mut() = true;
    let caller = harness.command_as(RequestId::generate(TimestampMs(1), 1), true, "a", "add", "1");
    harness.settle();
    assert!(
        matches!(harness.response(caller), Some(Response::ActivationFailed(reason)) if reason.contains("0007.redb"))
    );
}

#[test]
fn isolated_type_has_an_instance_per_entity() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(2, Code::sound(), ISOLATED));
    for id in 0..5 {
        harness.execute_command(&id.to_string(), "add", "1");
    }
    assert_eq!(harness.guests.calls().instances, 5);
    harness.now = harness.now.plus_ms(EngineConfig::default().idle_ms_max + 1);
    harness.turns();
    assert_eq!(harness.engine.counters(&harness.guests).memory_bytes, 0);
}

#[test]
fn deleted_entity_restarts_at_the_next_sequence() {
    for (command, first) in [("end", 1), ("purge", 4)] {
        let mut harness = Harness::with_defaults();
        harness.execute_command("a", "many", "3");
        let ended = harness.command("a", command, "");
        let anew = harness.command("a", "add", "9");
        harness.settle();
        assert_eq!((harness.reply(ended), harness.reply(anew)), ("3 ".into(), "9 ".into()));
        let stored = harness.store.get(&address("a"));
        assert_eq!((stored.last, stored.deleted_through, stored.first), (4, 3, first), "{command}");
        harness.restart();
        assert_eq!(harness.state("a"), "9 ");
    }
}

#[test]
fn slow_events_are_replayed_in_small_pieces() {
    // The second history gets slow at once, so a large piece reaches the time limit first.
    for (slow_from, applied_max) in [(0, 600), (400, 1_400)] {
        let mut harness = Harness::with_defaults();
        harness.execute_command("a", "many", "600");
        let code = Code { replay_event_ms: (4, slow_from), ..Code::sound() };
        harness.deploy(deployment(2, code, NEVER));
        let before = harness.guests.calls().applied_events;
        let long = harness.query("a");
        let short = harness.query("b");
        harness.turn();
        harness.turn();
        assert_eq!((harness.reply(short), harness.response(long)), ("0 ".into(), None));
        harness.settle();
        assert_eq!(harness.reply(long), "600 ");
        assert!(harness.guests.calls().applied_events - before <= applied_max);
    }
}

#[test]
fn failed_replay_names_the_event() {
    let refuses = Code { cannot_apply: Some("old"), ..Code::sound() };
    for code in [refuses, Code { traps_on: Some("old"), ..Code::sound() }] {
        let mut harness = Harness::with_defaults();
        for (name, body) in [("many", "136"), ("say", "old"), ("many", "50")] {
            harness.execute_command("a", name, body);
        }
        harness.deploy(deployment(2, code, NEVER));
        let failed = harness.query("a");
        harness.settle();
        let response = format!("{:?}", harness.response(failed));
        assert!(response.contains("event 137 (said)"), "{response}");
    }
}

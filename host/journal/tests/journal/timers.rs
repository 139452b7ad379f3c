//! Timers are stored by due time. Each command is due once, and repeating timers are due again.

use stead_model::{
    Effect, Item, Lifecycle, RequestId, SequenceNumber, Timer, TimerId, TimestampMs,
};

use crate::messages::{Harness, PARTITION, address, effect, outcome};

/// When the test's entries are appended.
const NOW: u64 = 1 << 40;

fn with_effects(request_id: RequestId, effects: &[(&str, &str)]) -> Item {
    let Item::Outcome(mut outcome) = outcome(request_id, 0) else { panic!("an outcome") };
    let effects = effects.iter();
    outcome.effects = effects
        .map(|(kind, body)| Effect { kind: (*kind).into(), body: body.as_bytes().to_vec() })
        .collect();
    Item::Outcome(outcome)
}

fn set(body: &str) -> Item {
    with_effects(RequestId::Generated(1), &[(Timer::SET, body)])
}

/// The names of the timers that are due at a time, and when the next one is due, relative to `NOW`.
fn due(harness: &Harness, at: u64, count_max: usize) -> (Vec<String>, Option<u64>) {
    let reader = harness.journal.reader(PARTITION);
    let due = reader.due_timers(&Default::default(), TimestampMs(NOW + at), count_max, 100);
    let (timers, next) = due.expect("it is readable");
    (
        timers.iter().map(|timer| timer.id.name.to_string()).collect(),
        next.map(|n| n.due.get() - NOW),
    )
}

fn id(name: &str, index: u64, due: u64) -> TimerId {
    TimerId { name: name.into(), set_by: effect(index, 0), due: TimestampMs(NOW + due) }
}

/// Whether the store considers a timer's command handled.
fn is_handled(harness: &Harness, id: &TimerId) -> bool {
    let reply = harness
        .journal
        .reader(PARTITION)
        .reply(&address(), &RequestId::Timer(Box::new(id.clone())));
    reply.expect("it is readable").is_some()
}

#[test]
fn timers_are_due_in_order_until_they_are_handled() {
    let mut harness = Harness::new();
    harness.apply(vec![set(r#"{"name": "late", "after-ms": 20, "command": "c"}"#)]);
    harness.apply(vec![set(r#"{"name": "soon", "after-ms": 10, "command": "c", "body": 7}"#)]);
    assert_eq!(due(&harness, 9, 9), (vec![], Some(10)));
    assert_eq!(due(&harness, 10, 9), (vec!["soon".into()], Some(20)));
    assert_eq!(due(&harness, 99, 1), (vec!["soon".into()], Some(20)));
    assert_eq!(due(&harness, 99, 9), (vec!["soon".into(), "late".into()], None));
    let soon = id("soon", 2, 10);
    assert!(!is_handled(&harness, &soon));
    harness.apply(vec![outcome(RequestId::Timer(Box::new(soon.clone())), 0)]);
    assert!(is_handled(&harness, &soon));
    assert_eq!(due(&harness, 99, 9), (vec!["late".into()], None));
    harness.apply(vec![Item::CancelledTimer(address(), "late".into())]);
    assert_eq!(due(&harness, 99, 9), (vec![], None));
}

#[test]
fn timer_that_is_set_again_or_cancelled_replaces_the_old_one() {
    let mut harness = Harness::new();
    harness.apply(vec![set(r#"{"name": "a", "after-ms": 5, "command": "c"}"#)]);
    harness.apply(vec![set(r#"{"name": "a", "after-ms": 50, "command": "c"}"#)]);
    assert_eq!(due(&harness, 40, 9), (vec![], Some(50)));
    assert!(is_handled(&harness, &id("a", 1, 5)), "the old one must not be handled");
    let cancel = with_effects(RequestId::Generated(2), &[(Timer::CANCEL, r#"{"name": "a"}"#)]);
    harness.apply(vec![cancel]);
    assert_eq!(due(&harness, 99, 9), (vec![], None));
}

/// This replica doesn't know the zone.
#[test]
fn timer_with_a_zone_is_due_when_the_leader_says() {
    let mut harness = Harness::new();
    let logged = |due: Option<u64>| Item::TimerDue {
        address: address(),
        name: "a".into(),
        due: due.map(|due| TimestampMs(NOW + due)),
    };
    let handled = |due| outcome(RequestId::Timer(Box::new(id("a", 1, due))), 0);
    let zoned = set(r#"{"name": "a", "cron": "CRON_TZ=Mars/Olympus 0 8 * * *", "command": "c"}"#);
    harness.apply(vec![zoned.clone(), logged(Some(7))]);
    assert_eq!(due(&harness, 0, 9), (vec![], Some(7)));
    harness.apply(vec![handled(7), logged(Some(20))]);
    assert_eq!(due(&harness, 19, 9), (vec![], Some(20)));
    harness.apply(vec![handled(20), logged(None)]);
    assert_eq!(due(&harness, 99, 9), (vec![], None));
    let replaced = set(r#"{"name": "a", "after-ms": 5, "command": "c"}"#);
    harness.apply(vec![zoned, replaced, logged(Some(7))]);
    assert_eq!(due(&harness, 0, 9), (vec![], Some(5)));
}

#[test]
fn repeating_timer_is_due_again() {
    let mut harness = Harness::new();
    harness.apply(vec![set(r#"{"name": "a", "after-ms": 0, "every-ms": 10, "command": "c"}"#)]);
    let first = id("a", 1, 0);
    assert_eq!(due(&harness, 0, 9).0, ["a"]);
    harness.apply(vec![outcome(RequestId::Timer(Box::new(first.clone())), 0)]);
    assert_eq!(due(&harness, 9, 9), (vec![], Some(10)));
    assert!(is_handled(&harness, &first) && !is_handled(&harness, &id("a", 1, 10)));
}

#[test]
fn timer_with_a_cron_expression_is_due_again() {
    let mut harness = Harness::new();
    harness.apply(vec![set(r#"{"name": "a", "cron": "* * * * *", "command": "c"}"#)]);
    let next_minute = 60_000 - NOW % 60_000;
    assert_eq!(due(&harness, 0, 9), (vec![], Some(next_minute)));
    harness.apply(vec![outcome(RequestId::Timer(Box::new(id("a", 1, next_minute))), 0)]);
    assert_eq!(due(&harness, 0, 9), (vec![], Some(next_minute + 60_000)));
}

#[test]
fn deleted_entity_has_no_timers() {
    let mut harness = Harness::new();
    harness.apply(vec![set(r#"{"name": "a", "after-ms": 5, "command": "c"}"#)]);
    let Item::Outcome(mut deletion) = outcome(RequestId::Generated(3), 0) else {
        panic!("an outcome")
    };
    deletion.lifecycle = Lifecycle::DeletedKeepingEvents;
    deletion.first_sequence = SequenceNumber(1);
    harness.apply(vec![Item::Outcome(deletion)]);
    assert_eq!(due(&harness, 99, 9), (vec![], None));
}

//! The events behind a dead letter are parked, and requeued in order.

use std::ops::Range;

use stead_model::{Effect, EffectId, EventMessage, Item, Message, RequestId, TraceContext};

use crate::messages::{Harness, PARTITION, address};

/// Events with these numbers as their bodies, for one receiver.
fn events(to: &str, numbers: Range<u64>) -> Item {
    let message = |number| {
        let body = format!(r#"{{"to": "copy/{to}", "command": "add", "body": {number}}}"#);
        let trace = TraceContext::start(&address(), &RequestId::Generated(1));
        EventMessage {
            from: address(),
            trace,
            effect: Effect { kind: Message::KIND.into(), body: body.into() },
        }
    };
    let messages = numbers.map(message).collect();
    Item::SubscribedEvents {
        subscription: "copy/things".into(),
        cursor: Default::default(),
        messages,
    }
}

/// The ids and the bodies of the pending events.
fn pending(harness: &Harness) -> (Vec<EffectId>, Vec<u64>) {
    let effects = harness.journal.reader(PARTITION).effects(EffectId::default(), 9_999, usize::MAX);
    let events = effects.expect("readable").into_iter().map(|stored| {
        let body = Message::parse(&stored.effect.body).expect("a message").body;
        (stored.id, String::from_utf8_lossy(&body).parse::<u64>().expect("a number"))
    });
    events.unzip()
}

fn parked(harness: &Harness) -> Vec<u64> {
    harness.journal.reader(PARTITION).blocked_queues().expect("readable").into_values().collect()
}

fn dead_letter(id: EffectId) -> Item {
    Item::DeadLetter { id, reason: "it traps".into(), response: None }
}

#[test]
fn dead_letter_parks_only_the_events_of_its_queue() {
    let mut harness = Harness::new();
    harness.apply(vec![events("a", 0..3), events("b", 70..71)]);
    let id = pending(&harness).0[0];
    harness.apply(vec![events("a", 3..4), dead_letter(id)]);
    harness.apply(vec![events("a", 4..5), events("b", 71..72)]);
    assert_eq!((pending(&harness).1, parked(&harness)), (vec![70, 71], vec![4]));
    harness.apply(vec![Item::ResolvedDeadLetter { id, is_retried: false }, events("a", 5..6)]);
    harness.apply(vec![events("a", 6..7)]);
    assert_eq!((pending(&harness).1, parked(&harness)), (vec![70, 71, 1, 2, 3, 4, 5, 6], vec![]));
}

#[test]
fn parked_events_keep_their_order_through_more_failures() {
    let mut harness = Harness::new();
    harness.apply(vec![events("a", 0..1_000)]);
    let mut delivered = Vec::new();
    for round in 0..20 {
        let (ids, bodies) = pending(&harness);
        assert!(round == 0 || ids.len() <= 129, "events are requeued in batches");
        // In every second round, an event in the middle fails and is retried.
        let accepted = if round % 2 == 0 { ids.len().min(50) } else { ids.len() };
        delivered.extend_from_slice(&bodies[..accepted]);
        let failed = ids.get(accepted).copied();
        let mut items = vec![events("a", 1_000 + round..1_001 + round)];
        items.extend(failed.map(dead_letter));
        items.push(Item::CompletedEffects(ids[..accepted].to_vec()));
        harness.apply(items);
        if let Some(id) = failed {
            assert_eq!(pending(&harness).0, []);
            harness.apply(vec![Item::ResolvedDeadLetter { id, is_retried: true }]);
        }
    }
    assert_eq!((delivered, parked(&harness)), (Vec::from_iter(0..1_019), vec![]));
}

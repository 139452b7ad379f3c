//! Marked deletions: the feed keeps them, and earlier requests get no responses.

use stead_journal::{FeedFilter, FeedLimits};
use stead_model::{
    Effect, EffectId, FeedPosition, Item, Lifecycle, Message, OutcomeItem, RequestId,
};

use crate::{
    messages::{Harness, PARTITION, address, effect, outcome},
    outcomes::Outcomes,
};

fn purging(outcome: OutcomeItem) -> Item {
    Item::Outcome(OutcomeItem { lifecycle: Lifecycle::DeletedPurgingEvents, ..outcome })
}

fn sending(bodies: &[&str]) -> OutcomeItem {
    let Item::Outcome(outcome) = outcome(RequestId::Generated(1), 0) else { panic!("an outcome") };
    let message = |body: &&str| Effect { kind: Message::KIND.into(), body: body.as_bytes().into() };
    OutcomeItem { effects: bodies.iter().map(message).collect(), ..outcome }
}

#[test]
fn only_effects_up_to_a_marked_deletion_precede_it() {
    let mut harness = Harness::new();
    let is_earlier = |harness: &Harness, id| {
        harness.journal.reader(PARTITION).is_deleted_after(&address(), id).expect("readable")
    };
    harness.apply(vec![purging(sending(&["a"]))]);
    assert!(!is_earlier(&harness, effect(1, 0)), "the deletion has no mark");
    let [before, after] = [(); 2].map(|()| Item::Outcome(sending(&["a"])));
    harness.apply(vec![before, purging(sending(&["a"])), Item::DeletionMark, after]);
    for (id, expected) in [
        (effect(1, 0), true),
        (effect(2, 0), true),
        (effect(2, 1), true),
        (effect(2, 2), false),
        (effect(2, EffectId::FIRST_REQUEUED), true),
        (effect(3, 0), false),
    ] {
        assert_eq!(is_earlier(&harness, id), expected, "{id}");
    }
}

#[test]
fn dead_letters_of_a_deleted_entity_cause_no_response() {
    let request =
        r#"{"to": "b/1", "command": "c", "body": 12345678901234567890123, "respond-with": "d"}"#;
    let response = r#"{"to": "thing/1", "command": "d", "is-response": true}"#;
    let mut harness = Harness::new();
    harness.apply(vec![Item::Outcome(sending(&[request, request, response]))]);
    let letter =
        |number| Item::DeadLetter { id: effect(1, number), reason: "".into(), response: None };
    harness.apply((0..3).map(letter).collect());
    harness.apply(vec![purging(sending(&[])), Item::DeletionMark]);
    let resolve =
        |number| Item::ResolvedDeadLetter { id: effect(1, number), is_retried: number != 1 };
    harness.apply((0..3).map(resolve).collect());
    let pending = harness.journal.reader(PARTITION).effects(EffectId::default(), 9, 1 << 20);
    let [only] = &pending.expect("readable")[..] else {
        panic!("only the retried request is sent")
    };
    let message = Message::parse(&only.effect.body).expect("a message");
    assert_eq!((message.respond_with, message.body), (None, "12345678901234567890123".into()));
}

#[test]
fn mark_stays_in_the_feed_when_its_events_are_long_gone() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    harness.apply(vec![Item::Outcome(outcomes.next("b/1", 0))]);
    harness.apply(vec![purging(outcomes.next("a/1", 2)), Item::DeletionMark]);
    harness.clock_ms += 2 * 24 * 60 * 60 * 1_000;
    for _ in 0..20 {
        harness.apply(vec![Item::Outcome(outcomes.next("b/1", 0))]);
    }
    let read = |after| {
        let reader = harness.journal.reader(PARTITION);
        reader
            .feed(after, &FeedFilter::default(), FeedLimits::new(9, 99))
            .expect("readable")
            .expect("known")
    };
    let [mark] = &read(FeedPosition::default()).events[..] else { panic!("one event") };
    assert_eq!(
        (&*mark.event.name, mark.event.sequence.get(), mark.position.number),
        ("@deleted", 2, 3)
    );
    assert_eq!(read(mark.position).events, []);
}

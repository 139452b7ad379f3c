//! The feed of a partition, the causes of its events, and traces.

use std::collections::{BTreeMap, BTreeSet};

use stead_journal::{CausingCommand, FeedFilter, FeedLimits, FeedPage};
use stead_model::{
    Address, Cause, Effect, EntryId, Event, FeedPosition, Item, Lifecycle, LogIndex, MessageId,
    MessageStream, OutcomeItem, RequestDigest, RequestId, Sender, SequenceNumber, SnapshotItem,
    SpanId, Term, TimestampMs, TraceContext, TraceId, TypeVersion,
};

use crate::messages::{Harness, PARTITION};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

fn address(text: &str) -> Address {
    text.parse().expect("an address")
}

/// Builds outcomes of several entities.
#[derive(Default)]
pub(crate) struct Outcomes {
    last: BTreeMap<String, u64>,
    requests: u128,
}

impl Outcomes {
    /// The outcome of a client's command that records some events.
    pub(crate) fn next(&mut self, entity: &str, events: u64) -> OutcomeItem {
        let last = self.last.entry(entity.to_owned()).or_default();
        let first = *last + 1;
        *last += events;
        self.requests += 1;
        OutcomeItem {
            address: address(entity),
            version: TypeVersion(1),
            request_id: RequestId::Generated(self.requests),
            cause: Cause::client("add"),
            digest: RequestDigest(1),
            reply_expires_at: TimestampMs(0),
            first_sequence: SequenceNumber(first),
            events: (first..first + events)
                .map(|nth| Event { name: format!("{entity} {nth}"), body: vec![7; 10] })
                .collect(),
            reply: Vec::new(),
            lifecycle: Lifecycle::Continues,
            effects: Vec::new(),
        }
    }
}

fn feed(harness: &Harness, after: FeedPosition, types: &[&str], count_max: usize) -> FeedPage {
    let types: BTreeSet<_> = types.iter().map(|name| name.parse().expect("a type")).collect();
    let page = harness.journal.reader(PARTITION).feed(
        after,
        &FeedFilter { types },
        FeedLimits::new(count_max, 1 << 20),
    );
    page.expect("readable").expect("the position exists")
}

fn names(page: &FeedPage) -> Vec<&str> {
    page.events.iter().map(|event| event.event.name.as_str()).collect()
}

#[test]
fn feed_has_all_events_in_the_order_of_the_log() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    harness.apply(
        [("a/1", 2), ("b/1", 0), ("b/1", 1)]
            .map(|(e, n)| Item::Outcome(outcomes.next(e, n)))
            .into(),
    );
    harness.apply(vec![Item::Membership(b"members".to_vec())]);
    harness.apply([("b/1", 2), ("a/1", 1)].map(|(e, n)| Item::Outcome(outcomes.next(e, n))).into());
    let all = ["a/1 1", "a/1 2", "b/1 1", "b/1 2", "b/1 3", "a/1 3"];
    let page = feed(&harness, FeedPosition::default(), &[], 100);
    assert_eq!((names(&page), page.is_last), (all.to_vec(), true));

    // From every position, in pages of every size.
    for count_max in 1..=all.len() {
        for skipped in 0..all.len() {
            let mut read = Vec::new();
            let mut after = match skipped {
                0 => FeedPosition::default(),
                _ => page.events[skipped - 1].position,
            };
            loop {
                let page = feed(&harness, after, &[], count_max);
                read.extend(names(&page).into_iter().map(str::to_owned));
                after = page.position;
                if page.is_last && page.events.len() < count_max {
                    break;
                }
            }
            assert_eq!(read, all[skipped..], "pages of {count_max}");
        }
    }
    let of_type = feed(&harness, FeedPosition::default(), &["a"], 100);
    assert_eq!(names(&of_type), ["a/1 1", "a/1 2", "a/1 3"]);
    let none = feed(&harness, FeedPosition::default(), &["c"], 100);
    assert_eq!((names(&none), none.position, none.is_last), (vec![], page.position, true));
    assert_eq!(names(&feed(&harness, none.position, &[], 100)), [""; 0]);
}

#[test]
fn feed_position_of_another_term_is_lost() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    harness.apply(vec![Item::Outcome(outcomes.next("a/1", 1))]);
    harness.term = Term(3);
    // A recovery begins its term without an outcome.
    harness.apply(vec![Item::Membership(b"members".to_vec())]);
    let read = |term, index| {
        let entry = EntryId { term: Term(term), index: LogIndex(index) };
        let after = FeedPosition { entry, number: 1 };
        harness
            .journal
            .reader(PARTITION)
            .feed(after, &FeedFilter::default(), FeedLimits::new(9, 9))
            .expect("readable")
    };
    for (term, index) in [(3, 1), (1, 2), (1, 3), (2, 9)] {
        assert_eq!(read(term, index), None, "{term}-{index}");
    }
    assert!(read(1, 1).is_some_and(|page| page.events.is_empty()));
    // This replica is behind.
    assert!(read(3, 3).is_some_and(|page| page.events.is_empty()));
}

#[test]
fn event_has_the_cause_of_its_outcome() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    let (first, mut second) = (outcomes.next("a/1", 2), outcomes.next("a/1", 1));
    let context = TraceContext { trace_id: TraceId(5), parent: Some(SpanId(6)), is_sampled: false };
    let sender = Sender::Entity(address("b/1"));
    second.cause = Cause { command: "pay".into(), sender, trace: Some(context) };
    let causes = [&first, &first, &second].map(|outcome| {
        let (request_id, cause) = (outcome.request_id.clone(), outcome.cause.clone());
        Some(CausingCommand { request_id, cause })
    });
    harness.apply(vec![Item::Outcome(first), Item::Outcome(second)]);
    let (from, to) = (SequenceNumber(1), SequenceNumber(3));
    let events = harness.journal.reader(PARTITION).events(&address("a/1"), from, to, 9, 1 << 20);
    let found = events.expect("readable").into_iter().map(|event| event.cause);
    assert_eq!(found.collect::<Vec<_>>(), causes);
}

#[test]
fn trace_has_what_a_request_caused() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    let message = Effect { kind: "message".into(), body: b"{}".to_vec() };
    let mut first = outcomes.next("a/1", 1);
    first.effects = vec![message.clone(), message.clone()];
    let context = first.effect_trace();
    let mut second = outcomes.next("a/2", 1);
    let stream = MessageStream { partition: PARTITION, is_response: false };
    let effect = crate::messages::effect(1, 0);
    second.request_id = RequestId::Message(MessageId { stream, effect });
    second.cause = Cause {
        command: "add".into(),
        sender: Sender::Entity(address("a/1")),
        trace: Some(context),
    };
    let unrelated = outcomes.next("a/3", 1);
    harness.apply(vec![Item::Outcome(first), Item::Outcome(unrelated)]);
    harness.apply(vec![Item::Outcome(second), Item::CompletedEffects(vec![effect])]);
    let reader = harness.journal.reader(PARTITION);
    let traced = reader.traced(&[context.trace_id], 9).expect("readable");
    let summary = traced.iter().map(|outcome| {
        (outcome.address.to_string(), outcome.events.clone(), outcome.pending.len())
    });
    let expected = [("a/1", "a/1 1", 1), ("a/2", "a/2 1", 0)];
    let expected =
        expected.map(|(of, event, pending)| (of.to_owned(), vec![event.to_owned()], pending));
    assert_eq!(summary.collect::<Vec<_>>(), expected);
    // A client's command that caused nothing is in no trace.
    assert_eq!(reader.traced(&[TraceId(3)], 9), Ok(Vec::new()));
}

/// Outcomes whose events are all deleted are deleted, too. Otherwise the store would grow forever.
#[test]
fn outcomes_without_events_are_deleted_after_a_day() {
    let (mut harness, mut outcomes) = (Harness::new(), Outcomes::default());
    let count = |harness: &Harness| {
        let reader = harness.journal.reader(PARTITION);
        reader.outcome_count().expect("readable")
    };
    harness.apply(vec![Item::Outcome(outcomes.next("kept/1", 1))]);
    for _ in 0..100 {
        harness.apply(vec![Item::Outcome(outcomes.next("dropped/1", 1))]);
        harness.apply(vec![Item::Outcome(outcomes.next("silent/1", 0))]);
    }
    harness.apply(vec![Item::Snapshot(SnapshotItem {
        address: address("dropped/1"),
        version: TypeVersion(1),
        sequence: SequenceNumber(100),
        state: Vec::new(),
        drop_events_through: Some(SequenceNumber(100)),
    })]);
    let touch = |harness: &mut Harness| harness.apply(vec![Item::CompletedEffects(Vec::new())]);
    (0..100).for_each(|_| touch(&mut harness));
    assert_eq!(count(&harness), 201, "they are younger than a day");
    harness.clock_ms += DAY_MS;
    (0..100).for_each(|_| touch(&mut harness));
    assert_eq!(count(&harness), 1);
    let feed = feed(&harness, FeedPosition::default(), &[], 100);
    assert_eq!(names(&feed), ["kept/1 1"]);
}

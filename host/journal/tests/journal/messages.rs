//! Effects are stored until they are completed, and replies to messages until the sender's stream is.

use std::{sync::Arc, time::Duration};

use stead_journal::{BackgroundTask, Journal, JournalOptions, StepResult, disk::sim::SimDisk};
use stead_model::{
    Address, Cause, Effect, EffectId, Entry, EntryId, Item, Lifecycle, LogIndex, MessageId,
    MessageStream, OutcomeItem, PartitionCount, PartitionId, RequestDigest, RequestId,
    SequenceNumber, Term, TimestampMs, TypeVersion,
};

use crate::open_without_threads;

pub(crate) const PARTITION: PartitionId = PartitionId(0);
const STREAM: MessageStream = MessageStream { partition: PartitionId(7), is_response: false };

pub(crate) fn address() -> Address {
    "thing/1".parse().expect("an address")
}

pub(crate) fn effect(index: u64, number: u32) -> EffectId {
    EffectId { entry: entry(index), number }
}

fn entry(index: u64) -> EntryId {
    EntryId { term: Term(1), index: LogIndex(index) }
}

fn message(index: u64) -> RequestId {
    RequestId::Message(MessageId { stream: STREAM, effect: effect(index, 0) })
}

pub(crate) fn outcome(request_id: RequestId, effects: usize) -> Item {
    Item::Outcome(OutcomeItem {
        address: address(),
        version: TypeVersion(1),
        cause: Cause::client("add"),
        digest: RequestDigest(1),
        reply: request_id.to_string().into_bytes(),
        request_id,
        reply_expires_at: TimestampMs(0),
        first_sequence: SequenceNumber(1),
        events: vec![],
        lifecycle: Lifecycle::Continues,
        effects: (0..effects)
            .map(|nth| Effect { kind: "message".into(), body: vec![nth as u8] })
            .collect(),
    })
}

pub(crate) struct Harness {
    pub(crate) journal: Journal,
    /// The time of the next entries.
    pub(crate) clock_ms: u64,
    /// Their term.
    pub(crate) term: Term,
    last: u64,
}

impl Harness {
    pub(crate) fn new() -> Self {
        let partitions = PartitionCount::new(1).expect("a count");
        let options = JournalOptions { partitions, apply_delay_ms: 0, ..JournalOptions::default() };
        let journal = open_without_threads(&SimDisk::new(), options).expect("the journal opens");
        // Far behind all expiry times.
        Self { journal, clock_ms: 1 << 40, term: Term(1), last: 0 }
    }

    /// Applies an entry with these items.
    pub(crate) fn apply(&mut self, items: Vec<Item>) {
        let index = self.append(items).index;
        let log = self.journal.log(PARTITION);
        log.commit(index);
        while self.journal.step(BackgroundTask::Apply, Duration::ZERO) == StepResult::Done {}
        assert_eq!(log.applied().index, index);
    }

    /// Appends an entry with these items, and doesn't commit it.
    pub(crate) fn append(&mut self, items: Vec<Item>) -> EntryId {
        self.last += 1;
        let entry = Entry {
            partition: PARTITION,
            term: self.term,
            index: LogIndex(self.last),
            appended_at: TimestampMs(self.clock_ms),
            items,
        };
        let log = self.journal.log(PARTITION);
        log.append(&[Arc::new(entry)], stead_journal::WriteCallback::none()).expect("appended");
        self.journal.step(BackgroundTask::WriteLog, Duration::ZERO);
        log.state().last
    }

    fn effects(&self, after: EffectId, count_max: usize) -> Vec<(EffectId, Vec<u8>)> {
        let effects = self.journal.reader(PARTITION).effects(after, count_max, usize::MAX);
        let effects = effects.expect("it is readable").into_iter();
        effects
            .map(|stored| {
                assert_eq!(stored.from, address());
                (stored.id, stored.effect.body)
            })
            .collect()
    }

    /// The stored reply to a message.
    fn reply(&self, index: u64) -> Option<String> {
        let reply = self.journal.reader(PARTITION).reply(&address(), &message(index));
        let reply = reply.expect("it is readable")?.reply;
        Some(String::from_utf8(reply).expect("text"))
    }
}

#[test]
fn effects_are_stored_until_they_are_completed() {
    let mut harness = Harness::new();
    harness.apply(vec![outcome(message(1), 2), outcome(message(2), 1)]);
    harness.apply(vec![outcome(message(3), 1)]);
    let all = [(effect(1, 0), 0), (effect(1, 1), 1), (effect(1, 2), 0), (effect(2, 0), 0)];
    let all = all.map(|(id, body)| (id, vec![body]));
    assert_eq!(harness.effects(EffectId::default(), 9), all);
    assert_eq!(harness.effects(effect(1, 0), 2), all[1..3]);
    harness.apply(vec![Item::CompletedEffects(vec![effect(1, 1), effect(2, 0)])]);
    assert_eq!(harness.effects(EffectId::default(), 9), [all[0].clone(), all[2].clone()]);
}

#[test]
fn replies_to_messages_are_stored_until_the_stream_is_completed() {
    let mut harness = Harness::new();
    harness.apply(vec![outcome(message(5), 0), outcome(message(8), 0)]);
    // Enough entries to delete all expired replies.
    (0..50).for_each(|_| harness.apply(vec![outcome(RequestId::Generated(9), 0)]));
    assert_eq!(harness.reply(5).as_deref(), Some("message-7-1-5-0"));
    assert_eq!(harness.reply(6), None);
    harness.apply(vec![Item::CompletedStream(STREAM, entry(8))]);
    assert_eq!(harness.reply(5).as_deref(), Some(""), "a late copy must not be handled");
    assert_eq!(harness.reply(8).as_deref(), Some("message-7-1-8-0"));
    assert_eq!(harness.reply(9), None);
    // A former leader of the sender's partition may be behind.
    harness.apply(vec![Item::CompletedStream(STREAM, entry(6))]);
    assert_eq!(harness.reply(7).as_deref(), Some(""));
    let unknown = harness
        .journal
        .reader(PARTITION)
        .reply(&"thing/2".parse().expect("an address"), &message(7));
    assert!(unknown.expect("it is readable").is_some(), "also by an entity that doesn't exist yet");
    // The sender's partition lost its quorum, and uses the index again in a later term.
    let mut later = effect(7, 0);
    later.entry.term = Term(2);
    let later = RequestId::Message(MessageId { stream: STREAM, effect: later });
    let reply = harness.journal.reader(PARTITION).reply(&address(), &later);
    assert_eq!(reply.expect("it is readable"), None);
}

#[test]
fn dead_letter_is_sent_again_under_a_new_id_or_dropped() {
    let mut harness = Harness::new();
    harness.apply(vec![outcome(message(1), 3)]);
    let letter = |number, response| Item::DeadLetter {
        id: effect(1, number),
        reason: "it traps".into(),
        response,
    };
    let response = Effect { kind: "message".into(), body: vec![7] };
    harness.apply(vec![letter(0, None), letter(1, Some(response))]);
    assert_eq!(harness.effects(EffectId::default(), 9), [(effect(1, 2), vec![2])]);
    let letters = |harness: &Harness| {
        let letters =
            harness.journal.reader(PARTITION).dead_letters(None, 9).expect("it is readable");
        letters.into_iter().map(|letter| (letter.message.id, letter.reason)).collect::<Vec<_>>()
    };
    let all = [0, 1].map(|number| (effect(1, number), "it traps".to_owned()));
    assert_eq!(letters(&harness), all);
    let exists = |from: &str| {
        let from = from.parse().expect("an address");
        let exists = harness.journal.reader(PARTITION).has_dead_letter(&from, effect(1, 0));
        exists.expect("it is readable")
    };
    assert!(exists("thing/1") && !exists("thing/2"));
    let resolved =
        |number, is_retried| Item::ResolvedDeadLetter { id: effect(1, number), is_retried };
    harness.apply(vec![resolved(0, false), resolved(1, true), resolved(1, true)]);
    assert_eq!(letters(&harness), []);
    let pending = harness.effects(effect(1, 2), 9);
    assert_eq!(pending.len(), 1, "{pending:?}");
    assert_eq!((pending[0].0.entry, &pending[0].1), (entry(3), &vec![7]), "the response");
}

//! Tests of subscriptions with a store in memory.

use stead_model::{
    Cause, EntryId, Event, Lifecycle, OutcomeItem, RecordedEvent, RequestDigest, RequestId, Sender,
    SequenceNumber, SubscriptionControl, Term, TimestampMs, TraceContext, TypeVersion,
};

use super::*;
use crate::{EngineConfig, FeedEvent, engine::tests::memory_store::MemoryStore};

fn manifest(events: &str) -> Manifest {
    let json = format!(
        r#"{{"type": "customer", "subscriptions":
                {{"orders": {{"type": "order", "key": "customer", "events": {{"{events}": "add"}}}}}}}}"#
    );
    serde_json::from_str(&json).expect("a manifest")
}

fn controls(control: SubscriptionControl) -> SubscriptionControls {
    [("customer/orders".into(), control)].into()
}

fn position(index: u64) -> FeedPosition {
    let entry = EntryId { term: Term(1), index: LogIndex(index) };
    FeedPosition { entry, number: 1 }
}

fn add_order(store: &MemoryStore, index: u64) {
    store.feed.borrow_mut().push(order_event(index));
}

fn order_event(index: u64) -> (FeedPosition, FeedEvent) {
    let from = format!("order/{index}").parse().expect("an address");
    let trace = TraceContext::start(&from, &RequestId::Generated(1));
    let event = Event { name: "placed".into(), body: br#"{"customer": "ann"}"#.to_vec() };
    let (sequence, at) = (SequenceNumber(1), TimestampMs(index));
    let (recorded, version) = (RecordedEvent { from, sequence, at, event }, TypeVersion(0));
    (position(index), FeedEvent { recorded, version, term: Term(1), trace })
}

fn empty_outbox() -> Outbox {
    let mut outbox = Outbox::new(&EngineConfig::default(), Term(1));
    outbox.load(&MemoryStore::default(), LogIndex(0)).expect("readable");
    outbox
}

fn add_effects(outbox: &mut Outbox, batch: u64, items: &[Item]) {
    for effect in crate::processor::effects_of(items) {
        let entry = EntryId { term: Term(1), index: LogIndex(2_000 + batch) };
        let id = stead_model::EffectId { entry, ..effect.id };
        outbox.add(crate::PendingEffect { id, ..effect });
    }
}

/// What the next log entry records: the position and the senders.
fn recorded(subscriptions: &mut Subscriptions) -> Vec<(FeedPosition, Vec<String>)> {
    let items = subscriptions.take_unrecorded(BatchNumber(0)).into_iter().map(|item| match item {
        Item::SubscribedEvents { cursor, messages, .. } => {
            (cursor.position, messages.iter().map(|message| message.from.to_string()).collect())
        }
        other => panic!("{other:?}"),
    });
    let found = items.collect();
    subscriptions.batch_committed(BatchNumber(0), EntryId::default(), &empty_outbox());
    found
}

#[test]
fn each_event_is_recorded_once_with_its_position() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    subscriptions.deploy(&manifest("placed"), &[].into());
    add_order(&store, 1);
    add_order(&store, 2);
    subscriptions.read(&store, LogIndex(2), &outbox).expect("readable");
    assert!(subscriptions.must_record());
    let both = vec!["order/1".to_owned(), "order/2".to_owned()];
    assert_eq!(recorded(&mut subscriptions), [(position(2), both)]);
    // The store doesn't show the position yet, and the type is deployed again.
    subscriptions.undeploy(&"customer".parse().expect("a type"));
    subscriptions.deploy(&manifest("placed"), &[].into());
    add_order(&store, 3);
    subscriptions.read(&store, LogIndex(3), &outbox).expect("readable");
    assert_eq!(recorded(&mut subscriptions), [(position(3), vec!["order/3".to_owned()])]);
    subscriptions.read(&store, LogIndex(4), &outbox).expect("readable");
    assert!(!subscriptions.must_record() && !subscriptions.needs_turn());
}

/// A new leader may read the events of a version before its node has loaded that version.
#[test]
fn event_with_an_unknown_name_waits_for_its_version() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    subscriptions.deploy(&manifest("ordered"), &[].into());
    add_order(&store, 1);
    store.feed.borrow_mut().iter_mut().for_each(|(_, event)| event.version = TypeVersion(2));
    subscriptions.read(&store, LogIndex(1), &outbox).expect("readable");
    assert!(!subscriptions.must_record() && !subscriptions.needs_turn());
    let kind = |(name, summary): (&str, &str)| stead_model::EventKind {
        name: name.into(),
        summary: summary.into(),
        content_type: String::new(),
        schema: None,
    };
    let events = [("placed", ""), ("ordered", "Alias of placed.")].map(kind).into();
    let description = stead_model::Description { events, ..Default::default() };
    let names = EventNames::new(&description, TypeVersion(2));
    subscriptions.event_names.insert("order".parse().expect("a type"), names);
    subscriptions.read(&store, LogIndex(1), &outbox).expect("readable");
    assert_eq!(recorded(&mut subscriptions), [(position(1), vec!["order/1".to_owned()])]);
}

#[test]
fn position_is_recorded_now_and_then_without_matching_events() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    subscriptions.deploy(&manifest("paid"), &[].into());
    for index in 1..=UNRECORDED_ENTRIES_MAX {
        assert!(!subscriptions.must_record());
        add_order(&store, index);
        subscriptions.read(&store, LogIndex(index), &outbox).expect("readable");
    }
    assert_eq!(recorded(&mut subscriptions), [(position(UNRECORDED_ENTRIES_MAX), vec![])]);
}

#[test]
fn subscription_stops_reading_at_its_limit_of_pending_messages() {
    let (store, mut outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    subscriptions.deploy(&manifest("placed"), &[].into());
    for index in 1..=2_000 {
        add_order(&store, index);
    }
    for batch in 1.. {
        subscriptions.read(&store, LogIndex(2_000), &outbox).expect("readable");
        assert!(!subscriptions.needs_turn(), "the messages must be recorded first");
        let items = subscriptions.take_unrecorded(BatchNumber(batch));
        if items.is_empty() {
            break;
        }
        subscriptions.read(&store, LogIndex(2_000), &outbox).expect("readable");
        assert!(!subscriptions.must_record(), "one batch after the other");
        add_effects(&mut outbox, batch, &items);
        subscriptions.batch_committed(BatchNumber(batch), EntryId::default(), &outbox);
        assert_eq!(subscriptions.needs_turn(), outbox.len() < 256);
    }
    assert_eq!(outbox.len(), 256);
    assert!(!subscriptions.needs_turn(), "a turn would read nothing");
    let sender = "order/1".parse().expect("an address");
    assert!(!outbox.quotas.refuses_commands_to(&sender), "the sender's callers aren't affected");
}

#[test]
fn paused_subscription_continues_where_it_was() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    add_order(&store, 1);
    let with_pause = |is_paused| controls(SubscriptionControl { is_paused, ..Default::default() });
    subscriptions.deploy(&manifest("placed"), &with_pause(true));
    subscriptions.read(&store, LogIndex(1), &outbox).expect("readable");
    assert!(!subscriptions.must_record() && !subscriptions.needs_turn());
    subscriptions.deploy(&manifest("placed"), &with_pause(false));
    subscriptions.read(&store, LogIndex(1), &outbox).expect("readable");
    assert_eq!(recorded(&mut subscriptions), [(position(1), vec!["order/1".to_owned()])]);
}

#[test]
fn each_reset_repeats_the_events_once() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    (1..=3).for_each(|index| add_order(&store, index));
    let mut sent_in = |epoch, since| {
        let control =
            SubscriptionControl { is_paused: false, epoch, since: Some(TimestampMs(since)) };
        subscriptions.deploy(&manifest("placed"), &controls(control));
        subscriptions.read(&store, LogIndex(9), &outbox).expect("readable");
        recorded(&mut subscriptions).iter().map(|(_, senders)| senders.len()).sum::<usize>()
    };
    assert_eq!([sent_in(0, 0), sent_in(1, 2), sent_in(1, 2)], [3, 2, 0]);
    add_order(&store, 4);
    assert_eq!([sent_in(0, 0), sent_in(1, 2)], [0, 1], "outdated controls read nothing");
}

#[test]
fn many_stalled_subscriptions_leave_space_for_others() {
    let (store, mut outbox) = (MemoryStore::default(), empty_outbox());
    let (mut subscriptions, mut manifest) = (Subscriptions::default(), manifest("placed"));
    let declared = manifest.subscriptions.remove("orders").expect("declared");
    manifest.subscriptions = (0..100).map(|nth| (format!("s{nth}"), declared.clone())).collect();
    subscriptions.deploy(&manifest, &[].into());
    outbox.quotas.set_subscription_count(subscriptions.count());
    (1..=500).for_each(|index| add_order(&store, index));
    for batch in 1..=30 {
        subscriptions.read(&store, LogIndex(500), &outbox).expect("readable");
        add_effects(&mut outbox, batch, &subscriptions.take_unrecorded(BatchNumber(batch)));
        subscriptions.batch_committed(BatchNumber(batch), EntryId::default(), &outbox);
    }
    assert_eq!(outbox.len(), 8_100);
    assert!(outbox.has_space_for(&"customer/other".into()));
}

#[test]
fn position_is_recorded_when_the_settings_change() {
    let (store, mut subscriptions) = (MemoryStore::default(), Subscriptions::default());
    subscriptions.deploy(&manifest("paid"), &[].into());
    add_order(&store, 1);
    subscriptions.read(&store, LogIndex(1), &empty_outbox()).expect("readable");
    subscriptions.deploy(&manifest("placed"), &[].into());
    assert_eq!(recorded(&mut subscriptions), [(position(1), vec![])]);
}

/// The reader was ready for ever, and so the partition never idle.
#[test]
fn undeployed_subscription_needs_no_turn() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    subscriptions.deploy(&manifest("placed"), &[].into());
    (1..=1_000).for_each(|index| add_order(&store, index));
    subscriptions.read(&store, LogIndex(1_000), &outbox).expect("readable");
    subscriptions.undeploy(&"customer".parse().expect("a type"));
    assert_eq!(recorded(&mut subscriptions).len(), 1);
    assert!(!subscriptions.needs_turn());
}

#[test]
fn log_entry_has_a_limited_size_and_every_subscription_gets_a_turn() {
    let (store, outbox) = (MemoryStore::default(), empty_outbox());
    let mut subscriptions = Subscriptions::default();
    let mut manifest = manifest("placed");
    let declared = manifest.subscriptions.remove("orders").expect("declared");
    manifest.subscriptions = (0..10).map(|nth| (format!("s{nth}"), declared.clone())).collect();
    subscriptions.deploy(&manifest, &[].into());
    add_order(&store, 1);
    let padding = " ".repeat(SUBSCRIBED_BYTES_MAX / 3);
    let body = format!(r#"{{"customer": "ann", "note": "{padding}"}}"#);
    store.feed.borrow_mut()[0].1.recorded.event.body = body.into_bytes();
    let mut sent = std::collections::BTreeSet::new();
    for batch in 1..=4 {
        subscriptions.read(&store, LogIndex(1), &outbox).expect("readable");
        let items = subscriptions.take_unrecorded(BatchNumber(batch));
        assert!(items.len() <= 3, "{} messages", items.len());
        for item in items {
            let Item::SubscribedEvents { subscription, .. } = item else { panic!("{item:?}") };
            assert!(sent.insert(subscription));
        }
        subscriptions.batch_committed(BatchNumber(batch), EntryId::default(), &outbox);
    }
    assert_eq!(sent.len(), 10);
}

/// A leader whose store applies entries only when the test says so. Batch numbers are log indexes.
struct Leader {
    subscriptions: Subscriptions,
    store: MemoryStore,
    applied: u64,
}

/// An outcome with the event that [`add_order`] stores.
fn order(index: u64) -> OutcomeItem {
    OutcomeItem {
        address: format!("order/{index}").parse().expect("an address"),
        version: TypeVersion(1),
        request_id: RequestId::Generated(1),
        cause: Cause { command: "place".into(), sender: Sender::Client, trace: None },
        digest: RequestDigest(0),
        reply_expires_at: TimestampMs(0),
        first_sequence: SequenceNumber(1),
        events: vec![Event { name: "placed".into(), body: br#"{"customer": "ann"}"#.to_vec() }],
        reply: vec![],
        lifecycle: Lifecycle::Continues,
        effects: vec![],
    }
}

impl Leader {
    fn subscribed_to(event: &str) -> Self {
        let mut subscriptions = Subscriptions::default();
        subscriptions.deploy(&manifest(event), &[].into());
        let store = MemoryStore::default();
        store.log_begins.set(Some(LogIndex(0)));
        Self { subscriptions, store, applied: 0 }
    }

    fn append(&mut self, index: u64, outcomes: Vec<OutcomeItem>) {
        let items: Vec<_> = outcomes.into_iter().map(Item::Outcome).collect();
        self.subscriptions.batch_appended(BatchNumber(index), &items);
    }

    fn commit(&mut self, index: u64) {
        if index > self.applied {
            self.store.unapplied_feed.borrow_mut().push(order_event(index));
        }
        self.subscriptions.batch_committed(
            BatchNumber(index),
            position(index).entry,
            &empty_outbox(),
        );
    }

    fn commit_order(&mut self, index: u64) {
        self.append(index, vec![order(index)]);
        self.commit(index);
    }

    fn apply_through(&mut self, index: u64) {
        (self.applied + 1..=index).for_each(|index| add_order(&self.store, index));
        self.store.unapplied_feed.borrow_mut().retain(|(at, _)| *at > position(index));
        self.applied = index;
    }

    /// Runs turns while they are needed. Returns the ids of the orders whose events were sent.
    fn sent(&mut self) -> Vec<u64> {
        let mut sent = Vec::new();
        for _ in 0..1_000 {
            self.subscriptions
                .read(&self.store, LogIndex(self.applied), &empty_outbox())
                .expect("readable");
            let senders =
                recorded(&mut self.subscriptions).into_iter().flat_map(|(_, senders)| senders);
            sent.extend(
                senders.map(|sender| sender["order/".len()..].parse::<u64>().expect("an id")),
            );
            if !self.subscriptions.needs_turn() {
                return sent;
            }
        }
        panic!("the subscription never becomes idle");
    }
}

/// Subscriptions waited for the store, which applies nothing during a checkpoint.
#[test]
fn event_is_sent_once_between_its_commit_and_its_apply() {
    let mut leader = Leader::subscribed_to("placed");
    leader.append(1, vec![order(1)]);
    assert!(leader.sent().is_empty(), "not committed");
    leader.commit(1);
    assert!(leader.subscriptions.needs_turn() && !leader.subscriptions.awaits_store());
    assert_eq!(leader.sent(), [1]);
    (2..=3).for_each(|index| leader.commit_order(index));
    leader.apply_through(2);
    assert_eq!(leader.sent(), [2, 3]);
    // The store can apply an entry before the leader learns of its commit.
    leader.append(4, vec![order(4)]);
    leader.apply_through(4);
    assert_eq!(leader.sent(), [4]);
    leader.commit(4);
    assert!(leader.sent().is_empty());
}

#[test]
fn entry_that_the_log_does_not_show_is_read_from_the_store() {
    let mut leader = Leader::subscribed_to("placed");
    leader.store.log_begins.set(Some(LogIndex(1)));
    leader.append(1, vec![order(1)]);
    leader.commit_order(2);
    assert!(leader.sent().is_empty() && leader.subscriptions.awaits_store());
    leader.apply_through(1);
    assert_eq!(leader.sent(), [1, 2]);
}

#[test]
fn changed_subscription_gets_the_events_that_it_has_not_passed() {
    for is_committed_before in [true, false] {
        let mut leader = Leader::subscribed_to("paid");
        leader.append(1, vec![order(1)]);
        if is_committed_before {
            leader.commit(1);
        }
        leader.subscriptions.deploy(&manifest("placed"), &[].into());
        if !is_committed_before {
            leader.commit(1);
        }
        leader.commit_order(2);
        assert_eq!(leader.sent(), [1, 2]);
    }
}

#[test]
fn batch_in_flight_is_read_if_the_subscription_changes() {
    let mut leader = Leader::subscribed_to("paid");
    assert!(leader.sent().is_empty());
    leader.commit_order(1);
    leader.append(2, vec![order(2)]);
    leader.subscriptions.deploy(&manifest("placed"), &[].into());
    assert!(leader.sent().is_empty(), "the old settings have skipped the first event");
    leader.commit(2);
    assert_eq!(leader.sent(), [2]);
}

#[test]
fn entries_without_subscribed_events_are_never_read() {
    let mut leader = Leader::subscribed_to("paid");
    assert!(leader.sent().is_empty());
    let reads = leader.store.feed_reads.get();
    (1..=3).for_each(|index| leader.commit_order(index));
    assert!(!leader.subscriptions.needs_turn());
    leader.apply_through(3);
    assert_eq!((leader.sent(), leader.store.feed_reads.get()), (vec![], reads));
}

/// A checkpoint lets the log of an idle partition be purged, with the entry of the subscription's position.
#[test]
fn event_after_a_purge_of_the_log_does_not_wait_for_the_store() {
    let mut leader = Leader::subscribed_to("placed");
    leader.apply_through(1);
    assert_eq!(leader.sent(), [1]);
    leader.store.log_begins.set(Some(LogIndex(2)));
    leader.commit_order(2);
    assert_eq!(leader.sent(), [2]);
}

#[test]
fn events_that_have_left_the_log_are_read_from_the_store() {
    let mut leader = Leader::subscribed_to("placed");
    leader.store.log_begins.set(Some(LogIndex(18_000)));
    (1..=20_000).for_each(|index| leader.commit_order(index));
    assert!(leader.sent().is_empty() && leader.subscriptions.awaits_store());
    leader.apply_through(19_000);
    assert!(leader.sent().into_iter().eq(1..=20_000));
}

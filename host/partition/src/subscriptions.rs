//! Reads the partition's feed for subscriptions, webhooks and consumer groups.
//!
//! A type can subscribe to the events of another one, and its webhooks get its own events. Each partition sends the
//! events of its own entities: the leader reads them from the store, and appends one item with the messages that they
//! cause and the subscription's new position in the feed. So each event causes one message, also if the leader fails.
//! From then on, the outbox sends the messages like those of entities.
//!
//! **Back-pressure.** A subscription reads only while few of its messages are pending. So a slow subscriber doesn't fill
//! the outbox, which would block the callers of the partition.

use std::collections::{BTreeMap, btree_map::Entry};

use stead_model::{
    DeployedSubscription, EntityType, EventMessage, FeedPosition, Item, LogIndex, Manifest,
    SubscriptionControls, SubscriptionCursor, SubscriptionId,
};

use crate::{BatchNumber, FeedPage, PlantedBug, StoreFault, StoreReader, outbox::Outbox};

/// The most events that a subscription reads at once.
const READ_EVENTS_MAX: usize = 128;
/// The most bytes of events that a subscription reads at once. The last event may exceed it.
const READ_BYTES_MAX: usize = 256 << 10;
/// The most bytes of messages in one log entry, for all subscriptions. The messages that were read last may exceed it.
pub const SUBSCRIBED_BYTES_MAX: usize = 1 << 20;
/// The most messages in one log entry, for all subscriptions. Those that were read last may exceed it.
const SUBSCRIBED_MESSAGES_MAX: usize = 1_024;
/// The most log entries that a subscription reads without recording its position. The next leader reads them again.
const UNRECORDED_ENTRIES_MAX: u64 = 5_000;

/// The subscriptions of all types to the events of this partition, in one term of its leader.
#[derive(Default)]
pub struct Subscriptions {
    readers: Vec<FeedReader>,
    /// The reader that reads first. It changes when the others leave no space in a log entry.
    first: usize,
    /// The last entry that the store showed.
    applied: LogIndex,
    planted_bug: Option<PlantedBug>,
}

/// Reads the feed for one subscription.
struct FeedReader {
    id: SubscriptionId,
    /// `None` if the type isn't deployed any more, or its present version lacks the subscription. The reader stays,
    /// because the store may not have its latest position yet.
    subscription: Option<DeployedSubscription>,
    /// Where to continue reading. `None` if only the store has it.
    position: Option<FeedPosition>,
    /// The epoch of `position`.
    epoch: u32,
    /// The last cursor that was appended to the log.
    recorded: SubscriptionCursor,
    /// The messages for events before `position` that no appended log entry has.
    messages: Vec<EventMessage>,
    /// The batch with its last messages, until it is committed.
    in_flight: Option<BatchNumber>,
    /// The last entry that the store showed when the feed had no further events.
    caught_up_at: Option<LogIndex>,
    /// Whether the reader needs another turn.
    is_ready: bool,
    /// Whether the settings have changed since the cursor was recorded. The next leader must not apply the new settings
    /// to events that the old settings have skipped.
    is_changed: bool,
}

impl Subscriptions {
    pub fn new(planted_bug: Option<PlantedBug>) -> Self {
        Self { planted_bug, ..Self::default() }
    }

    /// Takes the subscriptions of a deployed type. They replace those of its previous version.
    pub fn deploy(&mut self, manifest: &Manifest, controls: &SubscriptionControls) {
        self.undeploy(&manifest.entity_type);
        for subscription in manifest.deployed_subscriptions(controls) {
            let id = subscription.id.clone();
            let known = self.readers.iter_mut().find(|reader| reader.id == id);
            if let Some(reader) = known {
                reader.is_changed |= reader.position.is_some()
                    && reader.subscription.as_ref() != Some(&subscription);
                reader.subscription = Some(subscription);
                reader.caught_up_at = None;
                continue;
            }
            self.readers.push(FeedReader {
                id,
                subscription: Some(subscription),
                position: None,
                epoch: 0,
                recorded: SubscriptionCursor::default(),
                messages: Vec::new(),
                in_flight: None,
                caught_up_at: None,
                is_ready: false,
                is_changed: false,
            });
        }
    }

    /// Ends the subscriptions of a type. If they are deployed again, they continue where they ended.
    pub fn undeploy(&mut self, entity_type: &EntityType) {
        for reader in &mut self.readers {
            if reader.id.subscriber() == entity_type.as_str() {
                reader.subscription = None;
                reader.is_ready = false;
            }
        }
    }

    /// The number of deployed subscriptions.
    pub fn count(&self) -> usize {
        self.readers.iter().filter(|reader| reader.subscription.is_some()).count()
    }

    /// Whether a log entry has events that subscriptions wait for.
    pub fn has_subscribed_events(&self, items: &[Item]) -> bool {
        if self.readers.is_empty() {
            return false;
        }
        items.iter().any(|item| match item {
            Item::Outcome(outcome) if !outcome.events.is_empty() => {
                let source = &outcome.address.entity_type;
                let mut active = self.readers.iter().filter_map(FeedReader::active_subscription);
                active.any(|subscription| {
                    subscription.source == *source
                        && outcome.events.iter().any(|event| subscription.includes(&event.name))
                })
            }
            _ => false,
        })
    }

    /// Reads events from the store, as far as their messages fit into the outbox and a log entry. `applied` is the last
    /// entry that the store shows.
    pub fn read<S: StoreReader>(
        &mut self,
        store: &S,
        applied: LogIndex,
        outbox: &Outbox,
    ) -> Result<(), StoreFault> {
        self.applied = applied;
        self.readers.iter_mut().for_each(|reader| reader.is_ready = false);
        let mut bytes: usize = self.readers.iter().map(FeedReader::unrecorded_bytes).sum();
        let mut messages: usize = self.readers.iter().map(|reader| reader.messages.len()).sum();
        // Subscriptions that have read everything continue at the same position.
        let mut pages = BTreeMap::new();
        let (count, first) = (self.readers.len(), self.first);
        for index in (0..count).map(|nth| (first + nth) % count) {
            let Some(reader) = self.readers.get_mut(index) else { continue };
            let is_active = reader.active_subscription().is_some();
            if !is_active || !reader.can_read(applied) || !outbox.has_space_for(&reader.id) {
                continue;
            }
            if bytes >= SUBSCRIBED_BYTES_MAX || messages >= SUBSCRIBED_MESSAGES_MAX {
                self.first = index;
                break;
            }
            let is_first_read = reader.position.is_none();
            let position = reader.next_position(store)?;
            let Some(subscription) = reader.active_subscription() else { continue };
            let source = &subscription.source;
            let page: &FeedPage = match pages.entry((position, source.clone())) {
                Entry::Occupied(page) => page.into_mut(),
                Entry::Vacant(page) => {
                    let limits = outbox.quotas.subscription_limits();
                    let (count_max, bytes_max) = (
                        limits.effects_max.min(READ_EVENTS_MAX),
                        limits.bytes_max.min(READ_BYTES_MAX),
                    );
                    page.insert(store.feed(position, source, count_max, bytes_max)?)
                }
            };
            let caused = page.events.iter().filter_map(|event| {
                let effect = subscription.effect(&event.recorded)?;
                let (from, trace) = (event.recorded.from.clone(), event.trace);
                Some(EventMessage { from, trace, effect })
            });
            let is_failover = is_first_read && position != FeedPosition::default();
            let skips =
                is_failover && self.planted_bug == Some(PlantedBug::EventSkippedAfterFailover);
            reader.messages = caused.skip(usize::from(skips)).collect();
            reader.position = Some(page.position);
            reader.caught_up_at = page.is_last.then_some(applied);
            reader.is_ready = !page.is_last && reader.messages.is_empty();
            bytes += reader.unrecorded_bytes();
            messages += reader.messages.len();
        }
        Ok(())
    }

    /// Whether a turn is needed even without new inputs, because more events can be read.
    pub fn needs_turn(&self) -> bool {
        self.readers.iter().any(|reader| reader.is_ready)
    }

    /// Whether a log entry should be written, even without other items.
    pub fn must_record(&self) -> bool {
        self.readers.iter().any(FeedReader::must_record)
    }

    /// Takes what was read, to append it to the log in a batch.
    pub fn take_unrecorded(&mut self, batch: BatchNumber) -> Vec<Item> {
        let mut items = Vec::new();
        for reader in &mut self.readers {
            let (true, Some(mut position)) = (reader.must_record(), reader.position) else {
                continue;
            };
            if self.planted_bug == Some(PlantedBug::SubscriptionPositionOutdated) {
                position = reader.recorded.position;
            }
            let mut messages = std::mem::take(&mut reader.messages);
            if self.planted_bug == Some(PlantedBug::SubscriptionPositionEarly)
                && reader.recorded.position != position
            {
                reader.messages = std::mem::take(&mut messages);
            }
            let cursor = SubscriptionCursor { epoch: reader.epoch, position };
            reader.recorded = cursor;
            reader.is_changed = false;
            reader.in_flight = Some(batch);
            let subscription = reader.id.clone();
            items.push(Item::SubscribedEvents { subscription, cursor, messages });
        }
        items
    }

    /// A batch is committed, and its messages are in the outbox.
    pub fn recorded(&mut self, batch: BatchNumber, outbox: &Outbox) {
        for reader in &mut self.readers {
            reader.in_flight = reader.in_flight.filter(|in_flight| *in_flight > batch);
            // Readers that found no space in the batch can read now, too.
            reader.is_ready = reader.active_subscription().is_some()
                && reader.can_read(self.applied)
                && outbox.has_space_for(&reader.id);
        }
    }
}

impl FeedReader {
    /// The subscription, unless it has ended or is paused.
    fn active_subscription(&self) -> Option<&DeployedSubscription> {
        // A former leader may have known a reset that this node has not loaded yet.
        self.subscription.as_ref().filter(|subscription| {
            !subscription.control.is_paused && subscription.control.epoch >= self.epoch
        })
    }

    /// Where to read next: after the last events, or at the beginning after a reset.
    fn next_position<S: StoreReader>(&mut self, store: &S) -> Result<FeedPosition, StoreFault> {
        if self.position.is_none() {
            self.recorded = store.subscription_cursor(&self.id)?;
            (self.epoch, self.position) = (self.recorded.epoch, Some(self.recorded.position));
            if self.active_subscription().is_none() {
                tracing::warn!(subscription = %self.id, "a subscription waits for the metadata of its last reset; if that was lost, reset it again");
            }
        }
        if let Some(subscription) = &self.subscription
            && subscription.control.epoch > self.epoch
        {
            (self.epoch, self.position) =
                (subscription.control.epoch, Some(FeedPosition::default()));
        }
        Ok(self.position.unwrap_or_default())
    }

    fn can_read(&self, applied: LogIndex) -> bool {
        let is_caught_up = self.caught_up_at.is_some_and(|through| through >= applied);
        !is_caught_up && self.messages.is_empty() && self.in_flight.is_none()
    }

    fn unrecorded_bytes(&self) -> usize {
        self.messages.iter().map(|message| message.effect.body.len()).sum()
    }

    fn must_record(&self) -> bool {
        let read = self.position.unwrap_or_default().entry.index.get();
        let unrecorded = read.saturating_sub(self.recorded.position.entry.index.get());
        !self.messages.is_empty()
            || unrecorded >= UNRECORDED_ENTRIES_MAX
            || self.epoch != self.recorded.epoch
            || self.is_changed && unrecorded > 0
    }
}

#[cfg(test)]
mod tests {
    use stead_model::{
        EntryId, Event, RecordedEvent, RequestId, SequenceNumber, SubscriptionControl, Term,
        TimestampMs, TraceContext,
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
        let from = format!("order/{index}").parse().expect("an address");
        let trace = TraceContext::start(&from, &RequestId::Generated(1));
        let event = Event { name: "placed".into(), body: br#"{"customer": "ann"}"#.to_vec() };
        let (sequence, at) = (SequenceNumber(1), TimestampMs(index));
        let recorded = RecordedEvent { from, sequence, at, event };
        store.feed.borrow_mut().push((position(index), FeedEvent { recorded, trace }));
    }

    fn empty_outbox() -> Outbox {
        let mut outbox = Outbox::new(&EngineConfig::default());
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
        let items =
            subscriptions.take_unrecorded(BatchNumber(1)).into_iter().map(|item| match item {
                Item::SubscribedEvents { cursor, messages, .. } => (
                    cursor.position,
                    messages.iter().map(|message| message.from.to_string()).collect(),
                ),
                other => panic!("{other:?}"),
            });
        let found = items.collect();
        subscriptions.recorded(BatchNumber(1), &empty_outbox());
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
            subscriptions.recorded(BatchNumber(batch), &outbox);
            assert_eq!(subscriptions.needs_turn(), outbox.len() < 256);
        }
        assert_eq!(outbox.len(), 256);
        assert!(!subscriptions.needs_turn(), "a turn would read nothing");
        let sender = "order/1".parse().expect("an address");
        assert!(
            !outbox.quotas.refuses_commands_to(&sender),
            "the sender's callers aren't affected"
        );
    }

    #[test]
    fn paused_subscription_continues_where_it_was() {
        let (store, outbox) = (MemoryStore::default(), empty_outbox());
        let mut subscriptions = Subscriptions::default();
        add_order(&store, 1);
        let with_pause =
            |is_paused| controls(SubscriptionControl { is_paused, ..Default::default() });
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
        manifest.subscriptions =
            (0..100).map(|nth| (format!("s{nth}"), declared.clone())).collect();
        subscriptions.deploy(&manifest, &[].into());
        outbox.quotas.set_subscription_count(subscriptions.count());
        (1..=500).for_each(|index| add_order(&store, index));
        for batch in 1..=30 {
            subscriptions.read(&store, LogIndex(500), &outbox).expect("readable");
            add_effects(&mut outbox, batch, &subscriptions.take_unrecorded(BatchNumber(batch)));
            subscriptions.recorded(BatchNumber(batch), &outbox);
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
            subscriptions.recorded(BatchNumber(batch), &outbox);
        }
        assert_eq!(sent.len(), 10);
    }
}

//! Reads the partition's feed for subscriptions, webhooks and consumer groups.
//!
//! A type can subscribe to the events of another one, and its webhooks get its own events. Each partition sends the
//! events of its own entities: the leader reads them, and appends one item with the messages that they
//! cause and the subscription's new position in the feed. So each event causes one message, also if the leader fails.
//! From then on, the outbox sends the messages like those of entities.
//!
//! A subscription that has caught up gets events as soon as they are committed. It passes the entries without subscribed
//! events, and doesn't read them.
//!
//! **Back-pressure.** A subscription reads only while few of its messages are pending. So a slow subscriber doesn't fill
//! the outbox, which would block the callers of the partition.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque, btree_map::Entry};

use stead_model::{
    DeployedSubscription, EntityType, EntryId, Event, EventMessage, EventNames, FeedPosition, Item,
    KeyError, LogIndex, Manifest, SubscriptionControls, SubscriptionCursor, SubscriptionId,
};

use crate::{
    BatchNumber, FeedEvent, FeedPage, PlantedBug, ProblemKind, StoreFault, StoreReader,
    SubscriptionProblem, outbox::Outbox,
};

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
    /// The store's applied index at the last read.
    applied: LogIndex,
    /// The last entry that this leader has committed.
    committed: LogIndex,
    /// The batches in flight that have no events for the present subscriptions, oldest first.
    unsubscribed: VecDeque<BatchNumber>,
    /// The names of the events of each type that this node has loaded.
    pub event_names: BTreeMap<EntityType, EventNames>,
    /// The problems that the node has not taken yet.
    pub problems: Vec<SubscriptionProblem>,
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
    /// The latest drop of events that precedes the start of this reader, or was reported.
    known_drop: EntryId,
    /// The last cursor that was appended to the log.
    recorded: SubscriptionCursor,
    /// The messages for events before `position` that no appended log entry has.
    messages: Vec<EventMessage>,
    /// The batch with its last messages, until it is committed.
    in_flight: Option<BatchNumber>,
    /// The entry up to which all events are read. `None` if the last read left events unread.
    caught_up_at: Option<LogIndex>,
    /// Whether the feed shows this reader only applied entries.
    is_behind_log: bool,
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
        // The batches in flight may have events for a new, changed or resumed subscription.
        self.unsubscribed.clear();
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
                known_drop: EntryId::default(),
                recorded: SubscriptionCursor::default(),
                messages: Vec::new(),
                in_flight: None,
                caught_up_at: None,
                is_behind_log: false,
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

    /// Notes whether a batch that is appended to the log has subscribed events.
    pub fn batch_appended(&mut self, batch: BatchNumber, items: &[Item]) {
        let is_subscribed = |subscription: &DeployedSubscription| {
            let includes = |name: &str| subscription.includes(name);
            let names = self.event_names.get(&subscription.source);
            Item::outcomes(items)
                .filter(|(outcome, _)| outcome.address.entity_type == subscription.source)
                .flat_map(|(outcome, is_marked)| {
                    let recorded = outcome.events.iter().map(|event| event.name.as_str());
                    recorded.chain(is_marked.then_some(Event::DELETED))
                })
                .any(|name| {
                    includes(name) || names.is_some_and(|names| names.others(name).any(includes))
                })
        };
        if !self.readers.iter().filter_map(FeedReader::active_subscription).any(is_subscribed) {
            self.unsubscribed.push_back(batch);
        }
    }

    /// Whether a subscription needs committed entries that the feed shows only when they are applied.
    pub fn awaits_store(&self) -> bool {
        self.readers.iter().any(|reader| {
            let is_waiting = |through| (self.applied..self.committed).contains(&through);
            reader.is_behind_log
                && reader.caught_up_at.is_some_and(is_waiting)
                && reader.active_subscription().is_some()
        })
    }

    /// Reads events, as far as their messages fit into the outbox and a log entry. `applied` is the last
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
        let no_names = EventNames::default();
        let (count, first) = (self.readers.len(), self.first);
        for index in (0..count).map(|nth| (first + nth) % count) {
            let Some(reader) = self.readers.get_mut(index) else { continue };
            let is_active = reader.active_subscription().is_some();
            if !is_active
                || !reader.can_read(applied, self.committed)
                || !outbox.has_space_for(&reader.id)
            {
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
            let names = self.event_names.get(source).unwrap_or(&no_names);
            if page.events.iter().any(|event| may_be_renamed(subscription, names, event)) {
                // The deployment of the event's version causes the next turn.
                continue;
            }
            // A subscription that starts at the beginning gets what is still stored.
            if page.last_drop > reader.known_drop && position != FeedPosition::default() {
                self.problems.push(gap(subscription));
            }
            let caused = page.events.iter().filter_map(|event| {
                let effect = subscription
                    .effect(&event.recorded, event.term, names)
                    .unwrap_or_else(|error| {
                        self.problems.push(skipped(subscription, event, &error));
                        None
                    })?;
                let (from, trace) = (event.recorded.from.clone(), event.trace);
                Some(EventMessage { from, trace, effect })
            });
            let is_failover = is_first_read && position != FeedPosition::default();
            let skips =
                is_failover && self.planted_bug == Some(PlantedBug::EventSkippedAfterFailover);
            reader.messages = caused.skip(usize::from(skips)).collect();
            reader.position = Some(page.position);
            reader.known_drop = reader.known_drop.max(page.last_drop);
            // From a later position, the next read may reach the log.
            reader.is_behind_log = !page.is_from_log && page.position == position;
            let end = if page.is_from_log { applied.max(self.committed) } else { applied };
            reader.caught_up_at = page.is_last.then_some(end);
            reader.is_ready = reader.can_read(applied, self.committed);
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

    /// Lets the subscriptions read a committed batch. The batch's messages must be in the outbox already.
    pub fn batch_committed(&mut self, batch: BatchNumber, entry: EntryId, outbox: &Outbox) {
        // Batches are committed in order, so no commit of an earlier batch will be reported.
        self.unsubscribed.retain(|unsubscribed| *unsubscribed >= batch);
        let has_events = self.unsubscribed.pop_front_if(|oldest| *oldest == batch).is_none();
        self.committed = self.committed.max(entry.index);
        for reader in &mut self.readers {
            reader.in_flight = reader.in_flight.filter(|in_flight| *in_flight > batch);
            reader.follow(entry, has_events);
            // Readers that found no space in the batch can read now, too.
            reader.is_ready = reader.active_subscription().is_some()
                && reader.can_read(self.applied, self.committed)
                && outbox.has_space_for(&reader.id);
        }
    }
}

/// Whether an event may have a new name of a subscribed event. An earlier leader had a version of the type that this node
/// has not loaded yet.
fn may_be_renamed(
    subscription: &DeployedSubscription,
    names: &EventNames,
    event: &FeedEvent,
) -> bool {
    let name = &event.recorded.event.name;
    !names.knows(name, event.version) && !subscription.includes(name)
}

fn skipped(
    subscription: &DeployedSubscription,
    FeedEvent { recorded, .. }: &FeedEvent,
    error: &KeyError,
) -> SubscriptionProblem {
    SubscriptionProblem {
        subscription: subscription.id.clone(),
        kind: ProblemKind::Skipped,
        error: format!("event {} of {}: {error}", recorded.sequence, recorded.from),
    }
}

fn gap(DeployedSubscription { id, source, .. }: &DeployedSubscription) -> SubscriptionProblem {
    SubscriptionProblem {
        subscription: id.clone(),
        kind: ProblemKind::Skipped,
        error: format!(
            "retention has dropped events of {source} before they were read; raise `events-behind-snapshot` of {source}"
        ),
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

    /// Moves a reader that has caught up to the next committed entry, or past it if it has no subscribed events. So
    /// the reader needs no earlier entry, which may have left the log.
    fn follow(&mut self, entry: EntryId, has_events: bool) {
        let is_next = self.caught_up_at.is_some_and(|through| through.next() == entry.index);
        if !is_next || !self.messages.is_empty() || self.active_subscription().is_none() {
            return;
        }
        assert!(self.position.is_some(), "a reader that has caught up has a position");
        let number = if has_events { 0 } else { u32::MAX };
        self.position = self.position.max(Some(FeedPosition { entry, number }));
        self.is_behind_log = false;
        if !has_events {
            self.caught_up_at = Some(entry.index);
        }
    }

    fn can_read(&self, applied: LogIndex, committed: LogIndex) -> bool {
        let end = if self.is_behind_log { applied } else { applied.max(committed) };
        let is_caught_up = self.caught_up_at.is_some_and(|through| through >= end);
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

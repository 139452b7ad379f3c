//! The transactional outbox: carries out the effects of committed outcomes.
//!
//! Effects are committed with the events of their outcome. The leader of the sender's partition then
//! sends each message as a command to its receiver, until it gets a reply or a rejection. If the
//! sender wants the response, it gets that as a command, too. Afterwards the effect is *completed*:
//! an item in the log says so, and the next leader doesn't repeat it.
//!
//! **Once.** A leader may send a message that another one has sent before. The receiver's partition
//! retains the reply under the [`MessageId`](stead_model::MessageId), so that the command is handled once. Each command says
//! up to which log entry its stream is completed. The receiver deletes the replies before, and ignores
//! commands from before, which can only be late copies.
//!
//! **Destinations.** The outbox knows three things about a request: its [`OrderingKey`], how many requests its receiver
//! gets at the same time, and how long it is repeated. The request's [destination](stead_model::destinations) decides
//! them. A service outside the cluster may get a request several times.
//!
//! **Order.** The requests with one ordering key are handled in order. Other requests don't wait for them.
//! Consecutive messages are [sent together](pipelining) if nobody needs their replies.
//!
//! **Dead letters.** If the receiver keeps failing, the message becomes a dead letter, which waits for
//! an operator. If the receiver has handled the message, and the sender keeps failing to take the
//! response, then the response becomes the dead letter: so a retry never repeats the message. If an event of a
//! subscription becomes a dead letter, the store parks the later events of its queue, and the outbox forgets them.
//!
//! **Back-pressure.** If many messages are pending, commands of callers and subscriptions are refused.
//! Messages of entities are always accepted: otherwise two entities that send to each other could block
//! each other. Effects that don't fit in memory are read from the store later.

mod backlog;
mod commands;
mod completions;
mod pending_request;
mod pipelining;
mod quotas;
mod results;
mod sending;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use stead_model::{
    EffectId, EntryId, LogIndex, OutgoingRequest, PartitionCount, PartitionId, SubscriptionId,
    Term, TimestampMs,
};

pub use self::completions::{CompletedEffect, completion_items};
pub use self::quotas::OutboxLimits;
use self::{
    backlog::Backlog,
    pending_request::{OrderingKey, PendingRequest, SendQueueId, StreamId},
    quotas::Quotas,
    sending::SendQueue,
};
use crate::{
    EngineConfig, PendingEffect, PlantedBug, StoreFault, StoreReader, SubscriptionProblem,
};

/// With so many blocked event queues, a subscription reads no further events: its receiver probably fails for all.
const BLOCKED_QUEUES_MAX: usize = 1_000;

/// The outbox of a partition, in one term of its leader.
pub struct Outbox {
    partition: PartitionId,
    partitions: PartitionCount,
    term: Term,
    limits: OutboxLimits,
    /// How many times more messages are sent to a partition at once than in one room.
    window_factor: usize,
    pub quotas: Quotas,
    /// The failures of subscriptions that the node has not taken yet.
    pub problems: Vec<SubscriptionProblem>,
    planted_bug: Option<PlantedBug>,
    requests: BTreeMap<EffectId, PendingRequest>,
    /// The requests by ordering key, oldest first. Only the first is in `due`; later messages may be sent with it.
    ordered: HashMap<OrderingKey, VecDeque<EffectId>>,
    /// When messages are sent next, without those that are being sent or wait for others.
    due: BTreeSet<(TimestampMs, EffectId)>,
    queues: BTreeMap<SendQueueId, SendQueue>,

    /// The requests whose completion is not committed.
    uncompleted: BTreeMap<StreamId, BTreeSet<EffectId>>,
    /// Completed effects that no appended log entry has.
    unrecorded: Vec<CompletedEffect>,
    /// When the first of them was completed.
    unrecorded_since: TimestampMs,
    backlog: Backlog,
    /// The time of the last call.
    now: TimestampMs,
}

impl Outbox {
    /// Creates the outbox for a new term. The store has the effects of earlier terms.
    pub fn new(config: &EngineConfig, term: Term) -> Self {
        Self {
            partition: config.partition,
            partitions: config.partitions,
            term,
            limits: config.outbox,
            window_factor: config.message_window_factor(),
            quotas: Quotas::new(config.outbox, config.message_window_factor()),
            problems: Vec::new(),
            planted_bug: config.planted_bug.filter(|bug| config.has_bug(*bug)),
            requests: BTreeMap::new(),
            ordered: HashMap::new(),
            due: BTreeSet::new(),
            queues: BTreeMap::new(),

            uncompleted: BTreeMap::new(),
            unrecorded: Vec::new(),
            unrecorded_since: TimestampMs::default(),
            backlog: Backlog::new(),
            now: TimestampMs::default(),
        }
    }

    /// Reads effects from the store if there is space for them. `applied` is the last entry that the
    /// store shows.
    pub fn load<S: StoreReader>(&mut self, store: &S, applied: LogIndex) -> Result<(), StoreFault> {
        let OutboxLimits { effects_max, bytes_max } = self.limits;
        while self.can_load() {
            let effects = self.backlog.read(store, applied, effects_max / 2, bytes_max / 2)?;
            if effects.is_empty() {
                break;
            }
            effects.into_iter().for_each(|effect| self.insert(effect));
        }
        Ok(())
    }

    /// Whether the store has effects for which there is space.
    pub fn can_load(&self) -> bool {
        !self.backlog.is_caught_up() && !self.quotas.is_half_full()
    }

    /// The number of messages that aren't completed.
    pub fn len(&self) -> usize {
        self.requests.len()
    }

    /// Whether calls are needed even without new inputs.
    pub fn needs_ticks(&self) -> bool {
        !self.requests.is_empty() || !self.unrecorded.is_empty() || !self.backlog.is_caught_up()
    }

    /// Whether a subscription may read further events.
    pub fn has_space_for(&self, subscription: &SubscriptionId) -> bool {
        self.backlog.is_caught_up()
            && self.backlog.blocked_queues(subscription) < BLOCKED_QUEUES_MAX
            && self.quotas.has_space_for(subscription)
    }

    /// Adds an effect of a committed outcome.
    pub fn add(&mut self, effect: PendingEffect) {
        if let Some(effect) = self.backlog.add(effect, !self.quotas.is_full()) {
            self.insert(effect);
        }
    }

    /// Effects of this log entry must be read from the store.
    pub fn read_later(&mut self, index: LogIndex) {
        self.backlog.read_later(index);
    }

    fn insert(&mut self, effect: PendingEffect) {
        let PendingEffect { id, from, trace, effect, subscription } = effect;
        let request = match OutgoingRequest::parse(&effect) {
            Ok(Some(request)) => request,
            // Such effects are refused before they are recorded, unless a newer node did.
            result => {
                let error = result.err().map(|error| error.to_string());
                tracing::error!(entity = %from, kind = effect.kind, error, "this node can't carry out an effect");
                return;
            }
        };
        let pending = PendingRequest::new(from, subscription, trace, request, self.partitions);
        self.uncompleted.entry(pending.stream).or_default().insert(id);
        self.quotas.add(&pending.key, pending.bytes);
        let queue = self.ordered.entry(pending.key.clone()).or_default();
        if queue.is_empty() {
            self.due.insert((TimestampMs::default(), id));
        }
        queue.push_back(id);
        assert!(self.requests.insert(id, pending).is_none(), "the backlog returns an effect once");
    }

    /// No leader will send a request of the stream from before this entry again.
    fn completed_before(&self, stream: StreamId) -> EntryId {
        let first = self.uncompleted.get(&stream).and_then(BTreeSet::first);
        first.map(|first| first.entry).unwrap_or_default()
    }

    /// Removes a request, so that it counts towards no limit.
    fn remove(&mut self, id: EffectId) -> Option<PendingRequest> {
        let pending = self.requests.remove(&id)?;
        self.quotas.remove(&pending.key, pending.bytes);
        Some(pending)
    }

    /// Makes the next request with an ordering key due.
    fn start_next(&mut self, key: &OrderingKey, now: TimestampMs) {
        let Some(queue) = self.ordered.get_mut(key) else { return };
        queue.pop_front();
        match queue.front() {
            Some(next) => drop(self.due.insert((now, *next))),
            None => drop(self.ordered.remove(key)),
        }
    }
}

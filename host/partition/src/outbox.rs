//! The transactional outbox: carries out the effects of committed outcomes.
//!
//! Effects are committed with the events of their outcome. The leader of the sender's partition then
//! sends each message as a command to its receiver, until it gets a reply or a rejection. If the
//! sender wants the response, it gets that as a command, too. Afterwards the effect is *completed*:
//! an item in the log says so, and the next leader doesn't repeat it.
//!
//! **Once.** A leader may send a message that another one has sent before. The receiver's partition
//! retains the reply under the [`MessageId`], so that the command is handled once. Each command says
//! up to which log entry its stream is completed. The receiver deletes the replies before, and ignores
//! commands from before, which can only be late copies.
//!
//! **Order.** The messages from one entity to another are handled in order. Other messages don't wait for them.
//! Consecutive messages are [sent together](pipelining) if nobody needs their replies.
//!
//! **HTTP requests** to services outside the cluster are sent in the same way: the requests of an entity
//! to one host in order, until there is a response or the time for retries is over. A service may get a
//! request several times. All have the same idempotency key. Those of webhooks are repeated for longer.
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
mod pipelining;
mod quotas;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use stead_model::{
    Address, Command, Effect, EffectId, EntryId, HttpRequest, LogIndex, Message, MessageId,
    MessageOrder, MessageResult, MessageStream, Origin, OutgoingRequest, PartitionCount,
    PartitionId, Receiver, Rejection, RequestId, SubscriptionId, TimestampMs, TraceContext,
};

pub use self::quotas::OutboxLimits;
use self::{
    backlog::Backlog,
    quotas::{Quotas, SUBSCRIPTION_MAX},
};
use crate::{
    Delivery, EngineConfig, GroupDelivery, HttpDelivery, PendingEffect, PlantedBug, ProblemKind,
    StoreFault, StoreReader, SubscriptionProblem,
    retry_delay::{retry_delay_ms, with_jitter},
};

/// The most commands that are sent to one partition at the same time. A partition that doesn't respond
/// delays no commands to others.
const SENDING_MAX: usize = 64;
/// The same for HTTP requests to one host or webhook.
const SENDING_TO_HOST_MAX: usize = 4;
/// How long the completion of an effect may wait for a log entry that has other items.
const RECORD_DELAY_MS: u64 = 500;
/// After so many failures of the receiver, the message becomes a dead letter. That takes about 13
/// seconds.
const RECEIVER_FAILURES_MAX: u32 = 8;

/// With so many blocked event queues, a subscription reads no further events: its receiver probably fails for all.
const BLOCKED_QUEUES_MAX: usize = 1_000;
/// The most messages of a subscription that are sent to one partition at the same time.
const SENDING_OF_SUBSCRIPTION_MAX: usize = 32;
/// How long a webhook's request is repeated while it fails: three days. The events behind it stay in the journal.
const WEBHOOK_RETRY_MS: u64 = 3 * 24 * 60 * 60 * 1_000;
/// The number of completed effects for which a log entry is written at once.
const UNRECORDED_MAX: usize = 1_024;
/// The size at which a log entry gets no more dead letters and results, in bytes. The last one may exceed it.
const COMPLETION_BYTES_MAX: usize = 1 << 20;

/// Why a request that was sent for an effect has no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendError {
    /// The receiver failed, or doesn't exist. The request is sent again a few times.
    Receiver(String),
    /// Leaders of the receiver's partition crashed, one after the other, while they handled the
    /// request. It may be the cause, so a message becomes a dead letter at once.
    LeadersCrashed(String),
    /// Something else failed. The request is sent again until it has a result.
    Other(String),
}

/// An effect that was completed, or became a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompletedEffect {
    pub id: EffectId,
    pub dead_letter: Option<DeadLetter>,
    /// The result of a deferred command.
    pub deferred: Option<DeferredResult>,
    /// The partition of the receiver. `None` for an HTTP request.
    receiver: Option<PartitionId>,
    /// Whether the store may requeue further parked events when it applies the completion.
    ends_requeued_batch: bool,
}

/// The result of a client's deferred command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeferredResult {
    pub address: Address,
    /// The id under which the command was accepted.
    pub request_id: Box<str>,
    pub result: Vec<u8>,
}

/// Why a message became a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetter {
    /// The last error.
    pub reason: Box<str>,
    /// The response, if the receiver has handled the message.
    pub response: Option<Effect>,
    /// The sender and the receiver.
    pair: (Address, Receiver),
    /// Whether the message is an event of a subscription.
    is_event: bool,
}

/// A message or an HTTP request that isn't completed.
struct PendingRequest {
    from: Address,
    /// Set if an event of the entity causes the message, through a subscription.
    subscription: Option<SubscriptionId>,
    /// The trace context of the request.
    trace: TraceContext,
    request: OutgoingRequest,
    /// The response that returns to the sender, once there is one.
    response: Option<bytes::Bytes>,
    is_sending: bool,
    /// How many later messages are being sent with this one.
    pipelined: usize,
    /// Whether the receiver has rejected the previous message.
    follows_rejection: bool,
    /// When this leader first sent the request.
    first_sent: Option<TimestampMs>,
    /// Failed attempts since the last success.
    failures: u32,
    /// How many of them the receiver caused.
    receiver_failures: u32,
    /// The approximate memory of the request and its response.
    bytes: usize,
}

impl PendingRequest {
    fn is_in_queue_of(&self, other: &Self) -> bool {
        self.from == other.from && self.receiver() == other.receiver()
    }

    /// A failed attempt, if the request sends an event of a subscription.
    fn failure(&self, reason: &str) -> Option<SubscriptionProblem> {
        let subscription = self.subscription.clone()?;
        let error = format!("an event of {}: {reason}", self.from);
        Some(SubscriptionProblem { subscription, kind: ProblemKind::Failed, error })
    }

    fn receiver(&self) -> Receiver {
        receiver_of(&self.request, self.subscription.as_ref())
    }
}

/// Who gets a request. Each subscription is a separate receiver, so its events delay no other requests.
fn receiver_of(request: &OutgoingRequest, subscription: Option<&SubscriptionId>) -> Receiver {
    match (request, subscription) {
        (OutgoingRequest::Http(_), Some(webhook)) => Receiver::Webhook(webhook.clone()),
        (OutgoingRequest::Message(message), Some(id)) => {
            Receiver::Subscriber(id.clone(), message.to.clone())
        }
        _ => request.receiver(),
    }
}

/// Names a queue of requests. Each queue sends a limited number at the same time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum SendQueueId {
    Partition(PartitionId),
    /// Messages of a subscription. They don't delay those of entities.
    Subscription(SubscriptionId, PartitionId),
    Host(Box<str>),
    Webhook(SubscriptionId),
    ConsumerGroup(SubscriptionId),
}

/// The requests to one partition, host or webhook.
#[derive(Default)]
struct SendQueue {
    /// How many are being sent.
    sending: usize,
    /// How many later messages are being sent with them. Counted apart from `sending`, with an equal limit.
    pipelined: usize,
    /// The messages and responses that wait until fewer are being sent.
    waiting: VecDeque<EffectId>,
}

/// The outbox of a partition, in one term of its leader.
pub struct Outbox {
    partition: PartitionId,
    partitions: PartitionCount,
    limits: OutboxLimits,
    pub quotas: Quotas,
    /// The failures of subscriptions that the node has not taken yet.
    pub problems: Vec<SubscriptionProblem>,
    planted_bug: Option<PlantedBug>,
    messages: BTreeMap<EffectId, PendingRequest>,
    /// The messages from one entity to one receiver, oldest first. Only the first is in `due`; later messages may be
    /// sent with it.
    pairs: HashMap<(Address, Receiver), VecDeque<EffectId>>,
    /// When messages are sent next, without those that are being sent or wait for others.
    due: BTreeSet<(TimestampMs, EffectId)>,
    queues: BTreeMap<SendQueueId, SendQueue>,

    /// By the receiver's partition: the messages whose completion is not committed. `None` has the HTTP
    /// requests.
    uncompleted: BTreeMap<Option<PartitionId>, BTreeSet<EffectId>>,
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
    pub fn new(config: &EngineConfig) -> Self {
        Self {
            partition: config.partition,
            partitions: config.partitions,
            limits: config.outbox,
            quotas: Quotas::new(config.outbox),
            problems: Vec::new(),
            planted_bug: config.planted_bug.filter(|bug| config.has_bug(*bug)),
            messages: BTreeMap::new(),
            pairs: HashMap::new(),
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
        self.messages.len()
    }

    /// Whether calls are needed even without new inputs.
    pub fn needs_ticks(&self) -> bool {
        !self.messages.is_empty() || !self.unrecorded.is_empty() || !self.backlog.is_caught_up()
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
        let receiver = receiver_of(&request, subscription.as_ref());
        self.uncompleted.entry(self.partition_of(&receiver)).or_default().insert(id);
        let bytes = request.memory_bytes();
        self.quotas.add(&from, subscription.as_ref(), bytes);
        let queue = self.pairs.entry((from.clone(), receiver)).or_default();
        if queue.is_empty() {
            self.due.insert((TimestampMs::default(), id));
        }
        queue.push_back(id);
        let pending = PendingRequest {
            from,
            subscription,
            trace,
            request,
            response: None,
            is_sending: false,
            pipelined: 0,
            follows_rejection: false,
            first_sent: None,
            failures: 0,
            receiver_failures: 0,
            bytes,
        };
        self.messages.insert(id, pending);
    }

    /// The partition of a receiver, if it is an entity.
    fn partition_of(&self, receiver: &Receiver) -> Option<PartitionId> {
        match receiver {
            Receiver::Entity(address) | Receiver::Subscriber(_, address) => {
                Some(self.partitions.partition_of(address))
            }
            Receiver::Host(_) | Receiver::Webhook(_) | Receiver::ConsumerGroup(_) => None,
        }
    }

    /// What to send now.
    pub fn start_sending(&mut self, now: TimestampMs) -> Vec<Delivery> {
        self.set_now(now);
        let mut deliveries = Vec::new();
        while let Some((at, id)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            let Some(queue_id) = self.queue_id(id) else { continue };
            let sending_max = match queue_id {
                SendQueueId::Partition(_) => SENDING_MAX,
                SendQueueId::Subscription(..) => SENDING_OF_SUBSCRIPTION_MAX,
                SendQueueId::Host(_) | SendQueueId::Webhook(_) => SENDING_TO_HOST_MAX,
                SendQueueId::ConsumerGroup(_) => SUBSCRIPTION_MAX.effects_max,
            };
            let queue = self.queues.entry(queue_id.clone()).or_default();
            if queue.sending >= sending_max {
                queue.waiting.push_back(id);
                continue;
            }
            queue.sending += 1;
            // A pair takes at most half of the free pipeline slots, so that other pairs get some, too.
            let count_max = (sending_max - queue.pipelined) / 2;
            let following = self.pipeline_behind(id, count_max);
            self.queues.entry(queue_id.clone()).or_default().pipelined += following.len();
            deliveries.extend(self.start(id, &following));
            if self.planted_bug == Some(PlantedBug::EffectsCompletedEarly) {
                self.finish_sending(&queue_id, following.len(), now);
                self.complete(id, None, None, now);
            }
        }
        deliveries
    }

    fn set_now(&mut self, now: TimestampMs) {
        if now < self.now {
            // The clock was set back. All delays stay as they are.
            let back_ms = self.now.get() - now.get();
            let moved = |at: TimestampMs| TimestampMs(at.get().saturating_sub(back_ms));
            let due = std::mem::take(&mut self.due);
            self.due.extend(due.into_iter().map(|(at, id)| (moved(at), id)));
            for pending in self.messages.values_mut() {
                pending.first_sent = pending.first_sent.map(moved);
            }
        }
        self.now = now;
    }

    /// The queue of what is sent next for an effect.
    fn queue_id(&self, id: EffectId) -> Option<SendQueueId> {
        let pending = self.messages.get(&id)?;
        Some(match (&pending.response, pending.receiver()) {
            (Some(_), _) => SendQueueId::Partition(self.partition),
            (None, Receiver::Entity(to)) => {
                SendQueueId::Partition(self.partitions.partition_of(&to))
            }
            (None, Receiver::Subscriber(id, to)) => {
                SendQueueId::Subscription(id, self.partitions.partition_of(&to))
            }
            (None, Receiver::Host(host)) => SendQueueId::Host(host),
            (None, Receiver::Webhook(id)) => SendQueueId::Webhook(id),
            (None, Receiver::ConsumerGroup(id)) => SendQueueId::ConsumerGroup(id),
        })
    }

    /// A request of a queue has a result, so another one may be sent.
    fn finish_sending(&mut self, queue_id: &SendQueueId, pipelined: usize, now: TimestampMs) {
        let Some(queue) = self.queues.get_mut(queue_id) else { return };
        queue.sending -= 1;
        queue.pipelined -= pipelined;
        if let Some(next) = queue.waiting.pop_front() {
            self.due.insert((now, next));
        } else if queue.sending == 0 {
            self.queues.remove(queue_id);
        }
    }

    /// Starts a request, and the messages that are pipelined behind it.
    fn start(&mut self, id: EffectId, following: &[EffectId]) -> Option<Delivery> {
        let pending = self.messages.get_mut(&id)?;
        (pending.is_sending, pending.pipelined) = (true, following.len());
        pending.first_sent.get_or_insert(self.now);
        let first = match self.delivery(id)? {
            Delivery::Command(first) if !following.is_empty() => first,
            single => return Some(single),
        };
        let stream = MessageStream { partition: self.partition, is_response: false };
        let predecessors = std::iter::once(&id).chain(following);
        let following = following.iter().zip(predecessors).map_while(|(id, predecessor)| {
            let Delivery::Command(mut command) = self.delivery(*id)? else { return None };
            command.origin.set_predecessor(Some(MessageId { stream, effect: *predecessor }));
            Some(*command)
        });
        Some(Delivery::PipelinedMessages { first, following: following.collect() })
    }

    fn delivery(&self, id: EffectId) -> Option<Delivery> {
        let pending = self.messages.get(&id)?;
        let is_response = pending.response.is_some();
        let stream = MessageStream { partition: self.partition, is_response };
        let message_id = MessageId { stream, effect: id };
        let response = pending.response.as_ref().zip(pending.request.respond_with());
        let (address, name, body) = match (response, &pending.request) {
            (Some((response, name)), _) => (&pending.from, name, response),
            (None, OutgoingRequest::Message(message)) => {
                (&message.to, &message.command, &message.body)
            }
            (None, OutgoingRequest::GroupEvent(event)) => {
                let (from, event) = (pending.from.clone(), event.clone());
                let delivery = GroupDelivery { id: message_id, from, event };
                return Some(Delivery::GroupEvent(Box::new(delivery)));
            }
            (None, OutgoingRequest::Http(request)) => {
                let (from, mut request) = (pending.from.clone(), (**request).clone());
                request.add_trace(&pending.trace);
                let webhook = pending.subscription.clone();
                let delivery = HttpDelivery { id: message_id, from, request, webhook };
                return Some(Delivery::Http(Box::new(delivery)));
            }
        };
        let completed_before = match is_response {
            // Responses return to this partition, whatever the receiver was.
            true => self.uncompleted.values().filter_map(BTreeSet::first).min(),
            false => {
                let receiver = Some(self.partitions.partition_of(address));
                self.uncompleted.get(&receiver).and_then(BTreeSet::first)
            }
        };
        let mut completed_before = completed_before.map(|first| first.entry).unwrap_or_default();
        if self.planted_bug == Some(PlantedBug::MessageRepliesDeletedEarly) {
            completed_before = EntryId { index: id.entry.index.next(), ..id.entry };
        }
        let order = MessageOrder { completed_before, predecessor: None };
        let origin = match &pending.request {
            _ if is_response => Origin::Response(order),
            // An entity can claim this only of messages to itself.
            OutgoingRequest::Message(message)
                if message.is_response && *address == pending.from =>
            {
                Origin::Response(order)
            }
            OutgoingRequest::Message(message) if message.deferred_by(&pending.from).is_some() => {
                Origin::Deferred(order)
            }
            _ if pending.subscription.is_some() => {
                Origin::Subscription(pending.from.clone(), order)
            }
            _ => Origin::Message(pending.from.clone(), order),
        };
        // An entity can't act for a client towards another entity.
        let principal = match (&pending.request, &origin) {
            (OutgoingRequest::Message(message), Origin::Deferred(_)) => message.principal.clone(),
            _ => None,
        };
        let trace = match &pending.request {
            // The receiver's outcome has caused the response.
            OutgoingRequest::Message(message) if is_response => {
                let stream = MessageStream { is_response: false, ..stream };
                let handled = RequestId::Message(MessageId { stream, effect: id });
                pending.trace.child(&message.to, &handled)
            }
            _ => pending.trace,
        };
        Some(Delivery::Command(Box::new(Command {
            address: address.clone(),
            name: name.clone(),
            body: body.clone(),
            request_id: RequestId::Message(message_id),
            origin,
            trace: Some(trace),
            principal,
        })))
    }

    /// Takes the encoded result of a request, or why there is none. If messages were pipelined behind the request, the
    /// result is that of the message at `position`, and all earlier messages are completed.
    pub fn finish(
        &mut self,
        id: MessageId,
        position: usize,
        result: Result<Vec<u8>, SendError>,
        now: TimestampMs,
    ) {
        self.set_now(now);
        let Some(queue_id) = self.queue_id(id.effect) else { return };
        let Some(pending) = self.messages.get_mut(&id.effect) else { return };
        // The result may be that of a command from an earlier term.
        if !pending.is_sending
            || pending.response.is_some() != id.stream.is_response
            || position > pending.pipelined
        {
            return;
        }
        pending.is_sending = false;
        let pipelined = pending.pipelined;
        self.finish_sending(&queue_id, pipelined, now);
        let mut id = id.effect;
        for _ in 0..position {
            let Some((next, _)) = self.queued_behind(id).next() else { return };
            self.complete(std::mem::replace(&mut id, next), None, None, now);
            // `complete` has made `next` due, but `next` was part of this delivery.
            self.due.remove(&(now, next));
        }
        let malformed = || SendError::Receiver("the result is malformed".into());
        let decode = |reply: Vec<u8>| Message::decode_result(&reply).ok_or_else(malformed);
        match result.and_then(decode) {
            Ok(result) => {
                if result.is_err() {
                    self.mark_next_after_rejection(id);
                }
                self.take_result(id, &result, now);
            }
            Err(error) => self.send_failed(id, error, now),
        }
    }

    /// Sends the response to the sender, if there is one to send. Otherwise the effect is completed.
    fn take_result(&mut self, id: EffectId, result: &MessageResult, now: TimestampMs) {
        let Some(pending) = self.messages.get_mut(&id) else { return };
        if pending.response.is_some() || pending.request.respond_with().is_none() {
            return match (&pending.request, result) {
                // Nobody else would learn of the rejection.
                (request, Err(rejection))
                    if pending.subscription.is_some()
                        || matches!(request, OutgoingRequest::Http(_)) =>
                {
                    let reason = format!("{}: {}", rejection.code, rejection.message);
                    self.give_up(id, reason, now);
                }
                _ => {
                    let deferred = deferred_result(pending, result);
                    self.complete(id, None, deferred, now);
                }
            };
        }
        let response = pending.request.response_body(result);
        pending.bytes += response.len();
        self.quotas.add_response(response.len());
        pending.response = Some(response);
        (pending.failures, pending.receiver_failures) = (0, 0);
        self.due.insert((now, id));
    }

    /// Sends a request again later, or gives it up.
    fn send_failed(&mut self, id: EffectId, error: SendError, now: TimestampMs) {
        let Some(pending) = self.messages.get_mut(&id) else { return };
        pending.failures += 1;
        let mut delay_ms = retry_delay_ms(pending.failures);
        // Other errors are usual while leaders change.
        let is_problem =
            !matches!(error, SendError::Other(_)) || pending.failures >= RECEIVER_FAILURES_MAX;
        let (reason, is_given_up) = match (error, &pending.request) {
            (SendError::Other(reason), _) => {
                // The receiver didn't get the request.
                pending.first_sent = None;
                (reason, false)
            }
            (SendError::Receiver(reason), OutgoingRequest::Http(request))
                if pending.response.is_none() =>
            {
                let since = pending.first_sent.unwrap_or(now).get();
                let jitter_seed = id.entry.index.get() ^ u64::from(id.number);
                let retry_ms = match &pending.subscription {
                    Some(_) => WEBHOOK_RETRY_MS,
                    None => request.retry_ms,
                };
                let left_ms = retry_ms.saturating_sub(now.get().saturating_sub(since));
                delay_ms = with_jitter(delay_ms, jitter_seed).min(left_ms);
                (reason, left_ms == 0)
            }
            (SendError::Receiver(reason), _) => {
                pending.receiver_failures += 1;
                (reason, pending.receiver_failures >= RECEIVER_FAILURES_MAX)
            }
            (SendError::LeadersCrashed(reason), _) => (reason, true),
        };
        let (from, to) = (&pending.from, pending.request.receiver_text());
        tracing::debug!(%from, to, failures = pending.failures, reason, "a request failed");
        if !is_given_up {
            self.problems.extend(pending.failure(&reason).filter(|_| is_problem));
            self.due.insert((now.plus_ms(delay_ms), id));
        } else if pending.response.is_none()
            && let OutgoingRequest::Http(_) = pending.request
        {
            self.take_result(id, &Err(HttpRequest::failure(reason)), now);
        } else {
            self.give_up(id, reason, now);
        }
    }

    /// Makes a request a dead letter, or the response to it.
    fn give_up(&mut self, id: EffectId, reason: String, now: TimestampMs) {
        let Some(pending) = self.messages.get(&id) else { return };
        let (from, to) = (&pending.from, pending.request.receiver_text());
        tracing::warn!(%from, to, reason, "a request has become a dead letter");
        self.problems.extend(pending.failure(&reason));
        let response = pending.response.as_deref();
        let response = response.and_then(|body| pending.request.response_effect(from, body));
        let pair = (from.clone(), pending.receiver());
        let rejection = Rejection {
            status: 500,
            code: "dead-letter".into(),
            message: reason.clone(),
            details: None,
        };
        let deferred = deferred_result(pending, &Err(rejection));
        let dead_letter = DeadLetter {
            reason: reason.into(),
            response,
            pair,
            is_event: pending.subscription.is_some(),
        };
        self.complete(id, Some(dead_letter), deferred, now);
    }

    fn complete(
        &mut self,
        id: EffectId,
        dead_letter: Option<DeadLetter>,
        deferred: Option<DeferredResult>,
        now: TimestampMs,
    ) {
        let Some(pending) = self.remove(id) else { return };
        let pair = (pending.from.clone(), pending.receiver());
        let receiver = self.partition_of(&pair.1);
        // The next leader would send the message again if its dead letter was not committed. So the
        // messages behind it wait for that.
        if dead_letter.is_none() {
            self.start_next(&pair, now);
        }
        // The events of a batch have consecutive numbers.
        let ends_requeued_batch = id.is_requeued() && pending.subscription.is_some() && {
            let next = self.messages.get(&EffectId { number: id.number + 1, ..id });
            next.is_none_or(|next| !next.is_in_queue_of(&pending))
        };
        if dead_letter.is_some() || ends_requeued_batch {
            // The messages behind it wait for the log entry, so it must not be delayed.
            self.unrecorded_since = TimestampMs::default();
        } else if self.unrecorded.is_empty() {
            self.unrecorded_since = now;
        }
        self.unrecorded.push(CompletedEffect {
            id,
            dead_letter,
            deferred,
            receiver,
            ends_requeued_batch,
        });
    }

    /// Removes a message, so that it counts towards no limit.
    fn remove(&mut self, id: EffectId) -> Option<PendingRequest> {
        let pending = self.messages.remove(&id)?;
        self.quotas.remove(&pending.from, pending.subscription.as_ref(), pending.bytes);
        Some(pending)
    }

    /// Forgets the events that the store parks when it applies the entry with this dead letter.
    fn forget_parked(&mut self, letter: &DeadLetter, index: LogIndex) {
        self.backlog.queue_blocked(index);
        let Some(queue) = self.pairs.get_mut(&letter.pair) else { return };
        let is_parked = |id: &EffectId| id.entry.index <= index && self.messages.contains_key(id);
        let (parked, others) = queue.drain(..).partition(is_parked);
        *queue = others;
        let receiver = self.partition_of(&letter.pair.1);
        for id in parked {
            self.remove(id);
            self.uncompleted.entry(receiver).or_default().remove(&id);
        }
    }

    /// Makes the next message from one entity to another due.
    fn start_next(&mut self, pair: &(Address, Receiver), now: TimestampMs) {
        let Some(queue) = self.pairs.get_mut(pair) else { return };
        queue.pop_front();
        match queue.front() {
            Some(next) => drop(self.due.insert((now, *next))),
            None => drop(self.pairs.remove(pair)),
        }
    }

    /// Whether a log entry should be written for the completed effects, even without other items.
    pub fn must_record(&self, now: TimestampMs) -> bool {
        let age_ms = now.get().abs_diff(self.unrecorded_since.get());
        self.unrecorded.len() >= UNRECORDED_MAX
            || !self.unrecorded.is_empty() && age_ms >= RECORD_DELAY_MS
    }

    /// Takes the completed effects, to append them to the log.
    pub fn take_unrecorded(&mut self) -> Vec<CompletedEffect> {
        let mut bytes = 0;
        let fits = |effect: &&CompletedEffect| {
            let letter = effect.dead_letter.as_ref();
            let response = letter.and_then(|letter| letter.response.as_ref());
            let has_room = bytes < COMPLETION_BYTES_MAX;
            bytes += response.map_or(0, |response| response.body.len());
            bytes += effect.deferred.as_ref().map_or(0, |deferred| deferred.result.len());
            has_room
        };
        let count = self.unrecorded.iter().take_while(fits).count();
        self.unrecorded.drain(..count).collect()
    }

    /// Completed effects are committed in this log entry.
    pub fn recorded(&mut self, effects: &[CompletedEffect], index: LogIndex) {
        for effect in effects {
            if let Some(uncompleted) = self.uncompleted.get_mut(&effect.receiver) {
                uncompleted.remove(&effect.id);
            }
            if effect.ends_requeued_batch {
                self.backlog.read_later(index);
            }
            if let Some(letter) = &effect.dead_letter {
                if letter.is_event && self.planted_bug != Some(PlantedBug::ParkedEventsSent) {
                    self.forget_parked(letter, index);
                }
                self.start_next(&letter.pair, self.now);
            }
        }
    }

    /// The log entry with completed effects was not written.
    pub fn not_recorded(&mut self, effects: Vec<CompletedEffect>) {
        self.unrecorded.extend(effects);
    }
}

/// What to record for the client, if the request is its deferred command.
fn deferred_result(pending: &PendingRequest, result: &MessageResult) -> Option<DeferredResult> {
    let OutgoingRequest::Message(message) = &pending.request else { return None };
    let request_id = RequestId::parse(message.deferred_by(&pending.from)?).ok()?.deferred();
    Some(DeferredResult {
        address: pending.from.clone(),
        request_id: request_id.to_string().into(),
        result: Message::encode_result(result),
    })
}

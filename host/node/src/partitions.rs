//! The partitions of this node: submits requests to them and waits for the responses.

use std::{
    collections::BTreeMap,
    ops::{Add, RangeInclusive},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::{
    CallError, CommandReply, DeadLetter, DeferredCommand, EntitySnapshot, EntityStatus,
    EntityTimer, EventPage, FeedPage, FeedQuery, ProblemsBySubscription, SubscriptionStatus,
    TracedCommand,
};
use stead_consensus::Consensus;
use stead_journal::{FeedFilter, JournalError, StoreReader};
use stead_model::{
    Address, Command, DeployedSubscription, EffectId, EntityId, EntityRequest, EntityType,
    EventNames, Message, PartitionCount, PartitionId, Query, RequestId, SubscriptionId,
    TimerFailure, TimestampMs, TraceId,
};
use stead_partition::{Counters, Delivery, EngineConfig, Response, SendResult, ServiceChange};
use tokio::{sync::mpsc, time::Instant};

use crate::{
    alarm::Alarm,
    blocking::run_blocking,
    call_result::CallContext,
    causes,
    clock::Clock,
    entity_reader, entity_timers,
    partition_actor::{ActorGuests, Outlets, PartitionActor},
    partition_events::PartitionEvents,
    scheduler::RunQueue,
    subscription_problems::ProblemCounter,
    subscription_status,
};

/// How long a caller waits for new events before it should read again.
const NEXT_EVENT_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before a reader of a feed waits for another entry, if the last one had no event for it.
const FEED_DELAY: Duration = Duration::from_millis(10);
/// The delay between two reads of a deferred command's result doubles from the first to the second value.
const RESULT_DELAY_MIN: Duration = Duration::from_millis(5);
const RESULT_DELAY_MAX: Duration = Duration::from_millis(320);
/// How long a reader waits for events or a result, at most.
const WAIT_MS_MAX: u64 = 10_000;

/// The partitions of one node, generic over the guests that they run. Cheap to clone.
pub struct Partitions<G: ActorGuests>(Arc<Inner<G>>);

struct Inner<G: ActorGuests> {
    queue: RunQueue<PartitionActor<G>>,
    count: PartitionCount,
    consensus: Consensus,
    clock: Clock,
    alarm: Arc<Alarm>,
    incident_prefix: Arc<str>,
    /// For requests without a deadline of their own.
    timeout: Duration,
    /// Returns what is sent for the entities' effects. Taken by the first caller.
    deliveries: Mutex<Option<mpsc::UnboundedReceiver<Delivery>>>,
    problems: Arc<ProblemCounter>,
    is_stopping: AtomicBool,
}

impl<G: ActorGuests> Clone for Partitions<G> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<G: ActorGuests> Partitions<G> {
    /// Creates all partitions, and connects them to the events of consensus.
    pub fn new(
        count: PartitionCount,
        consensus: Consensus,
        clock: Clock,
        config: &EngineConfig,
        events: &Arc<PartitionEvents<G>>,
    ) -> Self {
        let node = consensus.node_id().short();
        let incident_prefix: Arc<str> = format!("{node}-{:x}", clock.now().get()).into();
        let (sender, deliveries) = mpsc::unbounded_channel();
        let alarm = Arc::<Alarm>::default();
        let problems = Arc::<ProblemCounter>::default();
        let actors = count.all().map(|id| {
            let config = EngineConfig {
                incident_prefix: format!("{incident_prefix}-{id}").into(),
                partition: id,
                partitions: count,
                ..config.clone()
            };
            let outlets = Outlets {
                alarm: Arc::clone(&alarm),
                deliveries: sender.clone(),
                problems: Arc::clone(&problems),
            };
            PartitionActor::new(id, consensus.clone(), clock.clone(), config, events, outlets)
        });
        let queue = RunQueue::new(actors.collect());
        events.connect(&queue);
        for id in count.all() {
            events.notify(id, PartitionActor::refresh_leader_term);
        }
        Self(Arc::new(Inner {
            queue,
            count,
            consensus,
            clock,
            alarm,
            incident_prefix,
            timeout: Duration::from_millis(config.requests.deadline_ms_max),
            deliveries: Mutex::new(Some(deliveries)),
            problems,
            is_stopping: AtomicBool::new(false),
        }))
    }

    /// What to send for the effects of this node's entities. Each delivery needs a call of
    /// [`Self::finish_send`]. Only the first call returns them.
    pub fn take_deliveries(&self) -> Option<mpsc::UnboundedReceiver<Delivery>> {
        self.0.deliveries.lock().take()
    }

    /// Takes the result of a delivery.
    pub fn finish_send(&self, result: SendResult) {
        let partition = match &result.request_id {
            RequestId::Message(id) => id.stream.partition,
            _ => self.0.count.partition_of(&result.address),
        };
        if let Ok((index, partition)) = self.actor(partition) {
            partition.add_send_result(result);
            self.0.queue.schedule(index);
        }
    }

    /// The run queue, for the threads that run the partitions.
    #[must_use]
    pub fn run_queue(&self) -> &RunQueue<PartitionActor<G>> {
        &self.0.queue
    }

    /// Schedules the partitions with instances or queued requests, so that time-outs and passivation
    /// take effect, and those with due timers. To be called a few times a second.
    pub fn tick(&self) {
        let now = self.0.clock.now();
        for (index, partition) in self.0.queue.tasks().enumerate() {
            if partition.needs_ticks() || partition.wake_at() <= now {
                self.0.queue.schedule(index);
            }
        }
    }

    /// Schedules the partitions with due timers. Returns when the next of the others needs a turn.
    pub(crate) fn wake_due(&self) -> TimestampMs {
        let now = self.0.clock.now();
        let mut next = TimestampMs(u64::MAX);
        for (index, partition) in self.0.queue.tasks().enumerate() {
            match partition.wake_at() {
                at if at <= now => self.0.queue.schedule(index),
                at => next = next.min(at),
            }
        }
        next
    }

    pub(crate) fn alarm(&self) -> &Alarm {
        &self.0.alarm
    }

    /// Sends a change of the deployed types to all partitions.
    pub fn change_service(&self, change: &ServiceChange<G::Component>) {
        for (index, partition) in self.0.queue.tasks().enumerate() {
            partition.change_service(change.clone());
            self.0.queue.schedule(index);
        }
    }

    /// Refuses new requests and finishes accepted ones. Returns whether all were finished in
    /// time.
    pub async fn drain(&self, timeout: Duration) -> bool {
        self.refuse_requests();
        self.change_service(&ServiceChange::Drain);
        let deadline = Instant::now() + timeout;
        while !self.0.queue.tasks().all(PartitionActor::is_idle) {
            if Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        true
    }

    /// Refuses new requests from now on.
    pub(crate) fn refuse_requests(&self) {
        self.0.is_stopping.store(true, Ordering::Release);
    }

    /// Whether new requests are refused, because the node is stopping.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.is_stopping.load(Ordering::Acquire)
    }

    /// The sum of all partitions' counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        let counters = self.0.queue.tasks().map(PartitionActor::counters);
        counters.fold(Counters::default(), Add::add)
    }

    /// The partitions whose entities this node recently could not run, and why: it lacks memory, or
    /// the host failed otherwise.
    #[must_use]
    pub fn host_faults(&self) -> BTreeMap<PartitionId, String> {
        let partitions = self.0.count.all().zip(self.0.queue.tasks());
        partitions.filter_map(|(id, partition)| Some((id, partition.host_fault()?))).collect()
    }

    /// Sends a command to its entity, and returns the reply once the outcome is committed.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn command(
        &self,
        command: Command,
        deadline: Instant,
    ) -> Result<CommandReply, CallError> {
        let span = stead_telemetry::CommandSpan::start(&command);
        let result = self
            .call(EntityRequest::Command(command), deadline)
            .await
            .and_then(|(context, response)| context.command_reply(response));
        match (span, &result) {
            (None, _)
            | (_, Ok(CommandReply { replayed: true, .. }) | Err(CallError::Rejected(_))) => {}
            (Some(span), Ok(_)) => span.end_recorded(),
            (Some(span), Err(_)) => span.end_failed(),
        }
        result
    }

    /// Sends a query to its entity.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn query(&self, query: Query, deadline: Instant) -> Result<Vec<u8>, CallError> {
        let (context, response) = self.call(EntityRequest::Query(query), deadline).await?;
        context.query_reply(response)
    }

    /// Stores a snapshot of an entity, and returns it.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn take_snapshot(&self, address: Address) -> Result<EntitySnapshot, CallError> {
        let deadline = Instant::now() + self.0.timeout;
        let request = EntityRequest::TakeSnapshot(address.clone());
        let (context, response) = self.call(request, deadline).await?;
        context.snapshot_stored(response)?;
        let stored = self.snapshot(address).await?;
        stored.ok_or_else(|| CallError::unavailable("the entity was deleted meanwhile"))
    }

    /// Replaces an entity's snapshot by one that is computed from all its events. Returns whether it had a snapshot.
    ///
    /// # Errors
    /// See [`CallError`]. It is a rejection if the events don't give a state.
    pub async fn discard_snapshot(&self, address: Address) -> Result<bool, CallError> {
        if self.snapshot(address.clone()).await?.is_none() {
            return Ok(false);
        }
        let deadline = Instant::now() + self.0.timeout;
        let (context, response) =
            self.call(EntityRequest::DiscardSnapshot(address), deadline).await?;
        context.snapshot_stored(response).map(|()| true)
    }

    /// Returns the timers of an entity whose commands have failed.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn timer_failures(&self, address: Address) -> Result<Vec<TimerFailure>, CallError> {
        let deadline = Instant::now() + self.0.timeout;
        match self.call(EntityRequest::TimerFailures(address), deadline).await? {
            (_, Response::TimerFailures(failures)) => Ok(failures),
            (context, response) => Err(context.error(response)),
        }
    }

    /// The problem that timers keep failing in the partitions that this node leads, if so.
    #[must_use]
    pub fn timer_problem(&self) -> Option<String> {
        let example = self.0.queue.tasks().find_map(PartitionActor::stuck_timer)?;
        let count = self.counters().stuck_timers;
        Some(format!(
            "timers keep failing ({count}); `stead timers` shows and cancels them{}{example}",
            stead_api::PRIVATE_DETAIL
        ))
    }

    /// Returns the timers of an entity, by name.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn timers(&self, address: Address) -> Result<Vec<EntityTimer>, CallError> {
        let partition = self.0.count.partition_of(&address);
        let read = move |store: &StoreReader| entity_timers::timers(store, &address);
        self.read(partition, read).await
    }

    /// Cancels a timer of an entity. Returns whether the entity had a timer with this name.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn cancel_timer(&self, address: Address, name: String) -> Result<bool, CallError> {
        let (of, key) = (address.clone(), name.clone());
        let read = move |store: &StoreReader| Ok(store.timer(&of, &key)?.is_some());
        if !self.read(self.0.count.partition_of(&address), read).await? {
            return Ok(false);
        }
        self.change(EntityRequest::CancelTimer(address, name.into())).await
    }

    /// Calls a partition for an operator's change.
    async fn change(&self, request: EntityRequest) -> Result<bool, CallError> {
        let deadline = Instant::now() + self.0.timeout;
        let (context, response) = self.call(request, deadline).await?;
        context.change_recorded(response).map(|()| true)
    }

    /// Returns the oldest dead letters of some partitions, at most `count_max`.
    ///
    /// # Errors
    /// If a store can't be read.
    pub async fn dead_letters(
        &self,
        partitions: Vec<PartitionId>,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> Result<Vec<DeadLetter>, CallError> {
        let mut letters = Vec::new();
        for partition in partitions {
            let of = of.clone();
            let read = move |store: &StoreReader| {
                entity_reader::dead_letters(store, of.as_ref(), count_max)
            };
            letters.extend(self.read(partition, read).await?);
        }
        letters.sort_unstable_by_key(|letter| letter.since);
        letters.truncate(count_max);
        Ok(letters)
    }

    /// Returns how far subscriptions have read the events of some partitions.
    ///
    /// # Errors
    /// If a store can't be read.
    pub async fn subscriptions(
        &self,
        partitions: Vec<PartitionId>,
        subscriptions: Vec<(DeployedSubscription, EventNames)>,
    ) -> Result<Vec<SubscriptionStatus>, CallError> {
        let mut statuses = Vec::new();
        let subscriptions = Arc::new(subscriptions);
        for partition in partitions {
            let subscriptions = Arc::clone(&subscriptions);
            let read = move |store: &StoreReader| {
                subscription_status::read(store, partition, &subscriptions)
            };
            statuses.extend(self.read(partition, read).await?);
        }
        Ok(statuses)
    }

    /// Returns the problems of subscriptions that this node has counted as a leader.
    #[must_use]
    pub fn subscription_problems(&self) -> ProblemsBySubscription {
        self.0.problems.problems()
    }

    /// Drops a dead letter that an entity sent, or sends it again. Returns whether it exists.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> Result<bool, CallError> {
        let sender = from.clone();
        let read = move |store: &StoreReader| store.has_dead_letter(&sender, id);
        if !self.read(self.0.count.partition_of(&from), read).await? {
            return Ok(false);
        }
        self.change(EntityRequest::ResolveDeadLetter { from, id, is_retried }).await
    }

    /// Returns an entity's status, without activating the entity.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn entity_status(&self, address: Address) -> Result<EntityStatus, CallError> {
        let deadline = Instant::now() + self.0.timeout;
        let request = EntityRequest::Inspect(address.clone());
        let (context, response) = self.call(request, deadline).await?;
        let activation = context.status(response)?;
        let partition = self.0.count.partition_of(&address).get();
        let name = address.to_string();
        let read = move |store: &StoreReader| entity_reader::last_sequences(store, &address);
        let (last_sequence, snapshot_sequence) = self.read(PartitionId(partition), read).await?;
        Ok(EntityStatus {
            address: name,
            partition,
            active: activation.active,
            last_sequence,
            snapshot_sequence,
            queued_requests: activation.queued as u64,
            last_replay_events: activation.last_replay_events,
            last_replay_us: activation.last_replay_us,
            instance_memory_bytes: activation.instance_memory_bytes,
            quarantined: activation.quarantined,
            circuit_open_ms: activation.circuit_open_ms,
            replay_error: activation.activation_error,
            replay_mismatch: activation.replay_mismatch.map(|reason| reason.as_ref().to_owned()),
        })
    }

    /// Returns at most `count_max` committed events of an entity.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> Result<EventPage, CallError> {
        let partition = self.0.count.partition_of(&address);
        let read =
            move |store: &StoreReader| entity_reader::events(store, &address, &range, count_max);
        self.read(partition, read).await
    }

    /// Returns what became of a deferred command. Waits for its result, for some seconds at most. `None` if
    /// no such command was accepted, or its result isn't kept any more.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn deferred_command(
        &self,
        address: Address,
        request_id: &RequestId,
        wait_ms: u64,
    ) -> Result<Option<DeferredCommand>, CallError> {
        let deadline = Instant::now() + Duration::from_millis(wait_ms.min(WAIT_MS_MAX));
        let (consensus, partition) = (&self.0.consensus, self.0.count.partition_of(&address));
        let (mut applied, id) = (consensus.applied(partition), request_id.deferred());
        let mut delay = RESULT_DELAY_MIN;
        loop {
            applied.borrow_and_update();
            let (address, id) = (address.clone(), id.clone());
            let reply = self.read(partition, move |store| store.reply(&address, &id)).await?;
            let Some(reply) = reply else { return Ok(None) };
            let forgotten = reply.rejection.map(Err);
            if let Some(result) = forgotten.or_else(|| Message::decode_result(&reply.reply)) {
                return Ok(Some(DeferredCommand::Finished(result)));
            }
            if Instant::now() >= deadline || self.is_stopping() {
                return Ok(Some(DeferredCommand::Pending));
            }
            consensus.journal().log(partition).apply_next();
            // After the timeout, the reply is read again.
            let _ = tokio::time::timeout_at(deadline, applied.changed()).await;
            // Many clients may wait, and most entries are about other requests.
            tokio::time::sleep_until((Instant::now() + delay).min(deadline)).await;
            delay = (delay * 2).min(RESULT_DELAY_MAX);
        }
    }

    /// Returns events of a partition, as far as this node's replica has them. Waits if there are none.
    /// `None` if the position was lost with a quorum.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn feed(&self, mut query: FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let wait_ms = query.wait_ms.min(WAIT_MS_MAX);
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        self.actor(query.partition)?;
        let mut commit_changes = self.0.consensus.commit_changes(query.partition);
        let mut delay = Duration::ZERO;
        loop {
            commit_changes.mark_unchanged();
            let Some(page) = self.read_feed(&query).await? else { return Ok(None) };
            if !page.events.is_empty() || Instant::now() >= deadline || self.is_stopping() {
                return Ok(Some(page));
            }
            query.after = page.position;
            if page.is_last {
                // Many readers may wait, and most entries may have no event for them.
                tokio::time::sleep_until((Instant::now() + delay).min(deadline)).await;
                delay = FEED_DELAY;
                // After the timeout, the last page is read again and returned.
                let _ = tokio::time::timeout_at(deadline, commit_changes.changed()).await;
            }
        }
    }

    /// Reads committed events: from the log in memory if possible, and otherwise from the store.
    async fn read_feed(&self, query: &FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let FeedQuery { partition, after, .. } = *query;
        let filter = FeedFilter { types: query.types.clone() };
        let limits = entity_reader::feed_limits(query);
        if let Some(page) =
            self.0.consensus.journal().log(partition).cached_feed(after, &filter, limits)
        {
            // Otherwise a reader of many pages would never yield its thread.
            tokio::task::consume_budget().await;
            return Ok(Some(entity_reader::feed_page(page)));
        }
        let read = move |store: &StoreReader| {
            Ok(store.feed(after, &filter, limits)?.map(entity_reader::feed_page))
        };
        self.read(partition, read).await
    }

    /// Returns the commands in some partitions that belong to one of the traces.
    ///
    /// # Errors
    /// If a store can't be read.
    pub async fn traced(
        &self,
        partitions: Vec<PartitionId>,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        let mut commands = Vec::new();
        for partition in partitions {
            let ids = ids.clone();
            let read = move |store: &StoreReader| causes::traced(store, &ids, count_max);
            commands.extend(self.read(partition, read).await?);
        }
        commands.sort_by_key(|command| command.recorded_at);
        commands.truncate(count_max);
        Ok(commands)
    }

    /// Waits until the entity may have new events, for a second at most.
    pub async fn wait_for_events(&self, address: &Address) {
        let Ok((_, partition)) = self.actor(self.0.count.partition_of(address)) else { return };
        let _ = tokio::time::timeout(NEXT_EVENT_TIMEOUT, partition.wait_for_next_entry()).await;
    }

    /// Returns an entity's latest snapshot.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn snapshot(&self, address: Address) -> Result<Option<EntitySnapshot>, CallError> {
        let partition = self.0.count.partition_of(&address);
        let read = move |store: &StoreReader| entity_reader::latest_snapshot(store, &address);
        self.read(partition, read).await
    }

    /// Lists at most `count_max` entities of a type in some partitions, ordered by id.
    ///
    /// # Errors
    /// If a store can't be read.
    pub async fn entities(
        &self,
        partitions: Vec<PartitionId>,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> Result<Vec<EntityId>, CallError> {
        let mut stores = Vec::with_capacity(partitions.len());
        for partition in partitions {
            stores.push(self.up_to_date_store(partition).await?);
        }
        let list =
            move || entity_reader::entities(&stores, &entity_type, after.as_ref(), count_max);
        read_result(run_blocking(list).await)
    }

    async fn call(
        &self,
        request: EntityRequest,
        deadline: Instant,
    ) -> Result<(CallContext, Response), CallError> {
        if self.is_stopping() {
            return Err(CallError::unavailable("the node is stopping"));
        }
        let id = self.0.count.partition_of(request.address());
        let context = CallContext::new(&request, id, &self.0.incident_prefix);
        let (index, partition) = self.actor(id)?;
        let response = partition
            .submit(request, self.0.clock.at(deadline))
            .map_err(|refusal| context.error(refusal))?;
        self.0.queue.schedule(index);
        match tokio::time::timeout_at(deadline, response).await {
            Ok(Ok(Response::ActivationFailed(_))) if self.has_failed_replica(id) => {
                let reason = format!("the replica of partition {id} on this node has failed");
                Err(CallError::unavailable(reason))
            }
            Ok(Ok(response)) => Ok((context, response)),
            // The engine drops a caller without a response only if it panics.
            Ok(Err(_)) => Err(CallError::EngineCrashed),
            Err(_) => Err(context.outcome_unknown("the deadline passed".into())),
        }
    }

    /// The local replica has failed and another one can become the leader.
    fn has_failed_replica(&self, partition: PartitionId) -> bool {
        let consensus = &self.0.consensus;
        !consensus.is_single_node() && consensus.journal().failure(partition).is_some()
    }

    fn actor(&self, partition: PartitionId) -> Result<(usize, &PartitionActor<G>), CallError> {
        let index = usize::from(partition.get());
        let actor = self.0.queue.task(index);
        let unknown = || CallError::unavailable(format!("there is no partition {partition}"));
        Ok((index, actor.ok_or_else(unknown)?))
    }

    async fn up_to_date_store(&self, partition: PartitionId) -> Result<StoreReader, CallError> {
        let (_, actor) = self.actor(partition)?;
        let store = tokio::time::timeout(self.0.timeout, actor.up_to_date_store()).await;
        store.map_err(|_| {
            let reason = format!("the store of partition {partition} is still behind its log");
            CallError::unavailable(reason)
        })
    }

    async fn read<T: Send + 'static>(
        &self,
        partition: PartitionId,
        read: impl FnOnce(&StoreReader) -> Result<T, JournalError> + Send + 'static,
    ) -> Result<T, CallError> {
        let store = self.up_to_date_store(partition).await?;
        read_result(run_blocking(move || read(&store)).await)
    }
}

fn read_result<T>(
    result: Result<Result<T, JournalError>, tokio::task::JoinError>,
) -> Result<T, CallError> {
    match result {
        Ok(Ok(read)) => Ok(read),
        Ok(Err(error)) => Err(CallError::unavailable(error.to_string())),
        Err(error) => Err(CallError::unavailable(format!("reading the store failed: {error}"))),
    }
}

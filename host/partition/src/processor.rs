//! Runs a partition's engine through the terms in which this node leads the partition.
//!
//! An engine serves one term, because it knows more than the store shows: batches in
//! flight, and entities built on them. So the processor starts a new engine whenever this
//! node becomes the leader, and drops the engine when the term ends. It also maps log
//! indexes to batches, and holds responses that need a read index.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use stead_model::{
    Address, Command, Effect, EffectId, EntityRequest, EntityType, EntryId, EventMessage,
    EventNames, FormatLevel, Item, LogIndex, RequestId, Term, Timer, TimestampMs,
};

use crate::{
    Action, AppendError, BatchNumber, ConfirmationId, Counters, Delivery, Deployment, Engine,
    EngineConfig, EngineContext, Guests, Input, Leader, LocalQuery, Operation, PendingEffect,
    PlantedBug, RequestEnvelope, Response, SendResult, ServiceChange, StoreReader,
    SubscriptionProblem, local_queries,
    outbox::{CompletedEffect, Outbox, completion_items},
    read_index::UnconfirmedResponses,
    subscriptions::Subscriptions,
    timer_queue::TimerQueue,
};

/// What happened to a partition since its last turn.
pub struct Inputs<G: Guests, C> {
    /// Changes to what the partition serves, in order.
    pub changes: Vec<ServiceChange<G::Component>>,
    /// Results of append actions, in the order of the batches.
    pub append_results: Vec<AppendResult>,
    /// The last log entry that is applied to the store.
    pub applied: LogIndex,
    /// The term in which this node leads the partition; `None` if it doesn't.
    pub leader_term: Option<Term>,
    /// The results of leadership confirmations: whether this node still leads.
    pub confirmations: Vec<(ConfirmationId, bool)>,
    /// Requests that arrived.
    pub requests: Vec<RequestEnvelope<C, Request<G, C>>>,
    /// The results of what was sent for effects.
    pub send_results: Vec<SendResult>,
}

/// A request to a partition. Only the leader serves those that are not local.
pub enum Request<G: Guests, C> {
    /// A request that waits in the entity's mailbox.
    Entity(EntityRequest),
    /// The first command of a [run](Input::Run), and the later ones with their callers.
    Run(Command, VecDeque<(Command, C)>),
    /// An operator's request, which needs no code of the entity.
    Operation(Operation<G, C>),
    /// A query that any replica answers.
    Local(LocalQuery),
}

/// The result of an append action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendResult {
    /// The term of the action.
    pub term: Term,
    /// The batch.
    pub batch: BatchNumber,
    /// The index of the batch's committed log entry.
    pub result: Result<LogIndex, AppendError>,
}

/// What a processor may use during a turn.
pub struct Context<'a, G, S> {
    /// Returns the current time.
    pub clock: &'a dyn Fn() -> TimestampMs,
    /// Runs entities.
    pub guests: &'a mut G,
    /// The partition's store.
    pub store: &'a S,
    /// This node is the partition's only voter, so no other node can lead.
    pub is_sole_voter: bool,
    /// Why the disk has no space for new entries; `None` if it has.
    pub disk_shortage: &'a dyn Fn() -> Option<String>,
    /// Why this node can't serve the partition, for callers.
    pub unavailable_reason: &'a dyn Fn() -> String,
}

/// Processes the requests of one partition on one node.
pub struct PartitionProcessor<G: Guests, C> {
    config: EngineConfig,
    deployments: BTreeMap<EntityType, Deployment<G::Component>>,
    /// The names of the events of the deployed and the undeployed types.
    event_names: BTreeMap<EntityType, EventNames>,
    level: FormatLevel,
    is_draining: bool,
    /// Set while this node leads the partition.
    leadership: Option<LeaderTerm<G, C>>,
    /// Answers local reads. Created for the first one.
    read_only: Option<Box<Engine<G, C>>>,
    read_index: UnconfirmedResponses<C>,
    /// The engine's actions, before the processor has looked at them.
    engine_actions: Vec<Action<C>>,
    /// The first batch that was refused because the disk is full.
    refused: Option<(BatchNumber, AppendError)>,
    /// The counters of earlier terms, and the log entries of all terms.
    totals: Counters,
}

/// One term in which this node leads the partition.
struct LeaderTerm<G: Guests, C> {
    term: Term,
    engine: Engine<G, C>,
    outbox: Outbox,
    timers: TimerQueue,
    subscriptions: Subscriptions,
    /// Batches that are appended and not yet committed.
    in_flight: VecDeque<InFlightBatch>,
    /// Batches that are committed and not yet applied, by the index of their entry.
    unapplied: VecDeque<(LogIndex, BatchNumber)>,
}

/// A batch that is appended and not yet committed.
struct InFlightBatch {
    number: BatchNumber,
    /// The effects of its outcomes, without the log entry, which isn't known yet.
    effects: Vec<PendingEffect>,
    /// Whether an operator has resolved dead letters. Only the store has what they send.
    has_resolved_letters: bool,
    /// The earliest due time that it gives to a timer.
    timer_due: Option<TimestampMs>,
    /// The effects of earlier outcomes whose completion it records.
    completed: Vec<CompletedEffect>,
}

impl<G: Guests, C> PartitionProcessor<G, C> {
    /// Creates the processor of a partition that this node doesn't lead yet.
    #[must_use]
    pub fn new(config: EngineConfig) -> Self {
        Self {
            read_index: UnconfirmedResponses::new(config.round_trip),
            config,
            deployments: BTreeMap::new(),
            event_names: BTreeMap::new(),
            level: FormatLevel::FIRST,
            is_draining: false,
            leadership: None,
            read_only: None,
            engine_actions: Vec::new(),
            refused: None,
            totals: Counters::default(),
        }
    }

    /// Takes inputs and runs a turn of the engine. Returns whether another turn is needed
    /// even without new inputs.
    pub fn turn<S: StoreReader>(
        &mut self,
        inputs: Inputs<G, C>,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) -> bool {
        for change in inputs.changes {
            if let Some(engine) = &mut self.read_only {
                engine.step(Input::Change(change.clone()), &mut engine_context(context, actions));
            }
            self.change(change, context);
        }
        self.take_append_results(inputs.append_results, context);
        self.take_applied(inputs.applied, context);
        if self.leadership.as_ref().map(|leadership| leadership.term) != inputs.leader_term {
            self.end_term(context, actions);
            if let Some(term) = inputs.leader_term {
                self.start_term(term, context);
            }
        }
        for (id, is_leader) in inputs.confirmations {
            let reason = if is_leader { String::new() } else { (context.unavailable_reason)() };
            respond(actions, self.read_index.finish_confirmation(id, is_leader, &reason));
        }
        for envelope in inputs.requests {
            self.take_request(envelope, context, actions);
        }
        self.take_send_results(inputs.send_results, inputs.applied, context, actions);
        self.read_subscribed_events(inputs.applied, context);
        let has_local_reads = self.run_read_only_engine(context, actions);
        let more = self.run_engine(context, actions);
        self.send_messages(context, actions);
        actions.extend(
            self.read_index.start_confirmation(context.clock).map(Action::ConfirmLeadership),
        );
        more || has_local_reads || self.can_read_subscribed_events()
    }

    /// Takes results of append actions, responds to the callers that waited for them, and appends the outcomes
    /// that waited for a commit. Runs no guest, unlike [`Self::turn`]. Returns whether a turn is needed.
    pub fn finish_appends<S: StoreReader>(
        &mut self,
        results: Vec<AppendResult>,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) -> bool {
        self.take_append_results(results, context);
        // On a full disk, the append fails and entities are dropped, which can run their code. A turn does that.
        if let Some(leadership) = &mut self.leadership
            && (context.disk_shortage)().is_none()
        {
            let mut context = engine_context(context, &mut self.engine_actions);
            leadership.engine.append_open_batch(&mut context);
        }
        self.forward_actions(context, actions);
        self.send_messages(context, actions);
        actions.extend(
            self.read_index.start_confirmation(context.clock).map(Action::ConfirmLeadership),
        );
        let leadership = self.leadership.as_ref();
        leadership.is_some_and(|leadership| leadership.engine.needs_turn())
            || self.refused.is_some()
            || self.can_read_subscribed_events()
    }

    /// Drops all requests in progress, and their callers with them. For a processor that
    /// panicked and gets no further turn.
    pub fn abort(&mut self) {
        self.leadership = None;
        self.read_only = None;
        self.read_index = UnconfirmedResponses::new(self.config.round_trip);
        self.engine_actions.clear();
    }

    /// Whether no request and no batch is in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.read_index.is_empty()
            && self.read_only.as_ref().is_none_or(|engine| engine.is_idle())
            && self.leadership.as_ref().is_none_or(|leadership| leadership.engine.is_idle())
    }

    /// The partition's counters, over all terms in which this node was the leader, and of local reads.
    #[must_use]
    pub fn counters(&self, guests: &G) -> Counters {
        let local = self.read_only.as_ref().map(|engine| engine.counters(guests));
        self.leader_counters(guests) + local.unwrap_or_default()
    }

    fn leader_counters(&self, guests: &G) -> Counters {
        let leadership = self.leadership.as_ref();
        let current = leadership.map(|leadership| Counters {
            pending_effects: leadership.outbox.len() as u64,
            stuck_timers: leadership.timers.stuck_count() as u64,
            ..leadership.engine.counters(guests)
        });
        self.totals + current.unwrap_or_default()
    }

    /// Names one of the [timers that keep failing](Counters::stuck_timers), with its error.
    #[must_use]
    pub fn stuck_timer(&self) -> Option<Arc<str>> {
        self.leadership.as_ref()?.timers.stuck_example()
    }

    /// Whether the processor needs turns even without new inputs.
    #[must_use]
    pub fn needs_ticks(&self) -> bool {
        self.leadership.as_ref().is_some_and(|leadership| {
            leadership.outbox.needs_ticks()
                || leadership.timers.has_unhandled()
                || leadership.subscriptions.must_record()
        })
    }

    /// When the processor needs a turn even without new inputs, besides ticks.
    #[must_use]
    pub fn next_wake(&self) -> Option<TimestampMs> {
        let LeaderTerm { timers, engine, .. } = self.leadership.as_ref()?;
        let paced = [engine.next_append(), self.read_index.next_start()];
        [timers.next_wake(), engine.next_wake()].into_iter().chain(paced).flatten().min()
    }

    fn take_request<S: StoreReader>(
        &mut self,
        RequestEnvelope { request, deadline, caller }: RequestEnvelope<C, Request<G, C>>,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) {
        match (request, &mut self.leadership) {
            (Request::Local(request), _) => {
                self.take_local_query(
                    RequestEnvelope { request, deadline, caller },
                    context,
                    actions,
                );
            }
            (Request::Entity(_) | Request::Run(..) | Request::Operation(_), None) => {
                let response = Response::Unavailable((context.unavailable_reason)());
                actions.push(Action::Respond { caller, response });
            }
            (Request::Entity(EntityRequest::Command(command)), Some(leadership))
                if leadership.outbox.quotas.refuses(&command) =>
            {
                actions.push(Action::Respond { caller, response: Response::MailboxFull });
            }
            (Request::Entity(request), Some(LeaderTerm { engine, .. })) => {
                let cx = &mut engine_context(context, &mut self.engine_actions);
                engine.step(Input::Request(RequestEnvelope { request, deadline, caller }), cx);
            }
            (Request::Run(first, mut commands), Some(LeaderTerm { engine, outbox, .. })) => {
                commands.push_front((first, caller));
                let refused = commands.iter().position(|(one, _)| outbox.quotas.refuses(one));
                if let Some((_, caller)) = refused.and_then(|at| commands.drain(at..).next()) {
                    actions.push(Action::Respond { caller, response: Response::MailboxFull });
                }
                let cx = &mut engine_context(context, &mut self.engine_actions);
                engine.step(Input::Run { commands, deadline }, cx);
            }
            (Request::Operation(operation), Some(LeaderTerm { engine, timers, .. })) => {
                let cx = &mut engine_context(context, &mut self.engine_actions);
                Leader::run(engine, timers, operation, caller, cx);
            }
        }
    }

    /// The responses need no read index, so they go to `actions` directly.
    fn take_local_query<S: StoreReader>(
        &mut self,
        envelope: RequestEnvelope<C, LocalQuery>,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) {
        let cx = &mut engine_context(context, actions);
        let engine = self.read_only.get_or_insert_with(|| {
            let mut engine = Box::new(Engine::read_only(self.config.clone()));
            let deployments = self.deployments.values().cloned().map(ServiceChange::Deploy);
            for change in deployments.chain(self.is_draining.then_some(ServiceChange::Drain)) {
                engine.step(Input::Change(change), cx);
            }
            engine
        });
        local_queries::admit(engine, envelope, cx);
    }

    /// Returns whether another turn is needed.
    fn run_read_only_engine<S: StoreReader>(
        &mut self,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) -> bool {
        let Some(engine) = &mut self.read_only else { return false };
        let leader = self.leadership.as_mut().map(|leadership| &mut leadership.engine);
        local_queries::share_memory(&self.config, engine, leader, context.guests);
        let cx = &mut engine_context(context, actions);
        let earlier = cx.actions.len();
        let more = engine.turn(cx);
        let mut new = actions.iter().skip(earlier);
        assert!(
            new.all(|action| matches!(action, Action::Respond { .. })),
            "a local read has an effect"
        );
        more
    }

    fn take_send_results<S: StoreReader>(
        &mut self,
        results: Vec<SendResult>,
        applied: LogIndex,
        context: &Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) {
        let Some(leadership) = &mut self.leadership else { return };
        let now = (context.clock)();
        for SendResult { address, request_id, position, result } in results {
            match request_id {
                RequestId::Message(id) => leadership.outbox.finish(id, position, result, now),
                RequestId::Timer(id) => {
                    leadership.timers.finish(&address, &id, result.map(drop), now);
                }
                RequestId::Caller(_) | RequestId::Generated(_) | RequestId::Produced(..) => {}
            }
        }
        let loaded = leadership.outbox.load(context.store, applied);
        match loaded.and_then(|()| leadership.timers.start_due(context.store, applied, now)) {
            Ok(commands) => {
                let commands = commands.into_iter().map(Box::new).map(Delivery::Command);
                actions.extend(commands.map(Action::Send));
            }
            // The store has failed for good, so another node will lead the partition.
            Err(fault) => tracing::debug!(%fault, "the effects of a partition can't be read"),
        }
        if leadership.timers.requests_apply() {
            actions.push(Action::ApplyWithoutDelay);
        }
        if leadership.outbox.must_record(now) && (context.disk_shortage)().is_none() {
            leadership.engine.append_batch();
        }
    }

    /// Takes the problems of subscriptions since the last call.
    pub fn take_problems(&mut self) -> Vec<SubscriptionProblem> {
        let Some(LeaderTerm { subscriptions, outbox, .. }) = &mut self.leadership else {
            return Vec::new();
        };
        subscriptions.problems.drain(..).chain(outbox.problems.drain(..)).collect()
    }

    /// Reads events for subscriptions, and has the engine append the messages that they cause.
    fn read_subscribed_events<S: StoreReader>(
        &mut self,
        applied: LogIndex,
        context: &Context<'_, G, S>,
    ) {
        let Some(LeaderTerm { subscriptions, outbox, engine, .. }) = &mut self.leadership else {
            return;
        };
        if self.is_draining {
            return;
        }
        outbox.quotas.set_subscription_count(subscriptions.count());
        if let Err(fault) = subscriptions.read(context.store, applied, outbox) {
            // The store has failed for good, so another node will lead the partition.
            tracing::debug!(%fault, "the events of a partition can't be read");
        }
        if subscriptions.awaits_store() {
            self.engine_actions.push(Action::ApplyForSubscriptions);
        }
        if subscriptions.must_record() && (context.disk_shortage)().is_none() {
            engine.append_batch();
        }
    }

    fn can_read_subscribed_events(&self) -> bool {
        let leadership = self.leadership.as_ref().filter(|_| !self.is_draining);
        leadership.is_some_and(|leadership| leadership.subscriptions.needs_turn())
    }

    /// Sends the requests of committed outcomes.
    fn send_messages<S>(&mut self, context: &Context<'_, G, S>, actions: &mut Vec<Action<C>>) {
        let Some(leadership) = &mut self.leadership else { return };
        let deliveries = leadership.outbox.start_sending((context.clock)());
        actions.extend(deliveries.into_iter().map(Action::Send));
    }

    fn input<S: StoreReader>(
        &mut self,
        input: Input<G::Component, C>,
        context: &mut Context<'_, G, S>,
    ) {
        if let Some(leadership) = &mut self.leadership {
            leadership.engine.step(input, &mut engine_context(context, &mut self.engine_actions));
        }
    }

    fn run_engine<S: StoreReader>(
        &mut self,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) -> bool {
        let Some(leadership) = &mut self.leadership else { return false };
        let more = leadership.engine.turn(&mut engine_context(context, &mut self.engine_actions));
        self.forward_actions(context, actions);
        while let Some((from, error)) = self.refused.take() {
            self.input(Input::AppendFailed { from, error }, context);
            self.forward_actions(context, actions);
        }
        more
    }

    /// Passes the engine's actions on, except responses that need a read index and batches
    /// for which the disk has no space.
    fn forward_actions<S>(&mut self, context: &Context<'_, G, S>, actions: &mut Vec<Action<C>>) {
        if let Some(leadership) = &mut self.leadership {
            respond(actions, self.read_index.add_early_reads(leadership.engine.take_early_reads()));
        }
        for action in self.engine_actions.drain(..) {
            match action {
                Action::Respond { caller, response }
                    if response.needs_read_index() && !context.is_sole_voter =>
                {
                    self.read_index.hold(caller, response);
                }
                // A batch after a refused one builds on it, and fails with it.
                Action::Append { .. } if self.refused.is_some() => {}
                Action::Append { term, batch, appended_at, mut items } => {
                    if let Some(shortage) = (context.disk_shortage)() {
                        self.refused = Some((batch, AppendError::DiskFull(shortage)));
                    } else if let Some(leadership) = &mut self.leadership {
                        leadership.subscriptions.batch_appended(batch, &items);
                        items.extend(leadership.subscriptions.take_unrecorded(batch));
                        let completed = leadership.outbox.take_unrecorded();
                        let effects = effects_of(&items);
                        let has_resolved_letters = items
                            .iter()
                            .any(|item| matches!(item, Item::ResolvedDeadLetter { .. }));
                        let kept_ms = self.config.requests.caller_key_retention_ms;
                        items.extend(completion_items(&completed, appended_at.plus_ms(kept_ms)));
                        let in_flight = InFlightBatch {
                            number: batch,
                            effects,
                            has_resolved_letters,
                            timer_due: leadership.timers.earliest_due(&items, appended_at),
                            completed,
                        };
                        leadership.in_flight.push_back(in_flight);
                        if self.config.has_bug(PlantedBug::MessagesBeforeCommit) {
                            leadership.send_uncommitted_messages();
                        }
                        self.totals.log_entries += 1;
                        actions.push(Action::Append { term, batch, appended_at, items });
                    }
                }
                Action::Respond { .. }
                | Action::ApplyWithoutDelay
                | Action::ApplyForSubscriptions
                | Action::Send(_)
                | Action::ConfirmLeadership(_) => {
                    actions.push(action);
                }
            }
        }
    }

    /// Ends the term, if there is one: responds to all callers and drops the engine.
    fn end_term<S: StoreReader>(
        &mut self,
        context: &mut Context<'_, G, S>,
        actions: &mut Vec<Action<C>>,
    ) {
        let Some(leadership) = &self.leadership else { return };
        let reason = (context.unavailable_reason)();
        let refused = self.refused.take().map(|(batch, _)| batch);
        let in_flight = leadership.in_flight.front().map(|batch| batch.number);
        let from = in_flight.into_iter().chain(refused).min().unwrap_or(BatchNumber(u64::MAX));
        let error = AppendError::OutcomeUnknown(reason.clone());
        self.input(Input::AppendFailed { from, error }, context);
        self.forward_actions(context, actions);
        respond(actions, self.read_index.abort(&reason));
        self.totals = self.leader_counters(context.guests).after_term();
        self.leadership = None;
    }

    fn start_term<S: StoreReader>(&mut self, term: Term, context: &mut Context<'_, G, S>) {
        self.leadership = Some(LeaderTerm {
            term,
            engine: Engine::new(self.config.clone(), term),
            outbox: Outbox::new(&self.config, term),
            timers: TimerQueue::default(),
            subscriptions: Subscriptions::new(
                self.config.planted_bug.filter(|bug| self.config.has_bug(*bug)),
            ),
            in_flight: VecDeque::new(),
            unapplied: VecDeque::new(),
        });
        if let Some(leadership) = &mut self.leadership {
            leadership.subscriptions.event_names.clone_from(&self.event_names);
        }
        self.input(Input::Change(ServiceChange::Level(self.level)), context);
        let deployments: Vec<_> = self.deployments.values().cloned().collect();
        for deployment in deployments {
            self.subscribe(&deployment);
            self.input(Input::Change(ServiceChange::Deploy(deployment)), context);
        }
        if self.is_draining {
            self.input(Input::Change(ServiceChange::Drain), context);
        }
    }

    fn subscribe(&mut self, deployment: &Deployment<G::Component>) {
        if let Some(leadership) = &mut self.leadership {
            leadership
                .subscriptions
                .deploy(&deployment.manifest, &deployment.subscription_controls);
        }
    }

    fn set_event_names(&mut self, entity_type: &EntityType, names: EventNames) {
        if let Some(leadership) = &mut self.leadership {
            leadership.subscriptions.event_names.insert(entity_type.clone(), names.clone());
        }
        self.event_names.insert(entity_type.clone(), names);
    }

    fn change<S: StoreReader>(
        &mut self,
        change: ServiceChange<G::Component>,
        context: &mut Context<'_, G, S>,
    ) {
        match &change {
            ServiceChange::Deploy(deployment) => {
                self.deployments.insert(deployment.entity_type.clone(), deployment.clone());
                let names = EventNames::new(&deployment.description, deployment.newest_version);
                self.set_event_names(&deployment.entity_type, names);
                self.subscribe(deployment);
            }
            ServiceChange::Undeploy(entity_type) => {
                self.deployments.remove(entity_type);
                self.set_event_names(entity_type, EventNames::of_undeployed_type());
                if let Some(leadership) = &mut self.leadership {
                    leadership.subscriptions.undeploy(entity_type);
                }
            }
            ServiceChange::Level(level) => self.level = *level,
            ServiceChange::Drain => self.is_draining = true,
        }
        self.input(Input::Change(change), context);
    }

    fn take_append_results<S: StoreReader>(
        &mut self,
        results: Vec<AppendResult>,
        context: &mut Context<'_, G, S>,
    ) {
        let mut committed = None;
        for AppendResult { term, batch, result } in results {
            let Some(leadership) = &mut self.leadership else { return };
            // The batch is of another term, or was built on one that failed: the engine has
            // dropped it already.
            if term != leadership.term
                || leadership.in_flight.front().is_none_or(|oldest| oldest.number != batch)
            {
                continue;
            }
            match result {
                Ok(index) => {
                    if let Some(batch) = leadership.in_flight.pop_front() {
                        leadership.batch_committed(index, batch);
                        if leadership.subscriptions.awaits_store() || leadership.outbox.can_load() {
                            self.engine_actions.push(Action::ApplyForSubscriptions);
                        }
                    }
                    committed = Some(batch);
                }
                Err(error) => {
                    for batch in leadership.in_flight.drain(..) {
                        leadership.outbox.not_recorded(batch.completed);
                    }
                    if let Some(through) = committed.take() {
                        self.input(Input::Committed { through }, context);
                    }
                    self.input(Input::AppendFailed { from: batch, error }, context);
                }
            }
        }
        if let Some(through) = committed {
            self.input(Input::Committed { through }, context);
        }
    }

    fn take_applied<S: StoreReader>(&mut self, applied: LogIndex, context: &mut Context<'_, G, S>) {
        let Some(leadership) = &mut self.leadership else { return };
        let mut last = None;
        while leadership.unapplied.front().is_some_and(|(index, _)| *index <= applied) {
            last = leadership.unapplied.pop_front();
        }
        if let Some((_, through)) = last {
            self.input(Input::Applied { through }, context);
        }
    }
}

impl<G: Guests, C> LeaderTerm<G, C> {
    fn batch_committed(&mut self, index: LogIndex, batch: InFlightBatch) {
        self.unapplied.push_back((index, batch.number));
        self.add_effects(index, batch.effects);
        self.outbox.recorded(&batch.completed, index);
        if let Some(due) = batch.timer_due {
            self.timers.committed(index, due);
        }
        if batch.has_resolved_letters {
            self.outbox.read_later(index);
        }
        self.subscriptions.batch_committed(
            batch.number,
            EntryId { term: self.term, index },
            &self.outbox,
        );
    }

    fn add_effects(&mut self, index: LogIndex, effects: Vec<PendingEffect>) {
        for effect in effects {
            if Timer::is_changed_by(&effect.effect) {
                continue;
            }
            let id = EffectId { entry: EntryId { term: self.term, index }, ..effect.id };
            self.outbox.add(PendingEffect { id, ..effect });
        }
    }

    /// Carries out [`PlantedBug::MessagesBeforeCommit`] for the newest batch.
    fn send_uncommitted_messages(&mut self) {
        // The index that the batch will get, unless the log gets other entries before it.
        let Some((committed, _)) = self.unapplied.back() else { return };
        let index = LogIndex(committed.get() + self.in_flight.len() as u64);
        let effects = self.in_flight.back().map(|batch| batch.effects.clone());
        self.add_effects(index, effects.unwrap_or_default());
    }
}

/// The effects of a log entry. The entry isn't known yet.
pub(crate) fn effects_of(items: &[Item]) -> Vec<PendingEffect> {
    let mut effects = Vec::new();
    let mut add = |from: &Address, trace, effect: &Effect, subscription| {
        let number = u32::try_from(effects.len()).unwrap_or(u32::MAX);
        effects.push(PendingEffect {
            id: EffectId { entry: EntryId::default(), number },
            from: from.clone(),
            trace,
            effect: effect.clone(),
            subscription,
        });
    };
    for item in items {
        match item {
            Item::Outcome(outcome) if !outcome.effects.is_empty() => {
                let trace = outcome.effect_trace();
                for effect in &outcome.effects {
                    add(&outcome.address, trace, effect, None);
                }
            }
            Item::SubscribedEvents { subscription, messages, .. } => {
                for EventMessage { from, trace, effect } in messages {
                    add(from, *trace, effect, Some(subscription.clone()));
                }
            }
            _ => {}
        }
    }
    effects
}

fn engine_context<'a, G, S, C>(
    context: &'a mut Context<'_, G, S>,
    actions: &'a mut Vec<Action<C>>,
) -> EngineContext<'a, G, S, C> {
    let clock = context.clock;
    EngineContext { now: clock(), clock, guests: context.guests, store: context.store, actions }
}

fn respond<C>(actions: &mut Vec<Action<C>>, responses: Vec<(C, Response)>) {
    let responses = responses.into_iter();
    actions.extend(responses.map(|(caller, response)| Action::Respond { caller, response }));
}

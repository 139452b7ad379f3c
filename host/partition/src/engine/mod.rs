//! The engine: its state, and how inputs and turns drive it.

mod activation;
mod address_index;
mod append_failure;
mod appends;
mod batches;
mod budget_queue;
mod catch_up;
mod circuit_breakers;
mod deployment;
mod entities;
mod eviction;
mod execution;
mod guest_faults;
mod instances;
mod mailboxes;
mod operations;
mod passivation;
mod producers;
mod recorded_answers;
mod replay;
mod replay_check;
mod runs;
mod snapshot;
mod snapshot_check;
mod snapshot_rebuild;
mod types;
mod zoned_timers;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, VecDeque};

use stead_model::{Address, EntryId, FormatLevel, MessageStream, Term, TimestampMs};

use self::{
    batches::Batches,
    budget_queue::BudgetQueue,
    catch_up::ReadOnly,
    circuit_breakers::CircuitBreakers,
    entities::{Activation, Entities, EntityKey},
    eviction::Eviction,
    instances::{InstanceId, Instances},
    producers::Producers,
    runs::Runs,
    snapshot_check::SnapshotCheck,
    snapshot_rebuild::Rebuilds,
    types::Types,
};
pub use self::{
    operations::{Leader, Operation},
    runs::RUN_BYTES_MAX,
};
use crate::{
    Action, BatchNumber, Counters, EngineConfig, Guests, Input, PlantedBug, Response,
    ServiceChange, StoreReader, pacer::Pacer, read_index::EarlyReads,
};

/// What an engine may use during a step or a turn, and where it puts its actions.
pub struct EngineContext<'a, G, S, C> {
    /// The time when the current request or event was taken.
    pub now: TimestampMs,
    /// Returns the current time. A guest call may take a second.
    pub clock: &'a dyn Fn() -> TimestampMs,
    /// Runs entities.
    pub guests: &'a mut G,
    /// The partition's store.
    pub store: &'a S,
    /// Receives the engine's actions, to be executed in order.
    pub actions: &'a mut Vec<Action<C>>,
}

impl<G, S, C> EngineContext<'_, G, S, C> {
    fn respond(&mut self, caller: C, response: Response) {
        self.actions.push(Action::Respond { caller, response });
    }

    fn read_clock(&mut self) {
        self.now = (self.clock)();
    }

    fn apply_soon(&mut self) {
        if !matches!(self.actions.last(), Some(Action::ApplyWithoutDelay)) {
            self.actions.push(Action::ApplyWithoutDelay);
        }
    }
}

/// The engine of one partition during one leader's term. `C` identifies who sent a request.
///
/// The caller feeds a bounded number of inputs with [`Self::step`], then runs a
/// [`Self::turn`], and executes the actions in order.
pub struct Engine<G: Guests, C> {
    config: EngineConfig,
    term: Term,
    /// Set if the engine only answers local reads, and belongs to no term.
    read_only: Option<ReadOnly>,
    /// The cluster's level, which decides what the log may have.
    level: FormatLevel,
    types: Types<G>,
    entities: Entities<G::Entity, C>,
    instances: Instances<G>,
    batches: Batches<C>,
    runs: Runs<C>,
    producers: Producers,
    pacer: Pacer,
    circuit_breakers: CircuitBreakers,
    /// Entities whose mailboxes can be served.
    runnable: VecDeque<EntityKey>,
    /// Entities to call once fewer calls of their type are in progress on this node.
    awaiting_budget: BudgetQueue,
    /// Entities to activate once the store shows all their batches.
    awaiting_store: VecDeque<EntityKey>,
    /// Entities to activate once fewer others are being replayed.
    replay_queue: VecDeque<EntityKey>,
    /// Entities that are being replayed.
    replaying: VecDeque<EntityKey>,
    snapshot_check: Option<SnapshotCheck<G::Entity, C>>,
    rebuilds: Rebuilds<G::Entity, C>,
    /// How far the senders of messages have completed their streams, as recorded in this term.
    completed_streams: BTreeMap<MessageStream, EntryId>,
    /// The next batch is appended even if it is empty, because the processor has items for it.
    appends_empty_batch: bool,
    /// The number of entities in memory.
    active: usize,
    /// The number of requests in mailboxes.
    queued: usize,
    last_incident: u64,
    is_draining: bool,
    /// When the first request of this turn was served.
    turn_started: Option<TimestampMs>,
    /// Why the log accepts nothing more in this term.
    log_failure: Option<String>,
    eviction: Eviction,
    counters: Counters,
}

impl<G: Guests, C> Engine<G, C> {
    /// Creates an engine without types and entities.
    #[must_use]
    pub fn new(config: EngineConfig, term: Term) -> Self {
        Self {
            pacer: Pacer::new(config.in_flight_max, config.round_trip),
            config,
            term,
            read_only: None,
            level: FormatLevel::FIRST,
            types: Types::new(),
            entities: Entities::default(),
            instances: Instances::default(),
            batches: Batches::default(),
            runs: Runs::default(),
            producers: Producers::default(),
            circuit_breakers: CircuitBreakers::default(),
            runnable: VecDeque::new(),
            awaiting_budget: BudgetQueue::default(),
            awaiting_store: VecDeque::new(),
            replay_queue: VecDeque::new(),
            replaying: VecDeque::new(),
            snapshot_check: None,
            rebuilds: Rebuilds::default(),
            completed_streams: BTreeMap::new(),
            appends_empty_batch: false,
            active: 0,
            queued: 0,
            last_incident: 0,
            is_draining: false,
            turn_started: None,
            log_failure: None,
            eviction: Eviction::default(),
            counters: Counters::default(),
        }
    }

    /// Takes one input.
    pub fn step<S: StoreReader>(
        &mut self,
        input: Input<G::Component, C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        match input {
            Input::Request(envelope) => self.admit(envelope, cx),
            Input::Run { commands, deadline } => self.admit_run(commands, deadline, cx),
            Input::Committed { through } => {
                self.producers.commit(through);
                for (caller, response) in self.batches.commit(through) {
                    cx.respond(caller, response);
                }
                // An earlier `ApplyWithoutDelay` did not cover these batches: they were not
                // committed yet.
                if !self.awaiting_store.is_empty() || self.snapshot_caller_awaits_store() {
                    cx.apply_soon();
                }
            }
            Input::Applied { through } => {
                self.batches.apply(through);
                self.replay_queue.append(&mut self.awaiting_store);
            }
            Input::AppendFailed { from, error } => self.append_failed(from, &error, cx),
            Input::Change(ServiceChange::Deploy(deployment)) => self.deploy(deployment, cx),
            Input::Change(ServiceChange::Undeploy(entity_type)) => self.undeploy(&entity_type, cx),
            Input::Change(ServiceChange::Level(level)) => self.level = level,
            Input::Change(ServiceChange::Drain) => {
                self.is_draining = true;
                self.abort_snapshot_check("the node is stopping", cx);
            }
        }
    }

    /// Continues replays, the snapshot check and queued requests, appends the open batch,
    /// and evicts entities. Returns whether another turn is needed even without new inputs.
    pub fn turn<S: StoreReader>(&mut self, cx: &mut EngineContext<'_, G, S, C>) -> bool {
        self.advance_replays(cx);
        self.advance_snapshot_check(cx);
        self.advance_rebuilds(cx);
        self.serve_mailboxes(cx);
        self.serve_runs(cx);
        self.turn_started = None;
        self.append_open_batch(cx);
        self.evict(cx);
        self.needs_turn()
    }

    /// Appends the open batch in the next turn even if it is empty. The caller adds items to it.
    pub(crate) fn append_batch(&mut self) {
        self.appends_empty_batch = self.log_failure.is_none();
    }

    /// Changes how many entities may be active, and how much memory their instances may use.
    pub(crate) fn set_memory_limits(&mut self, active_max: usize, memory_bytes_max: usize) {
        self.config.active_max = active_max;
        self.config.memory_bytes_max = memory_bytes_max;
    }

    /// Whether no request and no batch is in progress.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queued + self.runs.queued() == 0
            && self.batches.is_settled()
            && self.snapshot_check.is_none()
    }

    /// The engine's counters.
    #[must_use]
    pub fn counters(&self, guests: &G) -> Counters {
        Counters {
            active: self.active as u64,
            queued: (self.queued + self.runs.queued()) as u64,
            memory_bytes: self.instances.memory_bytes(guests) as u64,
            ..self.counters
        }
    }

    /// Whether the open batch takes more items, and more responses may wait for a commit.
    /// Replies to queries and rejections add responses, but no items.
    fn has_capacity(&self) -> bool {
        self.batches.open_items() < self.config.batch_items_max
            && self.batches.open_bytes() < self.config.batch_bytes_max
            && self.batches.held_responses() < self.config.held_responses_max
    }

    /// Whether this turn may serve another request. The first is always served.
    fn has_time<S>(&mut self, cx: &EngineContext<'_, G, S, C>) -> bool {
        let started = *self.turn_started.get_or_insert(cx.now);
        cx.now.get().saturating_sub(started.get()) < self.config.turn_ms_max
    }

    /// Whether a turn is needed even without new inputs.
    pub(crate) fn needs_turn(&self) -> bool {
        let can_append = self.batches.in_flight() < self.config.in_flight_max;
        let can_serve =
            !self.runnable.is_empty() || self.awaiting_budget.has_next() || self.runs.has_ready();
        (self.has_capacity() && (can_serve || self.snapshot_check_is_ready()))
            || !self.replaying.is_empty()
            || (!self.replay_queue.is_empty() && self.replaying.len() < self.config.replays_max)
            || ((self.batches.open_items() > 0 || self.appends_empty_batch) && can_append)
    }

    /// Returns the responses whose read index was requested before their commit.
    pub(crate) fn take_early_reads(&mut self) -> EarlyReads<C> {
        self.batches.take_early_reads()
    }

    /// Sends a response once a batch is committed.
    fn respond_after<S>(
        &mut self,
        batch: BatchNumber,
        caller: C,
        response: Response,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.runs.note_response(&response);
        let too_early = self.config.has_bug(PlantedBug::ResponsesBeforeCommit)
            || (self.config.has_bug(PlantedBug::QueriesBeforeCommit)
                && matches!(response, Response::QueryReply(_)));
        if too_early || self.batches.is_committed(batch) {
            cx.respond(caller, response);
        } else if self.pacer.is_enabled() && response.needs_read_index() {
            self.batches.hold_early_read(batch, caller, response);
        } else {
            self.batches.hold(batch, caller, response);
        }
    }

    /// Replaces an entity's activation, keeps count of active entities, and returns the
    /// activation before.
    fn set_activation(
        &mut self,
        key: EntityKey,
        activation: Activation<G::Entity>,
    ) -> Activation<G::Entity> {
        let Some(entity) = self.entities.get_mut(key) else { return activation };
        let count = |activation: &Activation<_>| usize::from(activation.is_active());
        self.active = self.active + count(&activation) - count(&entity.activation);
        std::mem::replace(&mut entity.activation, activation)
    }

    /// Calls a guest with an active entity; `None` if the entity isn't active any more.
    fn with_active<T>(
        &mut self,
        key: EntityKey,
        call: impl FnOnce(&mut G::Instance, &mut G::Entity, &Address) -> T,
    ) -> Option<T> {
        let entity = self.entities.get_mut(key)?;
        let Activation::Active { instance, handle } = &mut entity.activation else { return None };
        let instance = self.instances.get_mut(*instance)?;
        Some(call(instance, handle, &entity.address))
    }

    fn instance_of(&self, key: EntityKey) -> Option<InstanceId> {
        match self.entities.get(key)?.activation {
            Activation::Active { instance, .. } => Some(instance),
            _ => None,
        }
    }
}

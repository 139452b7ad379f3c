//! One partition on this node: its inbox, and the execution of its processor's actions.
//!
//! Requests and events are put into the inbox, and the partition is scheduled. A turn takes a
//! bounded number of requests, runs the [`PartitionProcessor`] and executes its actions.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use stead_consensus::{Batch, Consensus, Proposal, ProposalError};
use stead_journal::StoreReader;
use stead_model::{LogIndex, PartitionId, Term, TimestampMs};
use stead_partition::{
    Action, AppendError, AppendResult, ConfirmationId, Context, Counters, Delivery, EngineConfig,
    GuestFault, Guests, Inputs, PartitionProcessor, Request, RequestEnvelope, Response, SendResult,
    ServiceChange,
};
use tokio::sync::{mpsc, oneshot};

use crate::{
    alarm::Alarm, clock::Clock, partition_notifier::PartitionNotifier,
    partition_store::PartitionStore, scheduler::Task, subscription_problems::ProblemCounter,
};

/// The most requests that one turn takes out of the inbox.
const REQUESTS_PER_TURN: usize = 256;

/// How long a partition counts as unserved after the last fault of the host. Then the node may lead
/// it again, although the node may still have too little memory.
const HOST_FAULT_RETENTION_MS: u64 = 5 * 60 * 1_000;

/// Guests that can run on worker threads.
pub trait ActorGuests:
    Guests<Component: Send, Instance: Send, Entity: Send> + Default + Send + 'static
{
}

impl<G> ActorGuests for G where
    G: Guests<Component: Send, Instance: Send, Entity: Send> + Default + Send + 'static
{
}

pub(crate) type Caller = oneshot::Sender<Response>;

struct Inbox<G: Guests> {
    requests: VecDeque<RequestEnvelope<Caller, Request<G, Caller>>>,
    changes: Vec<ServiceChange<G::Component>>,
    /// In the order of the batches.
    append_results: Vec<AppendResult>,
    applied: LogIndex,
    leader_term: Option<Term>,
    /// The results of leadership confirmations.
    confirmations: Vec<(ConfirmationId, bool)>,
    /// The results of commands that were sent for effects.
    send_results: Vec<SendResult>,
    /// Why the partition stopped serving after a panic.
    panic: Option<String>,
}

/// Only the worker that runs the partition's turn locks this. After a panic, `submit` accepts no further request.
struct TurnState<G: ActorGuests> {
    processor: PartitionProcessor<G, Caller>,
    guests: G,
    store: PartitionStore,
    actions: Vec<Action<Caller>>,
}

/// Where all partitions of a node report to.
pub(crate) struct Outlets {
    pub alarm: Arc<Alarm>,
    pub deliveries: mpsc::UnboundedSender<Delivery>,
    pub problems: Arc<ProblemCounter>,
}

/// One partition on this node.
pub struct PartitionActor<G: ActorGuests> {
    id: PartitionId,
    consensus: Consensus,
    clock: Clock,
    alarm: Arc<Alarm>,
    events: Weak<PartitionNotifier<Self>>,
    /// Takes what is sent for the entities' effects.
    deliveries: mpsc::UnboundedSender<Delivery>,
    /// Shared by all partitions of the node.
    problems: Arc<ProblemCounter>,
    inbox: Mutex<Inbox<G>>,
    /// The most requests in the inbox. The engine's mailboxes can hold as many more.
    inbox_max: usize,
    turn_state: Mutex<TurnState<G>>,
    /// The engine's counters after its last turn.
    counters: Mutex<Counters>,
    /// Names a timer that keeps failing, with its error.
    stuck_timer: Mutex<Option<Arc<str>>>,
    /// When the host last could not run an entity's code, and why.
    host_fault: Mutex<Option<(TimestampMs, String)>>,
    /// Instances exist or requests are queued, so time-outs and passivation need turns.
    needs_ticks: AtomicBool,
    /// When the next timer is due, in milliseconds. `u64::MAX` if there is none.
    wake_at: AtomicU64,
}

impl<G: ActorGuests> PartitionActor<G> {
    /// Creates the actor. The partition serves requests once this node is its leader.
    pub(crate) fn new(
        id: PartitionId,
        consensus: Consensus,
        clock: Clock,
        config: EngineConfig,
        events: &Arc<PartitionNotifier<Self>>,
        Outlets { alarm, deliveries, problems }: Outlets,
    ) -> Self {
        let inbox = Inbox {
            requests: VecDeque::new(),
            changes: Vec::new(),
            append_results: Vec::new(),
            applied: *consensus.applied(id).borrow(),
            leader_term: None,
            confirmations: Vec::new(),
            send_results: Vec::new(),
            panic: None,
        };
        let inbox_max = config.queued_max;
        let turn_state = TurnState {
            processor: PartitionProcessor::new(config),
            guests: G::default(),
            store: PartitionStore::new(consensus.journal().log(id)),
            actions: Vec::new(),
        };
        Self {
            id,
            inbox: Mutex::new(inbox),
            inbox_max,
            turn_state: Mutex::new(turn_state),
            counters: Mutex::default(),
            stuck_timer: Mutex::default(),
            host_fault: Mutex::default(),
            needs_ticks: AtomicBool::new(false),
            wake_at: AtomicU64::new(u64::MAX),
            consensus,
            clock,
            alarm,
            events: Arc::downgrade(events),
            deliveries,
            problems,
        }
    }

    /// Puts a request into the inbox. `Err` is the response if the request is refused.
    pub(crate) fn submit(
        &self,
        request: Request<G, Caller>,
        deadline: TimestampMs,
    ) -> Result<oneshot::Receiver<Response>, Response> {
        let (caller, response) = oneshot::channel();
        let mut inbox = self.inbox.lock();
        if let Some(panic) = &inbox.panic {
            return Err(Response::Unavailable(panic.clone()));
        }
        if inbox.leader_term.is_none() && !matches!(request, Request::Local(_)) {
            drop(inbox);
            return Err(Response::Unavailable(self.unavailable_reason()));
        }
        if inbox.requests.len() >= self.inbox_max {
            return Err(Response::MailboxFull);
        }
        inbox.requests.push_back(RequestEnvelope { request, deadline, caller });
        Ok(response)
    }

    pub(crate) fn change_service(&self, change: ServiceChange<G::Component>) {
        self.inbox.lock().changes.push(change);
    }

    /// Sets the term in which this node leads the partition. Queued requests of the term
    /// before are refused: their callers may have retried them on another leader. Local reads stay.
    pub(crate) fn set_leader_term(&self, term: Option<Term>) {
        self.update_leader_term(|| term);
    }

    /// Reads the term from consensus, for events that came before the actor existed.
    pub(crate) fn refresh_leader_term(&self) {
        // Read under the inbox's lock: a later event then overwrites the term, not vice versa.
        self.update_leader_term(|| *self.consensus.leading_term(self.id).borrow());
    }

    fn update_leader_term(&self, term: impl FnOnce() -> Option<Term>) {
        let refused = {
            let mut inbox = self.inbox.lock();
            let term = term();
            if inbox.leader_term == term {
                return;
            }
            inbox.leader_term = term;
            let requests = std::mem::take(&mut inbox.requests).into_iter();
            let (local, refused): (VecDeque<_>, VecDeque<_>) =
                requests.partition(|envelope| matches!(envelope.request, Request::Local(_)));
            inbox.requests = local;
            refused
        };
        for envelope in refused {
            // The caller may have stopped waiting.
            let _ = envelope.caller.send(Response::Unavailable(self.unavailable_reason()));
        }
    }

    pub(crate) fn set_applied(&self, through: LogIndex) {
        self.inbox.lock().applied = through;
    }

    fn unavailable_reason(&self) -> String {
        match self.consensus.journal().failure(self.id) {
            Some(failure) => failure.to_string(),
            None => format!("partition {} has no leader on this node", self.id),
        }
    }

    /// Returns the store once it shows everything that was committed before this call.
    pub(crate) async fn up_to_date_store(&self) -> StoreReader {
        let committed = self.consensus.journal().log(self.id).state().committed;
        let mut applied = self.consensus.applied(self.id);
        if *applied.borrow() < committed {
            self.consensus.journal().log(self.id).apply_committed();
            // An error means that the journal is closed.
            let _ = applied.wait_for(|applied| *applied >= committed).await;
        }
        self.consensus.journal().reader(self.id)
    }

    /// Waits until the store shows another entry.
    pub(crate) async fn wait_for_next_entry(&self) {
        let mut applied = self.consensus.applied(self.id);
        self.consensus.journal().log(self.id).apply_next();
        let _ = applied.changed().await;
    }

    pub(crate) fn counters(&self) -> Counters {
        *self.counters.lock()
    }

    /// Why this node recently could not run the partition's entities, for lack of memory or another
    /// fault of the host.
    pub(crate) fn host_fault(&self) -> Option<String> {
        let fault = self.host_fault.lock();
        let (at, reason) = fault.as_ref()?;
        let age_ms = self.clock.now().get().saturating_sub(at.get());
        (age_ms < HOST_FAULT_RETENTION_MS).then(|| reason.clone())
    }

    pub(crate) fn stuck_timer(&self) -> Option<Arc<str>> {
        self.stuck_timer.lock().clone()
    }

    fn record_host_fault(&self, reason: &str) {
        let fault = (self.clock.now(), reason.to_owned());
        *self.host_fault.lock() = Some(fault);
    }

    pub(crate) fn needs_ticks(&self) -> bool {
        self.needs_ticks.load(Ordering::Acquire)
    }

    /// When the next timer is due.
    pub(crate) fn wake_at(&self) -> TimestampMs {
        TimestampMs(self.wake_at.load(Ordering::SeqCst))
    }

    /// No request is queued or in progress.
    pub(crate) fn is_idle(&self) -> bool {
        let inbox_is_empty = self.inbox.lock().requests.is_empty();
        inbox_is_empty && self.turn_state.lock().processor.is_idle()
    }

    /// Takes the inputs since the last turn. Also returns whether more requests are queued.
    fn take_inputs(&self) -> (Inputs<G, Caller>, bool) {
        let mut inbox = self.inbox.lock();
        let count = inbox.requests.len().min(REQUESTS_PER_TURN);
        let requests: Vec<_> = inbox.requests.drain(..count).collect();
        let has_more = !inbox.requests.is_empty();
        let mut inputs = Inputs {
            changes: std::mem::take(&mut inbox.changes),
            append_results: std::mem::take(&mut inbox.append_results),
            applied: inbox.applied,
            leader_term: inbox.leader_term,
            confirmations: std::mem::take(&mut inbox.confirmations),
            send_results: std::mem::take(&mut inbox.send_results),
            requests,
        };
        drop(inbox);
        inputs.requests.retain(|envelope| !envelope.caller.is_closed());
        (inputs, has_more)
    }

    pub(crate) fn add_send_result(&self, result: SendResult) {
        self.inbox.lock().send_results.push(result);
    }

    /// Responds to the callers whose batches are committed. Runs no guest, so consensus can call it.
    /// Returns whether the partition needs a turn.
    fn finish_appends(&self) -> bool {
        let mut turn_state = self.turn_state.lock();
        let (results, has_requests) = {
            let mut inbox = self.inbox.lock();
            (std::mem::take(&mut inbox.append_results), !inbox.requests.is_empty())
        };
        let needs_turn = self.run_processor(&mut turn_state, |processor, context, actions| {
            processor.finish_appends(results, context, actions)
        });
        has_requests || needs_turn
    }

    /// Calls the processor and executes its actions. Returns whether it needs a turn.
    fn run_processor(
        &self,
        turn_state: &mut TurnState<G>,
        call: impl FnOnce(
            &mut PartitionProcessor<G, Caller>,
            &mut Context<'_, G, PartitionStore>,
            &mut Vec<Action<Caller>>,
        ) -> bool,
    ) -> bool {
        let TurnState { processor, guests, store, actions } = turn_state;
        let mut context = Context {
            clock: &|| self.clock.now(),
            guests,
            store,
            is_sole_voter: self.consensus.is_single_node(),
            disk_shortage: &|| {
                self.consensus.journal().disk_full_error().map(|shortage| shortage.to_string())
            },
            unavailable_reason: &|| self.unavailable_reason(),
        };
        let needs_turn = call(processor, &mut context, actions);
        for action in actions.drain(..) {
            self.execute(action);
        }
        for problem in processor.take_problems() {
            self.problems.record(self.id, &problem, self.clock.now());
        }
        *self.stuck_timer.lock() = processor.stuck_timer();
        let counters = processor.counters(guests);
        let needs_ticks = counters.active + counters.queued + counters.memory_bytes > 0
            || processor.needs_ticks();
        self.needs_ticks.store(needs_ticks, Ordering::Release);
        let wake_at = processor.next_wake().map_or(u64::MAX, TimestampMs::get);
        self.wake_at.store(wake_at, Ordering::SeqCst);
        self.alarm.advance_to(TimestampMs(wake_at));
        *self.counters.lock() = counters;
        needs_turn
    }

    fn execute(&self, action: Action<Caller>) {
        match action {
            Action::Respond { caller, response } => {
                if let Response::Fault { fault: GuestFault::Host(reason), .. } = &response {
                    self.record_host_fault(reason);
                }
                // The caller may have stopped waiting.
                let _ = caller.send(response);
            }
            Action::ApplyWithoutDelay => self.consensus.journal().log(self.id).apply_committed(),
            Action::ApplyForSubscriptions => {
                self.consensus.journal().log(self.id).apply_for_subscriptions()
            }
            // An error means that the node is stopping.
            Action::Send(delivery) => drop(self.deliveries.send(delivery)),
            Action::Append { term, batch, appended_at: at, items } => {
                let (id, events) = (self.id, self.events.clone());
                let done = move |result: Result<LogIndex, ProposalError>| {
                    let Some(events) = events.upgrade() else { return };
                    let result =
                        result.map_err(|error| AppendError::OutcomeUnknown(error.to_string()));
                    events.with_partition(id, |queue, index, partition| {
                        let is_committed = result.is_ok();
                        partition.inbox.lock().append_results.push(AppendResult {
                            term,
                            batch,
                            result,
                        });
                        match is_committed {
                            true => queue.run_here(index, Self::finish_appends),
                            false => queue.schedule(index),
                        }
                    });
                };
                self.consensus.propose(Proposal {
                    partition: self.id,
                    term,
                    batch: Batch { appended_at: at, items },
                    done: Box::new(done),
                });
            }
            Action::ConfirmLeadership(confirmation) => {
                let (id, events) = (self.id, self.events.clone());
                self.consensus.read_index(id, move |is_leader| {
                    let Some(events) = events.upgrade() else { return };
                    events.notify(id, |partition| {
                        partition.inbox.lock().confirmations.push((confirmation, is_leader));
                    });
                });
            }
        }
    }
}

impl<G: ActorGuests> Task for PartitionActor<G> {
    fn run(&self) -> bool {
        let mut turn_state = self.turn_state.lock();
        let (inputs, has_more_requests) = self.take_inputs();
        let needs_turn = self.run_processor(&mut turn_state, |processor, context, actions| {
            processor.turn(inputs, context, actions)
        });
        has_more_requests || needs_turn
    }

    fn panicked(&self, message: &str) {
        tracing::error!(
            partition = %self.id,
            message,
            "a partition stopped serving after a panic: a bug in Stead"
        );
        let reason = format!("partition {} stopped serving after a panic: {message}", self.id);
        let requests = {
            let mut inbox = self.inbox.lock();
            inbox.panic = Some(reason.clone());
            std::mem::take(&mut inbox.requests)
        };
        // The engine has not seen these requests, so none of them is the cause.
        for envelope in requests {
            // The caller may have stopped waiting.
            let _ = envelope.caller.send(Response::Unavailable(reason.clone()));
        }
        self.consensus.give_up_leadership(self.id);
        let mut turn_state = self.turn_state.lock();
        // These responses don't depend on what caused the panic.
        for action in std::mem::take(&mut turn_state.actions) {
            if matches!(action, Action::Respond { .. }) {
                self.execute(action);
            }
        }
        // Drops the callers of all other requests, which notifies them.
        turn_state.processor.abort();
    }
}

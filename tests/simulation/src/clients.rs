//! The simulated clients. Each sends one operation at a time to a node, and retries with the same
//! request id until it gets a response. It changes the node only after a failure.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use stead_api::{CallError, Freshness};
use stead_model::{Address, Attempt, Command, Origin, Query, Random, RequestId, SequenceNumber};
use tokio::time::Instant;

use crate::{
    faults::{Fault, Faults},
    layout::MachineId,
    machine::Machine,
    node::Node,
    properties::{Observation, Properties},
    test_entity::{QUERY, TRAP, TYPE},
};

/// How much longer than the request's deadline a client waits for the response.
const RESPONSE_GRACE_MS: u64 = 300;
/// The longest delay between attempts.
const RETRY_DELAY_MS_MAX: u64 = 400;

/// The code of the rejection that replaces the earlier answers of a purged entity.
pub(crate) const PURGED: &str = "entity-purged";

/// A command or query of a client.
#[derive(Clone)]
pub struct Operation {
    /// The number of the operation in the run.
    pub id: u64,
    /// The entity.
    pub address: Address,
    /// The command; empty for a query.
    pub name: Arc<str>,
    /// The command's argument.
    pub body: String,
    /// The request id. If the client sends the command only once, the id is generated, as in the
    /// ingress.
    pub request_id: Option<RequestId>,
    /// The client chose no request id, so it can't retry the command.
    pub is_sent_once: bool,
    /// Set for a query that any replica may answer.
    pub local_read: Option<LocalRead>,
}

/// What a client asks of a local read.
#[derive(Debug, Clone, Default)]
pub struct LocalRead {
    pub freshness: Freshness,
    /// The command whose sequence number is in `freshness`.
    pub written: Option<RequestId>,
}

impl Operation {
    /// Whether the outcome is recorded. A command without events is recorded only if the client
    /// chose the request id.
    fn is_recorded(&self) -> bool {
        !(self.name.is_empty() || self.is_sent_once && &*self.name == "look")
    }
}

impl fmt::Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = if self.name.is_empty() { QUERY } else { &self.name };
        write!(f, "operation {} ({} {name} {})", self.id, self.address, self.body)
    }
}

/// The response to an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OperationResult {
    /// The reply to a command whose outcome is recorded.
    Recorded {
        /// The reply.
        reply: Vec<u8>,
        /// The entity's last sequence number after the command.
        sequence: SequenceNumber,
    },
    /// The entity's state, in the reply to a query, a rejection, or an unrecorded reply.
    State(String),
    /// The entity's state, in the reply to a local read.
    LocalState { state: String, staleness: Option<Duration> },
}

impl OperationResult {
    /// The reply, if the outcome is recorded.
    pub fn recorded_reply(&self) -> Option<&[u8]> {
        if let Self::Recorded { reply, .. } = self { Some(reply) } else { None }
    }

    /// The state that the response shows, if nothing was recorded.
    pub fn state(&self) -> Option<&str> {
        if let Self::State(state) = self { Some(state) } else { None }
    }
}

type Response = Result<OperationResult, CallError>;
/// The responses that arrived: the client, the attempt and the response.
type Responses = Arc<Mutex<Vec<(usize, u64, Response)>>>;

/// Who has sent an attempt, where and when.
#[derive(Clone, Copy)]
struct SentAttempt {
    client: usize,
    machine: MachineId,
    sent_at: u64,
}

enum ClientState {
    /// The next operation starts at `until`.
    Idle {
        until: u64,
    },
    /// The next attempt starts at `at`.
    Retrying {
        at: u64,
        operation: Operation,
    },
    /// The client waits for a response. The attempt times out at `until`.
    Waiting {
        machine: MachineId,
        sent_at: u64,
        until: u64,
        operation: Operation,
    },
    Finished,
}

/// All clients of a run.
pub struct Clients {
    states: Vec<ClientState>,
    /// The number of each client's last attempt.
    attempts: Vec<u64>,
    /// The number from which the present clients count their attempts.
    first_attempt: u64,
    /// The machine to which each client is connected. So some clients keep reading from a leader that
    /// is cut off from the other nodes.
    connections: BTreeMap<usize, MachineId>,
    random: Random,
    entities: Vec<Address>,
    responses: Responses,
    last_id: u64,
    has_local_reads: bool,
    /// The reads with which clients check their last commands.
    read_backs: BTreeMap<usize, (Address, LocalRead)>,
    faults: Faults,
    /// Clients start no new operations.
    pub is_stopping: bool,
    /// The machines to which no client connects.
    pub avoided: BTreeSet<MachineId>,
    /// Commands whose recorded outcome was returned, except those that a forced promotion may have lost.
    pub acknowledged: Vec<Operation>,
    /// The number of operations with a response.
    pub completed: u64,
    /// How many of them were local reads that no leader has confirmed.
    pub local_reads: u64,
    /// The number of attempts without a response.
    pub retries: u64,
}

impl Clients {
    /// Creates clients that share some entities.
    pub fn new(
        mut random: Random,
        clients: usize,
        entities: u64,
        has_local_reads: bool,
        faults: Faults,
    ) -> Self {
        let entities = (0..entities).map(|id| format!("{TYPE}/e{id}").parse().expect("an address"));
        let states = (0..clients).map(|_| ClientState::Idle { until: random.below(500) });
        Self {
            states: states.collect(),
            attempts: vec![0; clients],
            first_attempt: 0,
            connections: BTreeMap::new(),
            entities: entities.collect(),
            random,
            responses: Responses::default(),
            last_id: 0,
            has_local_reads,
            read_backs: BTreeMap::new(),
            avoided: BTreeSet::new(),
            local_reads: 0,
            faults,
            is_stopping: false,
            acknowledged: Vec::new(),
            completed: 0,
            retries: 0,
        }
    }

    /// The entities that the clients call.
    pub fn entities(&self) -> &[Address] {
        &self.entities
    }

    /// Whether no operation is in progress.
    pub fn are_idle(&self) -> bool {
        let is_idle =
            |state: &ClientState| matches!(state, ClientState::Idle { .. } | ClientState::Finished);
        self.states.iter().all(is_idle)
    }

    /// The operations in progress, for a report.
    pub fn in_progress(&self) -> Vec<String> {
        let operation = |state: &ClientState| match state {
            ClientState::Retrying { operation, .. } | ClientState::Waiting { operation, .. } => {
                Some(format!("{operation:?}"))
            }
            ClientState::Idle { .. } | ClientState::Finished => None,
        };
        self.states.iter().filter_map(operation).collect()
    }

    fn new_operation(&mut self, address: Address, name: &str, is_sent_once: bool) -> Operation {
        self.last_id += 1;
        let id = self.last_id;
        let has_id = !name.is_empty() && !is_sent_once;
        let request_id = has_id.then(|| RequestId::Caller(format!("k{id}").into()));
        Operation {
            id,
            address,
            name: name.into(),
            body: format!("w{id}"),
            request_id,
            is_sent_once,
            local_read: None,
        }
    }

    fn new_local_read(&mut self, address: Address, read: LocalRead) -> Operation {
        Operation { local_read: Some(read), ..self.new_operation(address, "", false) }
    }

    /// A bound that isn't met sends the query to the leader, and the client away from a node that is cut off. So each
    /// reader keeps to one range of bounds.
    fn draw_freshness(&mut self, client: usize) -> Freshness {
        let bounds_ms = if (client / 3).is_multiple_of(2) { 300..4_000 } else { 0..500 };
        let bound = Duration::from_millis(self.random.within(bounds_ms));
        Freshness {
            staleness_max: (!self.random.one_in(3)).then_some(bound),
            ..Freshness::default()
        }
    }

    /// The next operation of a client. Every third client only reads one entity, again and again. A
    /// client that also writes waits for a response as soon as its node is cut off from the others, so
    /// it would not notice stale reads. In a run with local reads, these clients make them.
    fn next_operation(&mut self, client: usize) -> Operation {
        if let Some((address, read)) = self.read_backs.remove(&client) {
            // Another node is less likely to have the command already.
            self.connections.remove(&client);
            return self.new_local_read(address, read);
        }
        if client % 3 == 2 {
            let address = self.entities.iter().cycle().nth(client / 3).cloned();
            let address = address.expect("there are entities");
            if !self.has_local_reads {
                return self.new_operation(address, "", false);
            }
            let freshness = self.draw_freshness(client);
            return self.new_local_read(address, LocalRead { freshness, written: None });
        }
        let address = self.random.choose(&self.entities).cloned().expect("there are entities");
        let name = match self.random.below(24) {
            0..9 => "put",
            9..12 => "many",
            15 | 16 => "send",
            18 => "set-timer",
            19 => "cancel-timer",
            20 | 21 => "announce",
            12 => "look",
            13 if self.random.one_in(3) => "refuse",
            13 => "try",
            14 if self.random.one_in(3) => "end",
            14 if self.random.one_in(2) => "purge",
            17 if self.random.one_in(3) => TRAP,
            _ => "",
        };
        let is_sent_once = !name.is_empty() && self.random.one_in(5);
        self.new_operation(address, name, is_sent_once)
    }

    /// Replaces the clients by two for each entity: one writes, one reads. After the faults have
    /// healed, all of them must succeed.
    pub fn start_final_operations(&mut self, now: u64) {
        let mut operations = Vec::new();
        for address in self.entities.clone() {
            operations
                .extend(["put", ""].map(|name| self.new_operation(address.clone(), name, false)));
        }
        self.replace_clients(now, operations);
    }

    /// Replaces the clients by one for each entity, which accepts any staleness.
    pub fn start_final_local_reads(&mut self, now: u64, entities: Vec<Address>) {
        let read = |address| self.new_local_read(address, LocalRead::default());
        let operations = entities.into_iter().map(read).collect();
        self.replace_clients(now, operations);
    }

    fn replace_clients(&mut self, now: u64, operations: Vec<Operation>) {
        // Late responses to earlier attempts must not match.
        self.first_attempt += 1_000_000;
        self.attempts = vec![self.first_attempt; operations.len()];
        let start = |operation| ClientState::Retrying { at: now, operation };
        self.states = operations.into_iter().map(start).collect();
    }

    /// Handles responses and time-outs, and starts the attempts that are due.
    pub fn tick(&mut self, now: u64, machines: &[Machine], properties: &mut Properties) {
        let responses = Arc::clone(&self.responses);
        let arrived =
            std::mem::take(&mut *responses.lock().unwrap_or_else(PoisonError::into_inner));
        for (client, attempt, response) in arrived {
            // A crash closes the client's connection.
            let is_connected = match self.states.get(client) {
                Some(ClientState::Waiting { machine, .. }) => {
                    machines.get(*machine).is_some_and(|machine| machine.running.is_some())
                }
                _ => false,
            };
            if is_connected && self.attempts.get(client) == Some(&attempt) {
                self.handle_response(now, client, response, properties);
            }
        }
        for client in 0..self.states.len() {
            let Some(state) = self.states.get_mut(client) else { continue };
            match state {
                ClientState::Idle { .. } if self.is_stopping => *state = ClientState::Finished,
                ClientState::Idle { until } if *until <= now => {
                    let operation = self.next_operation(client);
                    self.start_attempt(now, client, operation, machines, properties);
                }
                ClientState::Retrying { at, operation } if *at <= now => {
                    let operation = operation.clone();
                    self.start_attempt(now, client, operation, machines, properties);
                }
                ClientState::Waiting { machine, until, operation, .. } => {
                    // A crash closes the client's connection.
                    let is_up = machines.get(*machine).is_some_and(|m| m.running.is_some());
                    if *until <= now || !is_up {
                        let operation = operation.clone();
                        self.retry(now, client, operation);
                    }
                }
                ClientState::Idle { .. } | ClientState::Retrying { .. } | ClientState::Finished => {
                }
            }
        }
    }

    fn set_state(&mut self, client: usize, to: ClientState) {
        if let Some(state) = self.states.get_mut(client) {
            *state = to;
        }
    }

    fn handle_response(
        &mut self,
        now: u64,
        client: usize,
        response: Response,
        properties: &mut Properties,
    ) {
        let Some(ClientState::Waiting { operation, machine, sent_at, .. }) =
            self.states.get(client)
        else {
            return;
        };
        let (operation, machine, sent_at) = (operation.clone(), *machine, *sent_at);
        let attempt = SentAttempt { client, machine, sent_at };
        if let Err(error) = &response {
            properties.observe(machine, &Observation::Failed { operation: &operation, error });
            if let CallError::MailboxFull { .. } = error {
                self.faults.count(Fault::MailboxFull);
            }
        }
        match response {
            Ok(result) => self.complete(now, attempt, &operation, &result, properties),
            Err(CallError::Rejected(rejection)) if rejection.code == PURGED => {
                self.rest(now, client);
            }
            // As if the rejection had not arrived.
            Err(CallError::Rejected(_)) if !operation.is_sent_once && self.random.one_in(2) => {
                self.retry(now, client, operation);
            }
            Err(CallError::Rejected(rejection)) => {
                let result = OperationResult::State(rejection.message);
                self.complete(now, attempt, &operation, &result, properties);
            }
            Err(CallError::Guest { .. }) => {
                if &*operation.name == TRAP {
                    self.faults.count(Fault::GuestTrap);
                } else {
                    properties.fail("a trap fails only its own call", format!("{operation:?}"));
                }
                self.rest(now, client);
            }
            // The type may not be deployed yet, or not on the node that responded.
            Err(
                CallError::UnknownType(_)
                | CallError::Unavailable { .. }
                | CallError::OutcomeUnknown { .. }
                | CallError::LeadersCrashed { .. }
                | CallError::MailboxFull { .. }
                | CallError::DeadlinePassed
                | CallError::NotPrimary { .. }
                | CallError::DiskFull { .. },
            ) => self.retry(now, client, operation),
            Err(
                error @ (CallError::UnknownOperation { .. }
                | CallError::KeyReused(_)
                | CallError::TooManyProducers(_)
                | CallError::CircuitOpen { .. }
                | CallError::EngineCrashed
                | CallError::ReplayFailed { .. }),
            ) => {
                properties
                    .fail("no call has an unexpected error", format!("{operation:?}: {error}"));
                self.rest(now, client);
            }
        }
    }

    fn complete(
        &mut self,
        now: u64,
        SentAttempt { client, machine, sent_at }: SentAttempt,
        operation: &Operation,
        result: &OperationResult,
        properties: &mut Properties,
    ) {
        self.completed += 1;
        properties.observe(machine, &Observation::Completed { operation, result });
        self.rest(now, client);
        match result {
            OperationResult::Recorded { sequence, .. } => {
                let observation =
                    Observation::Acknowledged { operation, machine, sent_at, at: now };
                properties.observe(machine, &observation);
                if !properties.is_abandoned(machine) {
                    self.acknowledged.push(operation.clone());
                }
                // A command without events has no number of its own.
                if self.has_local_reads && &*operation.name != "look" && self.random.one_in(4) {
                    self.read_back(now, client, operation, *sequence);
                }
            }
            OperationResult::LocalState { state, staleness } => {
                let staleness = *staleness;
                self.local_reads += u64::from(staleness != Some(Duration::ZERO));
                let observation = Observation::ReadLocally { operation, sent_at, state, staleness };
                properties.observe(machine, &observation);
            }
            OperationResult::State(_) => {}
        }
    }

    /// Lets a client read its own write at once.
    fn read_back(
        &mut self,
        now: u64,
        client: usize,
        command: &Operation,
        sequence: SequenceNumber,
    ) {
        let freshness = Freshness {
            staleness_max: None,
            sequence_min: sequence,
            is_after_deletion: matches!(&*command.name, "end" | "purge"),
        };
        let read = LocalRead { freshness, written: command.request_id.clone() };
        self.read_backs.insert(client, (command.address.clone(), read));
        self.set_state(client, ClientState::Idle { until: now });
    }

    /// Ends a client's operation, with or without a result.
    fn rest(&mut self, now: u64, client: usize) {
        let until = now + 1 + self.random.below(60);
        self.set_state(client, ClientState::Idle { until });
    }

    fn retry(&mut self, now: u64, client: usize, operation: Operation) {
        self.retries += 1;
        self.connections.remove(&client);
        if let Some(attempt) = self.attempts.get_mut(client) {
            *attempt += 1;
        }
        if operation.is_sent_once {
            return self.rest(now, client);
        }
        let at = now + self.random.below(RETRY_DELAY_MS_MAX);
        self.set_state(client, ClientState::Retrying { at, operation });
    }

    fn start_attempt(
        &mut self,
        now: u64,
        client: usize,
        mut operation: Operation,
        machines: &[Machine],
        properties: &mut Properties,
    ) {
        let up = machines
            .iter()
            .enumerate()
            .filter(|(id, _)| !self.avoided.contains(id))
            .filter_map(|(id, machine)| Some((id, machine.running.as_ref()?)));
        let up: Vec<_> = up.collect();
        let connected = self.connections.get(&client);
        let connected = up.iter().find(|(machine, _)| Some(machine) == connected);
        let Some((machine, running)) = connected.or_else(|| self.random.choose(&up)) else {
            return self.set_state(client, ClientState::Retrying { at: now + 20, operation });
        };
        self.connections.insert(client, *machine);
        if operation.is_sent_once {
            let random = u128::from(self.random.next_u64()) << 64;
            let random = random | u128::from(self.random.next_u64());
            let now = running.node.clock.now();
            operation.request_id = Some(RequestId::generate(now, random));
        }
        properties.observe(*machine, &Observation::Started { operation: &operation });
        let timeout_ms = self.random.within(500..6_000);
        let Some(attempt) = self.attempts.get_mut(client) else { return };
        *attempt += 1;
        let (attempt, responses) = (*attempt, Arc::clone(&self.responses));
        let (node, sent) = (Arc::clone(&running.node), operation.clone());
        running.spawn(async move {
            let response = call(&node, sent, Duration::from_millis(timeout_ms)).await;
            let mut responses = responses.lock().unwrap_or_else(PoisonError::into_inner);
            responses.push((client, attempt, response));
        });
        let until = now + timeout_ms + RESPONSE_GRACE_MS;
        let waiting = ClientState::Waiting { machine: *machine, sent_at: now, until, operation };
        self.set_state(client, waiting);
    }
}

/// Calls the entity through a node, as the ingress does.
async fn call(node: &Node, operation: Operation, timeout: Duration) -> Response {
    let (deadline, is_recorded) = (Instant::now() + timeout, operation.is_recorded());
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let Operation {
        address,
        name,
        body,
        request_id,
        is_sent_once: is_first_attempt,
        local_read,
        ..
    } = operation;
    let Some(request_id) = request_id else {
        let query =
            Query { address, name: QUERY.into(), body: Default::default(), principal: None };
        let Some(LocalRead { freshness, .. }) = local_read else {
            return Ok(OperationResult::State(text(node.core.query(query, deadline).await?)));
        };
        let reply = node.core.local_query(query, freshness, deadline).await?;
        let state = reply.result.map_or_else(|rejection| rejection.message, text);
        return Ok(OperationResult::LocalState { state, staleness: reply.staleness });
    };
    let body = body.into();
    let command = Command {
        address,
        name,
        body,
        request_id,
        origin: Origin::Client(if is_first_attempt {
            Attempt::First
        } else {
            Attempt::MaybeRepeated
        }),
        trace: None,
        principal: None,
    };
    let reply = node.core.command(command, deadline).await?;
    Ok(match is_recorded {
        true => OperationResult::Recorded { reply: reply.body, sequence: reply.sequence },
        false => OperationResult::State(text(reply.body)),
    })
}

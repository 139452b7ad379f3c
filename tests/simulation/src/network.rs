//! The simulated network, with latencies between sites, message faults and network partitions.
//!
//! Messages on one channel between two machines keep their order, unless reordering is injected.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use stead_cluster::{RpcError, RpcTransport};
use stead_consensus::{RaftChannel, RaftTransport, RaftTransportError};
use stead_model::{NodeId, Random};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    faults::{Fault, Faults},
    layout::{Layout, MachineId},
    trace::{Trace, hash},
};

/// The protocol of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// Raft messages. They may arrive twice.
    Raft,
    /// RPC requests of the cluster core. They arrive at most once.
    Rpc,
    /// Messages to the other cluster of a pair. They may arrive twice.
    Peer,
}

/// The content of a packet.
#[derive(Clone)]
pub enum Payload {
    /// A request from one node to another.
    Request {
        protocol: Protocol,
        from: NodeId,
        /// The machine may run another node by now.
        to: NodeId,
        message: Bytes,
    },
    /// The response to a request, or its failure.
    Response(Delivery),
}

/// The result of a request.
#[derive(Debug, Clone)]
pub enum Delivery {
    /// The response arrived.
    Response(Bytes),
    /// No node accepted the request.
    Refused,
    /// The connection broke after the request was sent.
    Disconnected,
}

/// A packet in transit.
#[derive(Clone)]
pub struct Packet {
    pub from: MachineId,
    pub to: MachineId,
    /// The number of the call.
    pub call: u64,
    pub payload: Payload,
}

/// The rates of faults, in per mille of all messages.
#[derive(Debug, Clone, Copy, Default)]
pub struct Conditions {
    pub lost: u64,
    pub delayed: u64,
    /// The longest delay, in milliseconds.
    pub delay_ms_max: u64,
    pub duplicated: u64,
    pub reordered: u64,
}

/// The network. Clones share it.
#[derive(Clone)]
pub struct Network(Arc<Mutex<State>>);

struct PendingCall {
    from: MachineId,
    to: MachineId,
    result: oneshot::Sender<Delivery>,
}

struct State {
    now: u64,
    random: Random,
    layout: Layout,
    trace: Trace,
    faults: Faults,
    conditions: Conditions,
    /// By arrival time, then in the order of sending.
    packets: BTreeMap<(u64, u64), Packet>,
    sent: u64,
    /// The number of packets that were sent before this tick.
    sent_before_tick: u64,
    calls: u64,
    pending: BTreeMap<u64, PendingCall>,
    /// When the last message of each channel arrives.
    channels: BTreeMap<(MachineId, MachineId, u8), u64>,
    /// The cut directions.
    cuts: BTreeSet<(MachineId, MachineId)>,
    down: BTreeSet<MachineId>,
    nodes: BTreeMap<NodeId, MachineId>,
}

impl Network {
    /// Creates a network without nodes.
    pub fn new(layout: Layout, random: Random, trace: Trace, faults: Faults) -> Self {
        Self(Arc::new(Mutex::new(State {
            now: 0,
            random,
            layout,
            trace,
            faults,
            conditions: Conditions::default(),
            packets: BTreeMap::new(),
            sent: 0,
            sent_before_tick: 0,
            calls: 0,
            pending: BTreeMap::new(),
            channels: BTreeMap::new(),
            cuts: BTreeSet::new(),
            down: BTreeSet::new(),
            nodes: BTreeMap::new(),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A node has started on a machine.
    pub fn start_node(&self, machine: MachineId, node: NodeId) {
        let mut state = self.state();
        state.down.remove(&machine);
        state.nodes.retain(|_, at| *at != machine);
        state.nodes.insert(node, machine);
    }

    /// The node on a machine has stopped or crashed. Half of its waiting callers are disconnected;
    /// the others time out.
    pub fn stop_node(&self, machine: MachineId) {
        let mut state = self.state();
        state.down.insert(machine);
        // Unread RPC requests are lost with their connection. Raft has to tolerate that messages
        // to the previous process arrive at the next.
        //
        // What the machine sent in this tick is lost, too: nobody has read its log since, so the
        // properties don't know yet what was committed.
        let sent_before_tick = state.sent_before_tick;
        state.packets.retain(|(_, number), packet| {
            let is_raft =
                matches!(packet.payload, Payload::Request { protocol: Protocol::Raft, .. });
            let is_observed = packet.from != machine || *number <= sent_before_tick;
            (packet.to != machine || is_raft) && is_observed
        });
        state.pending.retain(|_, pending| pending.from != machine);
        let waiting: Vec<(u64, MachineId)> = state
            .pending
            .iter()
            .filter(|(_, pending)| pending.to == machine)
            .map(|(call, pending)| (*call, pending.from))
            .collect();
        for (call, to) in waiting {
            if state.random.one_in(2) && !state.is_cut(machine, to) {
                let due = state.arrival(machine, to) + state.random.below(3);
                let payload = Payload::Response(Delivery::Disconnected);
                state.enqueue(due, Packet { from: machine, to, call, payload });
            }
        }
    }

    /// The machine of a node.
    pub fn machine_of(&self, node: NodeId) -> Option<MachineId> {
        self.state().nodes.get(&node).copied()
    }

    fn node_on(&self, machine: MachineId) -> Option<NodeId> {
        self.state().nodes.iter().find(|(_, at)| **at == machine).map(|(node, _)| *node)
    }

    /// Cuts or restores the direction from one machine to another.
    pub fn set_cut(&self, from: MachineId, to: MachineId, is_cut: bool) {
        let mut state = self.state();
        if is_cut {
            state.cuts.insert((from, to));
        } else {
            state.cuts.remove(&(from, to));
        }
    }

    /// Restores all connections.
    pub fn heal(&self) {
        self.state().cuts.clear();
    }

    /// Whether messages from one machine reach the other.
    pub fn reaches(&self, from: MachineId, to: MachineId) -> bool {
        let state = self.state();
        !state.is_cut(from, to) && !state.down.contains(&to)
    }

    /// Sets the rates of faults.
    pub fn set_conditions(&self, conditions: Conditions) {
        self.state().conditions = conditions;
    }

    /// Sends a request at once. The future returns the result.
    fn call(
        &self,
        from: MachineId,
        to: MachineId,
        channel: u8,
        payload: Payload,
    ) -> impl Future<Output = Delivery> + Send + 'static + use<> {
        let (sender, result) = oneshot::channel();
        let call = {
            let mut state = self.state();
            state.calls += 1;
            let call = state.calls;
            state.pending.insert(call, PendingCall { from, to, result: sender });
            state.send(channel, Packet { from, to, call, payload });
            call
        };
        let cancellation = CancelOnDrop { network: self.clone(), call };
        async move {
            let delivery = result.await.unwrap_or(Delivery::Disconnected);
            drop(cancellation);
            delivery
        }
    }

    /// Sends the response to a request.
    pub fn respond(&self, request: &Packet, delivery: Delivery) {
        let Packet { from, to, call, .. } = *request;
        let payload = Payload::Response(delivery);
        self.state().send(RPC_CHANNEL, Packet { from: to, to: from, call, payload });
    }

    /// Returns the requests that have arrived by now. Packets for paused machines wait.
    pub fn arrivals(&self, now: u64, is_paused: impl Fn(MachineId) -> bool) -> Vec<Packet> {
        let mut state = self.state();
        state.now = now;
        state.sent_before_tick = state.sent;
        let later = state.packets.split_off(&(now + 1, 0));
        let due = std::mem::replace(&mut state.packets, later);
        let mut requests = Vec::new();
        for ((_, number), packet) in due {
            let Packet { from, to, call, .. } = packet;
            if state.is_cut(from, to) {
                continue;
            }
            if is_paused(to) {
                // The packet waits in the machine's socket buffers.
                state.packets.insert((now + 1, number), packet);
                continue;
            }
            if state.down.contains(&to) {
                if matches!(packet.payload, Payload::Request { .. }) && !state.is_cut(to, from) {
                    let due = state.arrival(to, from) + state.random.below(2);
                    let payload = Payload::Response(Delivery::Refused);
                    state.enqueue(due, Packet { from: to, to: from, call, payload });
                }
                continue;
            }
            let (kind, hash) = packet.payload.summary();
            state.trace.record("arrives", &[from as u64, to as u64, call, kind, hash]);
            match packet.payload {
                Payload::Response(delivery) => {
                    if let Some(pending) = state.pending.remove(&call) {
                        // The caller may have stopped waiting.
                        let _ = pending.result.send(delivery);
                    }
                }
                Payload::Request { .. } => requests.push(packet),
            }
        }
        requests
    }
}

impl Payload {
    /// The kind and a hash, for the trace.
    fn summary(&self) -> (u64, u64) {
        let hash_of = |bytes: &[u8]| hash(bytes.len() as u64, bytes);
        match self {
            Self::Request { protocol: Protocol::Raft, message, .. } => (0, hash_of(message)),
            Self::Request { protocol: Protocol::Rpc, message, .. } => (1, hash_of(message)),
            Self::Response(Delivery::Response(message)) => (2, hash_of(message)),
            Self::Response(Delivery::Refused) => (3, 0),
            Self::Response(Delivery::Disconnected) => (4, 0),
            Self::Request { protocol: Protocol::Peer, message, .. } => (5, hash_of(message)),
        }
    }
}

impl State {
    fn is_cut(&self, from: MachineId, to: MachineId) -> bool {
        from != to && self.cuts.contains(&(from, to))
    }

    /// Draws when a message arrives that is sent now, and meets no fault.
    fn arrival(&mut self, from: MachineId, to: MachineId) -> u64 {
        self.now + 1 + self.random.below(2) + self.layout.delay_ms(from, to, &mut self.random)
    }

    fn enqueue(&mut self, due: u64, packet: Packet) {
        self.sent += 1;
        self.packets.insert((due, self.sent), packet);
    }

    fn send(&mut self, channel: u8, packet: Packet) {
        let Packet { from, to, .. } = packet;
        if self.is_cut(from, to) {
            return;
        }
        let Conditions { lost, delayed, delay_ms_max, duplicated, reordered } = self.conditions;
        if self.random.per_mille(lost) {
            return self.faults.count(Fault::MessageLost);
        }
        let mut due = self.arrival(from, to);
        if self.random.per_mille(delayed) {
            self.faults.count(Fault::MessageDelayed);
            due += self.random.within(5..delay_ms_max.max(6));
        }
        let last = self.channels.entry((from, to, channel)).or_default();
        if due < *last && self.random.per_mille(reordered) {
            self.faults.count(Fault::MessageReordered);
        } else {
            due = due.max(*last);
            *last = due;
        }
        let may_repeat = matches!(
            packet.payload,
            Payload::Request { protocol: Protocol::Raft | Protocol::Peer, .. }
        );
        if may_repeat && self.random.per_mille(duplicated) {
            self.faults.count(Fault::MessageDuplicated);
            let again = due + self.random.within(0..300);
            self.enqueue(again, packet.clone());
        }
        self.enqueue(due, packet);
    }
}

/// Removes a pending call when its future is dropped.
struct CancelOnDrop {
    network: Network,
    call: u64,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.network.state().pending.remove(&self.call);
    }
}

/// The channel of RPC requests and of all responses. Raft has channels 0 to 2.
const RPC_CHANNEL: u8 = 3;

/// A machine's connection to the network.
#[derive(Clone)]
pub struct NetworkInterface {
    pub network: Network,
    pub machine: MachineId,
    /// The node on the machine, set when it has started.
    pub node: Arc<OnceLock<NodeId>>,
}

impl NetworkInterface {
    /// Sends a message to a machine of the other cluster. `None` if it never had a node.
    pub fn send_to_peer(
        &self,
        machine: MachineId,
        message: Bytes,
    ) -> Option<impl Future<Output = Delivery> + Send + 'static + use<>> {
        let (from, to) = (*self.node.get()?, self.network.node_on(machine)?);
        let payload = Payload::Request { protocol: Protocol::Peer, from, to, message };
        Some(self.network.call(self.machine, machine, RPC_CHANNEL, payload))
    }

    /// Sends a request. `None` if the receiver never existed in this cluster.
    fn send(
        &self,
        to: NodeId,
        channel: u8,
        protocol: Protocol,
        message: Bytes,
    ) -> Option<impl Future<Output = Delivery> + Send + 'static + use<>> {
        let (from, machine) = (*self.node.get()?, self.network.machine_of(to)?);
        if !self.network.state().layout.is_same_cluster(self.machine, machine) {
            return None;
        }
        let payload = Payload::Request { protocol, from, to, message };
        Some(self.network.call(self.machine, machine, channel, payload))
    }
}

impl RpcTransport for NetworkInterface {
    fn call(
        &self,
        to: NodeId,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'static, Result<Bytes, RpcError>> {
        let call = self.send(to, RPC_CHANNEL, Protocol::Rpc, request);
        Box::pin(async move {
            let Some(call) = call else {
                return Err(RpcError::NotExecuted("the node is unknown".into()));
            };
            match tokio::time::timeout_at(deadline, call).await {
                Ok(Delivery::Response(response)) => Ok(response),
                Ok(Delivery::Refused) => Err(RpcError::NotExecuted("refused".into())),
                Ok(Delivery::Disconnected) => {
                    let reason = "disconnected".into();
                    Err(RpcError::OutcomeUnknown { reason, has_crashed: true })
                }
                Err(_) => Err(RpcError::outcome_unknown("no response in time")),
            }
        })
    }
}

impl RaftTransport for NetworkInterface {
    fn call(
        &self,
        to: NodeId,
        channel: RaftChannel,
        message: Vec<u8>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Vec<u8>, RaftTransportError>> {
        let channel = match channel {
            RaftChannel::Control => 0,
            RaftChannel::Log => 1,
            RaftChannel::Snapshot => 2,
        };
        let call = self.send(to, channel, Protocol::Raft, message.into());
        Box::pin(async move {
            let unreachable =
                |reason: &str| RaftTransportError::Unreachable { node: to, reason: reason.into() };
            let lost =
                |reason: &str| RaftTransportError::ResponseLost { node: to, reason: reason.into() };
            let Some(call) = call else { return Err(unreachable("the node is unknown")) };
            match tokio::time::timeout(timeout, call).await {
                Ok(Delivery::Response(response)) => Ok(response.to_vec()),
                Ok(Delivery::Refused) => Err(unreachable("refused")),
                Ok(Delivery::Disconnected) => Err(lost("disconnected")),
                Err(_) => Err(lost("no response in time")),
            }
        })
    }
}

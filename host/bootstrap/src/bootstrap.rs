//! The bootstrap protocol: nodes without a cluster agree on a new cluster and its creator.
//!
//! Two clusters instead of one would be the worst outcome of a start. It could happen if a node
//! created the cluster as soon as it sees a majority, because two nodes can see overlapping
//! majorities. So the nodes run single-decree Paxos. The value is the new cluster's id and the
//! node that creates it.
//!
//! A proposal starts late on purpose: when all expected nodes respond, or when a majority has
//! responded for the whole grace period. Two empty nodes are a majority of three, and the third
//! node may be the one with the data.
//!
//! The protocol can't know that an unreachable node has data, or that a disk was lost. So outside of
//! tests, a node proposes only on an operator's request.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use rand::{RngExt, SeedableRng, rngs::Xoshiro256PlusPlus};
use stead_model::{ClusterId, NodeId, RoundTrip};

use crate::{
    acceptor::AcceptorState,
    messages::{Ballot, Envelope, Message, NewCluster},
    proposal::{Progress, Proposal},
};

/// How many consecutive discoveries must find the same nodes before a proposal.
const STABLE_DISCOVERIES_MIN: u32 = 3;
/// How long a proposal may take.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);
/// How much later each node may propose than the node with the next lower id. The first
/// proposer can finish in that time.
const TURN_DELAY: Duration = Duration::from_secs(3);
/// How long a node waits after a failed proposal.
const RETRY_DELAY_MS: Range<u64> = 500..2_500;
/// The maximum number of nodes without a cluster.
const NODES_MAX: usize = 1_000;

/// The settings of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// This node.
    pub node: NodeId,
    /// How many nodes should be present when the cluster is created.
    pub expected_nodes: u32,
    /// Whether this node proposes a cluster without an operator's request.
    pub may_create: bool,
    /// Whether seeds are configured.
    pub has_seeds: bool,
    /// How long a majority waits for the remaining expected nodes.
    pub grace: Duration,
    /// The longest round trip between two nodes.
    pub round_trip: RoundTrip,
}

/// An event for the protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A discovery is complete: all seed addresses were queried.
    Discovered {
        /// The clusters that were found.
        clusters: BTreeSet<ClusterId>,
        /// The other nodes that are in no cluster.
        unclustered: BTreeSet<NodeId>,
    },
    /// A message arrived.
    Received(Envelope),
}

/// An action for the caller. Actions must be carried out in order: a message that follows
/// [`Action::Persist`] may only be sent once the state is durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Store the acceptor state durably, in place of the previous one.
    Persist(AcceptorState),
    /// Send a message. It may get lost.
    Send(Envelope),
    /// Join this cluster. The protocol has ended.
    Join(ClusterId),
    /// Create this cluster. The protocol has ended.
    Create(ClusterId),
}

/// What a node without a cluster waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitingFor {
    /// A cluster to join: this node may not create one.
    ClusterToJoin,
    /// A majority of the expected nodes.
    Majority {
        /// How many nodes respond, including this one.
        responding: usize,
    },
    /// The remaining expected nodes, while a majority responds.
    AllNodes {
        /// How many nodes respond, including this one.
        responding: usize,
        /// How long a majority has responded.
        waited: Duration,
    },
    /// Equal `expected-nodes` settings: another node has a different one.
    EqualSettings {
        /// The other node.
        node: NodeId,
        /// The other node's `expected-nodes` setting.
        expected_nodes: u32,
    },
    /// The node that was chosen to create the cluster.
    Creator(NodeId),
    /// The end of the agreement.
    Agreement,
}

/// The protocol state of one node.
#[derive(Debug)]
pub struct Bootstrap {
    settings: Settings,
    acceptor: AcceptorState,
    is_creation_requested: bool,
    /// The nodes without a cluster in the last discovery, including this node.
    nodes: BTreeSet<NodeId>,
    /// How many consecutive discoveries found the same nodes.
    stable_discoveries: u32,
    /// When a majority began to respond.
    majority_since: Option<Duration>,
    /// When the conditions for a proposal began to hold.
    ready_since: Option<Duration>,
    proposal: Option<Proposal>,
    /// The highest round seen in any message.
    round: u64,
    /// When the next proposal may start.
    retry_at: Duration,
    /// The chosen value, if this node's proposal was accepted.
    chosen: Option<NewCluster>,
    /// A node with a different `expected-nodes` setting, and that setting.
    differing: Option<(NodeId, u32)>,
    random: Xoshiro256PlusPlus,
    now: Duration,
    actions: Vec<Action>,
}

impl Bootstrap {
    /// Starts the protocol with the acceptor state that was stored last.
    #[must_use]
    pub fn new(settings: Settings, acceptor: AcceptorState, seed: u64) -> Self {
        Self {
            settings,
            acceptor,
            is_creation_requested: false,
            nodes: BTreeSet::from([settings.node]),
            stable_discoveries: 0,
            majority_since: None,
            ready_since: None,
            proposal: None,
            round: acceptor.promised.round,
            retry_at: Duration::ZERO,
            chosen: None,
            differing: None,
            random: Xoshiro256PlusPlus::seed_from_u64(seed),
            now: Duration::ZERO,
            actions: Vec::new(),
        }
    }

    /// Sets whether an operator asks this node to create a cluster. It takes effect with the next discovery.
    pub fn set_creation_requested(&mut self, is_requested: bool) {
        self.is_creation_requested = is_requested;
    }

    /// Handles an event. `now` is the time since any fixed moment.
    #[must_use = "the caller must carry out the actions"]
    pub fn handle(&mut self, input: Input, now: Duration) -> Vec<Action> {
        self.now = self.now.max(now);
        match input {
            Input::Discovered { clusters, unclustered } => match clusters.first() {
                Some(cluster) => self.actions.push(Action::Join(*cluster)),
                None => self.discovered(unclustered),
            },
            Input::Received(envelope) => self.received(envelope),
        }
        std::mem::take(&mut self.actions)
    }

    /// What the node waits for.
    #[must_use]
    pub fn waiting_for(&self) -> WaitingFor {
        let accepted = self.acceptor.accepted.map(|(_, value)| value);
        let chosen = self.chosen.or(accepted.filter(|value| !self.nodes.contains(&value.creator)));
        let responding = self.nodes.len();
        match (chosen, self.differing, self.majority_since) {
            _ if !self.may_propose() => WaitingFor::ClusterToJoin,
            (Some(value), ..) if value.creator != self.settings.node => {
                WaitingFor::Creator(value.creator)
            }
            (_, Some((node, expected_nodes)), _) => {
                WaitingFor::EqualSettings { node, expected_nodes }
            }
            (_, _, None) => WaitingFor::Majority { responding },
            (_, _, Some(since)) if !self.are_all_responding() => {
                WaitingFor::AllNodes { responding, waited: self.now.saturating_sub(since) }
            }
            _ => WaitingFor::Agreement,
        }
    }

    fn may_propose(&self) -> bool {
        self.settings.may_create || self.is_creation_requested
    }

    fn are_all_responding(&self) -> bool {
        self.nodes.len() >= self.expected_nodes()
    }

    fn expected_nodes(&self) -> usize {
        usize::try_from(self.settings.expected_nodes).unwrap_or(usize::MAX)
    }

    /// A majority of the expected nodes, or of the responding nodes if these are more.
    fn quorum(&self) -> usize {
        self.expected_nodes().max(self.nodes.len()) / 2 + 1
    }

    /// Whether this node is the whole cluster. With seeds configured, one discovery can't tell:
    /// other nodes may only be late.
    fn is_single_node(&self) -> bool {
        self.settings.expected_nodes == 1 && !self.settings.has_seeds
    }

    fn discovered(&mut self, mut nodes: BTreeSet<NodeId>) {
        nodes.insert(self.settings.node);
        while nodes.len() > NODES_MAX {
            nodes.pop_last();
        }
        let is_same = nodes == self.nodes;
        self.stable_discoveries =
            if is_same { self.stable_discoveries.saturating_add(1) } else { 1 };
        self.nodes = nodes;
        // If the node is still present, it reports its setting again.
        self.differing = self.differing.filter(|(node, _)| self.nodes.contains(node));

        let has_majority = self.nodes.len() >= self.quorum();
        self.majority_since = has_majority.then(|| self.majority_since.unwrap_or(self.now));
        let is_complete = self.majority_since.is_some_and(|since| {
            self.are_all_responding() || self.now.saturating_sub(since) >= self.settings.grace
        });
        let is_stable = self.stable_discoveries >= STABLE_DISCOVERIES_MIN || self.is_single_node();
        let is_ready = is_complete && is_stable && self.may_propose();
        self.ready_since = is_ready.then(|| self.ready_since.unwrap_or(self.now));
        self.advance();
    }

    /// Repeats messages that may have got lost, ends a proposal that timed out, and starts a new
    /// one when it is this node's turn.
    fn advance(&mut self) {
        if let Some(value) = self.chosen {
            self.send(value.creator, Message::Chosen { value });
            return;
        }
        if let Some(proposal) = &self.proposal {
            if self.now < proposal.deadline {
                self.send_requests();
                return;
            }
            self.abandon_proposal();
        }
        let Some(since) = self.ready_since else { return };
        let position = self.nodes.iter().position(|node| *node == self.settings.node).unwrap_or(0);
        let turn_delay = self.settings.round_trip.extend(TURN_DELAY, 6);
        let delay = turn_delay.saturating_mul(u32::try_from(position).unwrap_or(u32::MAX));
        let is_own_turn = self.is_creation_requested || self.now.saturating_sub(since) >= delay;
        if self.now >= self.retry_at && is_own_turn {
            self.start_proposal();
        }
    }

    fn start_proposal(&mut self) {
        let Some(round) = self.round.max(self.acceptor.promised.round).checked_add(1) else {
            return;
        };
        let node = self.settings.node;
        let ballot = Ballot { round, node };
        self.round = round;
        self.update_acceptor(|acceptor| acceptor.prepare(ballot));
        let Settings { expected_nodes, round_trip, .. } = self.settings;
        let deadline = self.now + round_trip.extend(PROPOSAL_TIMEOUT, 4);
        let mut proposal = Proposal::new(ballot, expected_nodes, self.quorum(), deadline);
        let progress = proposal.promised(node, self.acceptor.accepted);
        self.proposal = Some(proposal);
        self.send_requests();
        self.continue_proposal(progress);
    }

    fn abandon_proposal(&mut self) {
        self.proposal = None;
        let delay = Duration::from_millis(self.random.random_range(RETRY_DELAY_MS));
        self.retry_at = self.now + delay;
    }

    fn received(&mut self, envelope: Envelope) {
        let Envelope { from, to, message } = envelope;

        if to != self.settings.node || from == to {
            return;
        }
        match message {
            Message::Prepare { ballot, expected_nodes } if ballot.node == from => {
                self.round = self.round.max(ballot.round);
                let response = self.prepare(ballot, expected_nodes);
                self.send(from, response);
            }
            Message::Accept { ballot, value } if ballot.node == from => {
                self.round = self.round.max(ballot.round);
                let response = self.update_acceptor(|acceptor| acceptor.accept(ballot, value));
                self.send(from, response);
            }
            Message::Promise { ballot, accepted } => {
                if let Some(proposal) = self.proposal_mut(ballot) {
                    let progress = proposal.promised(from, accepted);
                    self.continue_proposal(progress);
                }
            }
            Message::Accepted { ballot } => {
                if let Some(proposal) = self.proposal_mut(ballot) {
                    let progress = proposal.accepted(from);
                    self.continue_proposal(progress);
                }
            }
            Message::Rejected { ballot, promised } => {
                self.round = self.round.max(promised.round);
                if self.proposal_mut(ballot).is_some() {
                    self.abandon_proposal();
                }
            }
            Message::ExpectedNodesDiffer { ballot, expected_nodes } => {
                if self.proposal_mut(ballot).is_some() {
                    self.differing = Some((from, expected_nodes));
                }
            }
            Message::Chosen { value } if value.creator == self.settings.node => {
                self.actions.push(Action::Create(value.id));
            }
            Message::Prepare { .. } | Message::Accept { .. } | Message::Chosen { .. } => {}
        }
    }

    /// The current proposal, if it has this ballot.
    fn proposal_mut(&mut self, ballot: Ballot) -> Option<&mut Proposal> {
        self.proposal.as_mut().filter(|proposal| proposal.ballot == ballot)
    }

    fn prepare(&mut self, ballot: Ballot, expected_nodes: u32) -> Message {
        if expected_nodes != self.settings.expected_nodes {
            self.differing = Some((ballot.node, expected_nodes));
            let expected_nodes = self.settings.expected_nodes;
            return Message::ExpectedNodesDiffer { ballot, expected_nodes };
        }
        self.update_acceptor(|acceptor| acceptor.prepare(ballot))
    }

    /// Has the acceptor handle a request. A changed state is persisted before the response is
    /// sent, so that a node keeps its promises through a restart.
    fn update_acceptor(&mut self, handle: impl FnOnce(&mut AcceptorState) -> Message) -> Message {
        let before = self.acceptor;
        let response = handle(&mut self.acceptor);
        assert!(self.acceptor.promised >= before.promised, "promised ballots only increase");
        if self.acceptor != before {
            self.actions.push(Action::Persist(self.acceptor));
        }
        response
    }

    fn continue_proposal(&mut self, progress: Progress) {
        match progress {
            Progress::Pending => {}
            Progress::Prepared { accepted } => {
                let value = accepted.unwrap_or_else(|| NewCluster {
                    id: ClusterId(self.random.random_range(1..=u128::MAX)),
                    creator: self.settings.node,
                });
                self.propose(value);
            }
            Progress::Chosen(value) => {
                self.proposal = None;
                if value.creator == self.settings.node {
                    self.actions.push(Action::Create(value.id));
                } else {
                    self.chosen = Some(value);
                    self.send(value.creator, Message::Chosen { value });
                }
            }
        }
    }

    /// Starts phase 2 of the current proposal.
    fn propose(&mut self, value: NewCluster) {
        let Some(ballot) = self.proposal.as_ref().map(|proposal| proposal.ballot) else { return };
        // This node may have promised a higher ballot since phase 1 began.
        let response = self.update_acceptor(|acceptor| acceptor.accept(ballot, value));
        if !matches!(response, Message::Accepted { .. }) {
            self.abandon_proposal();
            return;
        }
        let Some(proposal) = &mut self.proposal else { return };
        proposal.propose(value);
        let progress = proposal.accepted(self.settings.node);
        self.send_requests();
        self.continue_proposal(progress);
    }

    /// Sends the current proposal's requests to all nodes that haven't responded.
    fn send_requests(&mut self) {
        let Some(proposal) = &self.proposal else { return };
        for (to, request) in proposal.pending_requests(&self.nodes) {
            self.send(to, request);
        }
    }

    fn send(&mut self, to: NodeId, message: Message) {
        self.actions.push(Action::Send(Envelope { from: self.settings.node, to, message }));
    }
}

//! Failure detection beyond foca's regular probes: urgent probes, ring probes, and pauses of this
//! node itself.
//!
//! Foca probes one node per interval, in random order. In a cluster of ten, one in a hundred failed
//! nodes would not be probed for more than a second. So each node also probes its successor in the
//! order of node ids in every interval: together these ring probes cover all nodes.

use std::{sync::Arc, time::Duration};

use rand::seq::IteratorRandom;
use stead_model::NodeId;

use crate::{events::MembershipEvent, identity::Identity};

use super::{Phase, Swim, foca_adapter::GossipMessage, timers::Timer};

/// A probe outside the regular order, directly and through other nodes. There is at most one per
/// node, however often it is requested.
#[derive(Debug)]
pub(super) struct UrgentProbe {
    identity: Arc<Identity>,
    suspicion_timeout: Duration,
    has_response: bool,
    is_repeated: bool,
}

/// The current probe of this node's successor.
#[derive(Debug)]
pub(super) struct RingProbe {
    identity: Arc<Identity>,
    has_response: bool,
}

impl Swim {
    pub(super) fn probe_now(&mut self, node: NodeId) {
        if self.phase != Phase::Running || self.cluster.is_none() {
            return;
        }
        let Some(identity) = self.view.alive(node).map(Arc::clone) else { return };
        if self.start_urgent_probe(identity, self.config.urgent_suspicion_timeout) {
            self.counters.urgent_probes += 1;
        }
    }

    /// Removes a message's reports that other live nodes are down, and probes these nodes instead. Returns
    /// whether the message has changed.
    ///
    /// A region that was cut off has declared all other nodes down, and spreads that when it returns. In one
    /// room, their refutations arrive at once. Between regions, healthy leaders would be replaced meanwhile.
    pub(super) fn withhold_reports(&mut self, message: &mut GossipMessage) -> bool {
        let (sender, mut reported) = (message.header.src.gossip, Vec::new());
        message.updates.retain(|update| {
            // A node that leaves reports itself.
            if update.state() != foca::State::Down || update.id().gossip == sender {
                return true;
            }
            let known = self.foca.at_address_of(update.id()).map(foca::Member::id);
            let doubted = known.filter(|known| *known <= update.id() && self.foca.is_alive(known));
            reported.extend(doubted.cloned());
            doubted.is_none()
        });
        for identity in &reported {
            if !self.urgent_probes.contains_key(&identity.node) {
                self.probe_now(identity.node);
                // The node may have a new incarnation, which ignores probes of the old one.
                let result = self.foca.announce(identity.clone());
                self.log_error(result);
            }
        }
        !reported.is_empty()
    }

    /// Starts an urgent probe. Returns false if one is running; it then gets the shorter timeout.
    fn start_urgent_probe(&mut self, identity: Arc<Identity>, suspicion_timeout: Duration) -> bool {
        let node = identity.node;
        if let Some(probe) = self.urgent_probes.get_mut(&node) {
            probe.suspicion_timeout = probe.suspicion_timeout.min(suspicion_timeout);
            return false;
        }
        self.probe_with_helpers(&identity);
        let probe =
            UrgentProbe { identity, suspicion_timeout, has_response: false, is_repeated: false };
        self.urgent_probes.insert(node, probe);
        self.arm_urgent_probe(node);
        true
    }

    fn arm_urgent_probe(&mut self, node: NodeId) {
        let half = self.config.urgent_probe_timeout / 2;
        self.timers.arm(self.now + half, Timer::UrgentProbe { node });
    }

    /// Repeats an unanswered probe after half of its timeout, in case a packet was lost. At the end
    /// of the timeout, suspects the node.
    pub(super) fn check_urgent_probe(&mut self, node: NodeId) {
        let Some(probe) = self.urgent_probes.get_mut(&node) else { return };
        let identity = Arc::clone(&probe.identity);
        let (has_response, suspicion_timeout) = (probe.has_response, probe.suspicion_timeout);
        if !std::mem::replace(&mut probe.is_repeated, true) {
            if !has_response {
                self.probe_with_helpers(&identity);
            }
            return self.arm_urgent_probe(node);
        }
        self.urgent_probes.remove(&node);
        if !has_response {
            let result = self.foca.suspect(&identity, suspicion_timeout);
            self.log_error(result);
            let result = self.foca.gossip();
            self.log_error(result);
        }
    }

    fn probe_with_helpers(&mut self, target: &Identity) {
        let helpers = self.random_alive_members(self.config.indirect_probes, Some(target));
        let result = self.foca.probe(target, &helpers);
        self.log_error(result);
        self.run_foca_requests();
    }

    /// Up to `max` random members that are not down, without `except`.
    pub(super) fn random_alive_members(
        &mut self,
        max: usize,
        except: Option<&Identity>,
    ) -> Vec<Identity> {
        let alive = self.foca.members().filter(|member| member.state() != foca::State::Down);
        let others = alive.map(foca::Member::id).filter(|id| Some(*id) != except);
        others.cloned().sample(&mut self.random, max)
    }

    pub(super) fn probe_successor(&mut self) {
        self.timers.arm(self.now + self.config.probe_interval, Timer::RingProbe);
        self.ring_probe = None;
        self.replace_incarnation_after_duplicate();
        // A single other node is probed in every interval anyway.
        if self.phase != Phase::Running || self.foca.alive_members() < 2 {
            return;
        }
        let Some(identity) = self.view.successor(self.own.node).map(Arc::clone) else { return };
        let result = self.foca.probe(&identity, &[]);
        self.log_error(result);
        self.ring_probe = Some(RingProbe { identity, has_response: false });
        self.timers.arm(self.now + self.config.probe_timeout, Timer::RingProbeTimeout);
    }

    /// Probes the successor through other nodes too if it has not responded.
    pub(super) fn check_ring_probe(&mut self) {
        if let Some(RingProbe { identity, has_response: false }) = self.ring_probe.take() {
            self.start_urgent_probe(identity, self.config.suspicion_timeout);
        }
    }

    /// Records that a node is alive.
    pub(super) fn record_response(&mut self, identity: &Identity) {
        if let Some(probe) = self.urgent_probes.get_mut(&identity.node) {
            probe.has_response |= *probe.identity == *identity;
        }
        if let Some(probe) = &mut self.ring_probe {
            probe.has_response |= *probe.identity == *identity;
        }
    }

    /// Discards pending probes and extends suspicions, because this node was suspended for at least
    /// `lateness` and could not receive responses.
    pub(super) fn resume_after_pause(&mut self, lateness: Duration) {
        self.publish(MembershipEvent::Paused { at_least: lateness });
        let result = self.foca.excuse_pending_probe();
        self.log_error(result);
        self.urgent_probes.clear();
        self.ring_probe = None;
        let (now, config) = (self.now, &self.config);
        self.timers.postpone(|timer, at| match timer {
            Timer::Foca(foca::Timer::ChangeSuspectToDown { .. }) => {
                at.max(now + config.suspicion_timeout)
            }
            Timer::Foca(foca::Timer::ProbeRandomMember(_)) => at.max(now + config.probe_timeout),
            _ => at.max(now),
        });
        if self.phase == Phase::Running {
            // Nodes that have declared this node down tell it in their responses. It then rejoins.
            for member in self.random_alive_members(self.config.indirect_probes, None) {
                let result = self.foca.announce(member);
                self.log_error(result);
            }
            let result = self.foca.notify_suspects(self.config.addresses_max);
            self.log_error(result);
        }
        self.run_foca_requests();
    }
}

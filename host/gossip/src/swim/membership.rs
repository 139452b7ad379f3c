//! Membership of this node: entering the cluster, exchanging gossip, replacing superseded
//! incarnations, and leaving.

use std::{net::SocketAddr, sync::Arc};

use foca::Message;
use stead_model::ClusterId;

use crate::{
    events::MembershipEvent,
    identity::{EPOCH_MAX, Identity},
    packet::{Packet, Superseded},
};

use super::{Phase, Swim, foca_adapter::GossipMessage, timers::Timer};

impl Swim {
    pub(super) fn start_membership(&mut self, cluster: ClusterId) {
        self.cluster = Some(cluster);
        self.timers.arm(self.now + self.config.reconnect_interval, Timer::Reconnect);
        self.timers.arm(self.now + self.config.probe_interval, Timer::RingProbe);
        self.identify_seeds();
    }

    /// Checks a message from this cluster and passes it to foca.
    pub(super) fn receive_gossip(&mut self, from: SocketAddr, body: &[u8]) {
        let Some(mut message) = GossipMessage::decode(body) else {
            self.counters.dropped.invalid += 1;
            return;
        };
        let sender = &message.header.src;
        if sender.gossip == self.own.gossip {
            self.counters.dropped.own_address += 1;
            let (address, node) = (sender.gossip, sender.node);
            if node != self.own.node {
                self.report_incompatible(from, || {
                    format!(
                        "node {node} advertises {address}, which is this node's own gossip \
                         address; correct the advertised address of one of the two"
                    )
                });
            }
            return;
        }
        if self.exceeds_address_limit(&message) {
            self.counters.dropped.too_many_addresses += 1;
            return;
        }
        if let Some(later) = self.foca.at_address_of(sender).filter(|known| known.id() > sender) {
            let (node, epoch, by_epoch) = (sender.node, sender.epoch, later.id().epoch);
            self.counters.dropped.superseded += 1;
            let Some(cluster) = self.cluster else { return };
            let superseded = Superseded { node, epoch, by_epoch };
            self.send(sender.gossip, &Packet::Superseded { cluster, superseded });
            return;
        }
        let is_duplicate = sender.node == self.own.node && sender.epoch >= self.own.epoch;
        if is_duplicate && self.report_limiter.permit(from, self.now) {
            self.publish(MembershipEvent::DuplicateNode(Arc::new(sender.clone())));
        }
        if self.config.verifies_reports && self.withhold_reports(&mut message) {
            match message.encode() {
                Ok(body) => self.pass_to_foca(&body),
                Err(error) => self.log_error(Err(error)),
            }
        } else {
            self.pass_to_foca(body);
        }
        let sender = &message.header.src;
        if self.foca.is_alive(sender) {
            self.record_response(sender);
            if let Message::ForwardedAck { origin, .. } = &message.header.message {
                self.record_response(origin);
            }
        }
    }

    fn pass_to_foca(&mut self, body: &[u8]) {
        match self.foca.handle_data(body) {
            Ok(()) => {}
            Err(
                foca::Error::DataTooBig
                | foca::Error::IndirectForOurselves
                | foca::Error::MalformedPacket
                | foca::Error::Decode(_)
                | foca::Error::CustomBroadcast(_),
            ) => self.counters.dropped.invalid += 1,
            Err(foca::Error::DataFromOurselves) => self.counters.dropped.own_address += 1,
            Err(
                error @ (foca::Error::NotUndead
                | foca::Error::SameIdentity
                | foca::Error::NotConnected
                | foca::Error::IncompleteProbeCycle
                | foca::Error::Encode(_)
                | foca::Error::InvalidConfig),
            ) => self.log_error(Err(error)),
        }
        self.run_foca_requests();
    }

    fn exceeds_address_limit(&self, message: &GossipMessage) -> bool {
        let known = self.foca.members().len();
        let max = self.config.addresses_max;
        if known + message.updates.len() < max {
            return false;
        }
        let named = message.updates.iter().map(foca::Member::id).chain([&message.header.src]);
        let new = named.filter(|id| self.foca.at_address_of(id).is_none()).count();
        new > 0 && known + new > max
    }

    /// Continues in a new incarnation, because another node knows a later one at this address.
    /// At most once per probe interval: two nodes that advertise the same address would otherwise
    /// flood the cluster.
    pub(super) fn replace_superseded(&mut self, superseded: Superseded) {
        let Superseded { node, epoch, by_epoch } = superseded;
        let is_current = (node, epoch) == (self.own.node, self.own.epoch);
        let interval = self.config.probe_interval;
        let is_repeated = self.superseded_at.is_some_and(|at| self.now < at + interval);
        if !is_current || is_repeated || !(epoch..EPOCH_MAX).contains(&by_epoch) {
            self.counters.dropped.unrequested += 1;
            return;
        }
        self.superseded_at = Some(self.now);
        self.start_next_incarnation(by_epoch);
    }

    /// Continues in a new incarnation after a duplicate of this node has stopped. Other nodes
    /// consider this node down, because the duplicate's incarnation was later. While the duplicate
    /// is alive, nothing is done: one of the two has to stop.
    pub(super) fn replace_incarnation_after_duplicate(&mut self) {
        if self.phase != Phase::Running {
            return;
        }
        let own = &self.own;
        let is_duplicate =
            |id: &Identity| id.node == own.node && id.gossip != own.gossip && id.epoch >= own.epoch;
        let duplicates = self.foca.members().filter(|member| is_duplicate(member.id()));
        let latest = duplicates.max_by_key(|member| member.id().epoch);
        if let Some(latest) = latest.filter(|member| member.state() == foca::State::Down) {
            self.start_next_incarnation(latest.id().epoch);
        }
    }

    fn start_next_incarnation(&mut self, after_epoch: u64) {
        let result = self.foca.start_next_incarnation(after_epoch);
        self.log_error(result);
    }

    pub(super) fn leave(&mut self) {
        if self.phase != Phase::Running {
            return;
        }
        self.timers.clear();
        self.identify_requests.clear();
        self.urgent_probes.clear();
        self.phase = Phase::Leaving { messages_left: self.config.leave_messages };
        if self.cluster.is_none() || self.random_alive_members(1, None).is_empty() {
            return self.finish_leaving();
        }
        let result = self.foca.leave();
        self.log_error(result);
        self.run_foca_requests();
        // Foca has armed timers for a running member.
        self.timers.clear();
        self.timers.arm(self.now + self.config.leave_interval, Timer::LeaveMessage);
    }

    pub(super) fn send_leave_message(&mut self) {
        let Phase::Leaving { messages_left } = self.phase else { return };
        let messages_left = messages_left.saturating_sub(1);
        if messages_left == 0 {
            return self.finish_leaving();
        }
        self.phase = Phase::Leaving { messages_left };
        let result = self.foca.gossip();
        self.log_error(result);
        self.run_foca_requests();
        self.timers.arm(self.now + self.config.leave_interval, Timer::LeaveMessage);
    }

    fn finish_leaving(&mut self) {
        self.phase = Phase::Left;
        self.timers.clear();
        self.publish(MembershipEvent::Left);
    }
}

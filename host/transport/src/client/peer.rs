//! A node that this node calls.

use std::{net::SocketAddr, sync::Arc, time::Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use stead_model::{NodeId, Region};
use tokio::{sync::oneshot, time::timeout_at};
use tokio_util::sync::CancellationToken;

use super::{
    call_queue::Cancelled,
    channel::{ChannelStatus, PeerChannel, Signal},
};
use crate::{CallError, Channel, ChannelLimits, DisconnectReason, PeerLink, PerChannel};

#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    address: Mutex<SocketAddr>,
    region: Mutex<Option<Region>>,
    channels: PerChannel<PeerChannel>,
    /// Cancelled when the peer is removed or this node stops.
    pub(crate) removed: CancellationToken,
}

impl Peer {
    pub(crate) fn new(
        node: NodeId,
        address: SocketAddr,
        limits: &PerChannel<ChannelLimits>,
        removed: CancellationToken,
    ) -> Self {
        let channels =
            PerChannel::from_fn(|channel| PeerChannel::new(node, channel, *limits.get(channel)));
        Self { node, address: Mutex::new(address), region: Mutex::default(), channels, removed }
    }

    pub(super) fn channel(&self, channel: Channel) -> &PeerChannel {
        self.channels.get(channel)
    }

    fn channels(&self) -> impl Iterator<Item = &PeerChannel> {
        Channel::ALL.into_iter().map(|channel| self.channels.get(channel))
    }

    /// All channels but the control channel.
    pub(super) fn data_channels(&self) -> impl Iterator<Item = &PeerChannel> {
        self.channels().filter(|channel| channel.channel != Channel::Control)
    }

    pub(super) fn address(&self) -> SocketAddr {
        *self.address.lock()
    }

    /// Sets the peer's address. A changed address closes the connections to the old one.
    pub(crate) fn set_address(&self, address: SocketAddr) {
        let before = std::mem::replace(&mut *self.address.lock(), address);
        if before != address {
            let reason = DisconnectReason::AddressChanged(address);
            self.channels().for_each(|channel| channel.signal(Signal::Disconnect(reason.clone())));
        }
    }

    pub(super) fn set_region(&self, region: Option<Region>) {
        *self.region.lock() = region;
    }

    pub(crate) fn link(&self) -> PeerLink {
        let round_trip = self.channel(Channel::Control).round_trip();
        PeerLink { node: self.node, region: self.region.lock().clone(), round_trip }
    }

    /// The peer has connected to this node, in the process with this epoch.
    pub(crate) fn mark_alive(&self, epoch: u64) {
        self.channels().for_each(|channel| channel.mark_peer_alive(epoch));
    }

    /// Refuses new calls. Sent calls may still complete.
    pub(crate) fn drain(&self) {
        self.channels().for_each(PeerChannel::drain);
    }

    pub(crate) fn status(&self, channel: Channel) -> ChannelStatus {
        self.channel(channel).status()
    }
}

/// A call whose result is awaited. Dropping it cancels the call.
pub(crate) struct PendingCall {
    peer: Arc<Peer>,
    channel: Channel,
    id: u64,
    result: oneshot::Receiver<Result<Bytes, CallError>>,
    deadline: Instant,
    is_done: bool,
}

impl PendingCall {
    /// Queues a call.
    pub(crate) fn start(
        peer: Arc<Peer>,
        channel: Channel,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Self, CallError> {
        if deadline <= Instant::now() {
            return Err(CallError::NotSentInTime { node: peer.node, channel });
        }
        let (caller, result) = oneshot::channel();
        // If the control channel finds the peer unreachable, the others needn't try.
        let id = peer.channel(channel).enqueue(payload, caller, || match channel {
            Channel::Control => None,
            Channel::Log | Channel::Bulk | Channel::Requests => {
                peer.channel(Channel::Control).unreachable_reason()
            }
        })?;
        Ok(Self { peer, channel, id, result, deadline, is_done: false })
    }

    pub(crate) async fn result(mut self) -> Result<Bytes, CallError> {
        let result = timeout_at(self.deadline.into(), &mut self.result).await;
        self.is_done = true;
        let (node, channel) = (self.peer.node, self.channel);
        // The sender is dropped without a result only together with the whole transport.
        let stopped =
            || CallError::Disconnected { node, channel, reason: DisconnectReason::Stopped };
        match result {
            Ok(result) => result.unwrap_or_else(|_| Err(stopped())),
            Err(_) => match self.peer.channel(channel).cancel(self.id) {
                Cancelled::Queued => Err(CallError::NotSentInTime { node, channel }),
                Cancelled::Sent => Err(CallError::ResponseTimeout { node, channel }),
                // The result arrived at the moment of the deadline.
                Cancelled::Completed => (&mut self.result).await.unwrap_or_else(|_| Err(stopped())),
            },
        }
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        if !self.is_done {
            self.peer.channel(self.channel).cancel(self.id);
        }
    }
}

//! The task of one channel to one peer: connects, exchanges frames, and reconnects.

use std::{net::SocketAddr, sync::Arc};

use stead_model::Backoff;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

use super::{
    Peer,
    channel::{PeerChannel, Signal},
};
use crate::{
    Channel, DisconnectKind, DisconnectReason, PeerEvent,
    backoff::jittered_delay,
    frame::Frame,
    frame_stream::{FrameReader, FrameWriter},
    handshake::{ClientConnection, connect},
    liveness::{LivenessTimeouts, TrafficMeter, watch},
    shared::Shared,
};

/// Keeps one channel to a peer connected, until the peer is removed or this node stops.
pub(crate) async fn run(shared: Arc<Shared>, peer: Arc<Peer>, kind: Channel) {
    let channel = peer.channel(kind);
    let _close = CloseOnDrop { shared: &shared, channel };
    let task = ChannelTask { shared: &shared, peer: &peer, channel, kind, reported: None };
    peer.removed.run_until_cancelled(task.run()).await;
}

/// Fails the remaining calls when the task ends, also by a panic.
struct CloseOnDrop<'a> {
    shared: &'a Shared,
    channel: &'a PeerChannel,
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.channel.set_closed(match self.shared.is_stopping() {
            true => &DisconnectReason::Stopped,
            false => &DisconnectReason::PeerRemoved,
        });
    }
}

struct ChannelTask<'a> {
    shared: &'a Shared,
    peer: &'a Peer,
    channel: &'a PeerChannel,
    kind: Channel,
    /// The last reported kind of failure; `None` while the peer is connected.
    reported: Option<DisconnectKind>,
}

impl ChannelTask<'_> {
    async fn run(mut self) {
        let timing = self.shared.config.timing;
        let mut backoff = Backoff::new(timing.backoff_min, timing.backoff_max);
        if self.kind != Channel::Control {
            tokio::select! {
                () = self.channel.wait_for_first_call() => {}
                () = self.shared.stopping.cancelled() => return,
            }
        }
        while self.channel.begin_connecting() {
            let address = self.peer.address();
            let connected = tokio::select! {
                connected = connect(self.shared, self.peer.node, address, self.kind) => connected,
                reason = self.disconnect_signal() => Err(reason),
                () = self.shared.stopping.cancelled() => return,
            };
            let (reason, connected_for) = match connected {
                Ok(connection) => {
                    let start = Instant::now();
                    self.connected(address, &connection);
                    (self.exchange_frames(connection).await, Some(start.elapsed()))
                }
                Err(reason) => (reason, None),
            };
            if reason == DisconnectReason::Stopped {
                return;
            }
            self.log_disconnect(&reason, connected_for.is_some());
            // After a stable connection the peer is probably back at once.
            let was_stable = connected_for.is_some_and(|time| time >= timing.backoff_max)
                && reason.kind() != DisconnectKind::Unresponsive;
            let reconnects_now = was_stable
                || matches!(
                    reason,
                    DisconnectReason::AddressChanged(_) | DisconnectReason::PeerRestarted(_)
                );
            self.disconnected(reason, reconnects_now);
            if reconnects_now {
                backoff.reset();
                continue;
            }
            tokio::select! {
                () = sleep(jittered_delay(&mut backoff)) => {}
                _ = self.channel.next_signal() => backoff.reset(),
                () = self.shared.stopping.cancelled() => return,
            }
        }
    }

    fn connected(&mut self, address: SocketAddr, connection: &ClientConnection) {
        let (node, epoch) = (self.peer.node, connection.epoch);
        self.channel.set_connected(epoch, connection.payload_max as usize, connection.window);
        if self.kind != Channel::Control {
            debug!(node = %node.short(), channel = %self.kind, "connected");
            return;
        }
        info!(node = %node.short(), epoch, %address, "connected to a peer");
        self.reported = None;
        let region = &connection.link.region;
        self.peer.set_region(region.clone());
        if self.shared.config.is_other_region(region.as_ref()) {
            // Otherwise a new leader's first append would wait three round trips for a connection.
            self.peer.channel(Channel::Log).connect_in_advance();
            self.peer.channel(Channel::Requests).connect_in_advance();
        }
        let protocol = connection.protocol;
        self.shared.events.push(PeerEvent::Connected { node, epoch, address, protocol });
        self.peer.data_channels().for_each(|channel| channel.signal(Signal::ConnectNow));
    }

    fn log_disconnect(&self, reason: &DisconnectReason, was_connected: bool) {
        let (node, channel) = (self.peer.node.short(), self.kind);
        match reason.kind() {
            DisconnectKind::ProtocolError => warn!(%node, %channel, %reason, "disconnected"),
            _ if was_connected => info!(%node, %channel, %reason, "disconnected"),
            _ => debug!(%node, %channel, %reason, "can't connect"),
        }
    }

    fn disconnected(&mut self, reason: DisconnectReason, reconnects_now: bool) {
        let (node, kind) = (self.peer.node, reason.kind());
        self.channel.set_disconnected(&reason, reconnects_now);
        if self.kind != Channel::Control {
            return;
        }
        if kind == DisconnectKind::Unresponsive {
            // The other channels have longer timeouts and would notice later.
            for channel in self.peer.data_channels() {
                channel.signal(Signal::Disconnect(reason.clone()));
            }
        }
        if self.reported != Some(kind) {
            self.reported = Some(kind);
            self.shared.events.push(PeerEvent::Unreachable { node, kind, reason });
        }
    }

    async fn disconnect_signal(&self) -> DisconnectReason {
        loop {
            match self.channel.next_signal().await {
                Signal::ConnectNow => {}
                Signal::Disconnect(reason) => return reason,
            }
        }
    }

    /// Sends requests and receives responses until the connection ends.
    async fn exchange_frames(&self, connection: ClientConnection) -> DisconnectReason {
        let config = &self.shared.config;
        let payload_max = config.limits.get(self.kind).payload_bytes_max;
        let meter = TrafficMeter::default();
        let mut reader = FrameReader::new(connection.read, payload_max, &meter, &connection.link);
        let mut writer = FrameWriter::new(connection.write, &meter, &connection.link);
        let receive = async {
            let mut peer_is_stopping = false;
            loop {
                let frame = match reader.next().await {
                    Ok(frame) => frame,
                    Err(_) if peer_is_stopping => return DisconnectReason::PeerStopping,
                    Err(error) => return error.into(),
                };
                peer_is_stopping |= frame == Frame::Goodbye;
                if let Err(reason) = self.channel.receive(frame) {
                    return reason;
                }
            }
        };
        let (interval, idle) = match self.kind {
            Channel::Control => {
                (config.timing.control_ping_interval, config.timing.control_idle_timeout)
            }
            Channel::Log | Channel::Bulk | Channel::Requests => {
                (config.timing.ping_interval, config.timing.idle_timeout)
            }
        };
        let timeouts = LivenessTimeouts { interval, idle, write: config.timing.write_timeout };
        // Receiving comes first: after a suspension of this process, waiting data is read before
        // the liveness check. It also comes before writing: a goodbye of the peer is a better
        // reason than the failed write after it.
        tokio::select! {
            biased;
            reason = receive => reason,
            reason = writer.run(self.channel) => reason,
            reason = self.disconnect_signal() => reason,
            reason = watch(timeouts, &meter, || self.channel.send_ping()) => reason,
        }
    }
}

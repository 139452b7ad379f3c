//! The transport's configuration.

use std::{sync::Arc, time::Duration};

use stead_model::{ClusterId, LinkDelays, NodeId, Region, RoundTrip};

use crate::{
    BlockedPeers, Channel, ConnectionSecurity, PerChannel, PlainTcp, StartError,
    frame::HEADER_BYTES,
};

/// The oldest protocol version that this release supports.
pub const PROTOCOL_VERSION_MIN: u16 = 1;
/// The newest protocol version that this release supports.
pub const PROTOCOL_VERSION_MAX: u16 = 1;

/// A range of protocol versions. A release supports its own version and that of the release
/// before, so that a cluster can be upgraded node by node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProtocolVersions {
    /// The oldest version.
    pub min: u16,
    /// The newest version.
    pub max: u16,
}

impl ProtocolVersions {
    /// The versions that this release supports.
    pub const SUPPORTED: Self = Self { min: PROTOCOL_VERSION_MIN, max: PROTOCOL_VERSION_MAX };

    /// The newest version that is in both ranges.
    #[must_use]
    pub fn newest_common(self, other: Self) -> Option<u16> {
        let newest = self.max.min(other.max);
        (newest >= self.min && newest >= other.min).then_some(newest)
    }
}

/// The limits of one connection. The server announces its limits in the handshake, and the
/// client keeps to the lower ones of both nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChannelLimits {
    /// The largest payload of a request or response.
    pub payload_bytes_max: u32,
    /// The flow-control window: unanswered calls.
    pub window_calls: u32,
    /// The flow-control window: bytes of unanswered calls. At least one largest payload.
    pub window_bytes: u64,
    /// Calls that may wait for the window. Further calls fail with
    /// [`CallError::QueueFull`](crate::CallError::QueueFull).
    pub queue_calls_max: usize,
    /// Bytes of calls that may wait for the window.
    pub queue_bytes_max: u64,
    /// Bytes of responses that may wait to be sent. Further responses are dropped, and their
    /// callers get an error.
    pub response_queue_bytes_max: u64,
}

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
/// Added to byte limits, because each payload also counts its header.
const HEADER_ALLOWANCE: u64 = 64 * KIB;
/// The round trip for which a window needs its default number of calls once more.
const WINDOW_ROUND_TRIP_MS: u128 = 25;
/// The most by which round trips multiply the calls of a window.
const WINDOW_FACTOR_MAX: u32 = 8;

impl ChannelLimits {
    /// The default limits of a channel.
    #[must_use]
    pub fn for_channel(channel: Channel) -> Self {
        let limits = |payload_mib: u64, window_calls: u32, window_mib: u64| Self {
            payload_bytes_max: u32::try_from(payload_mib * MIB).unwrap_or(u32::MAX),
            window_calls,
            window_bytes: window_mib * MIB + HEADER_ALLOWANCE,
            queue_calls_max: window_calls as usize,
            queue_bytes_max: window_mib * MIB,
            response_queue_bytes_max: window_mib * MIB,
        };
        match channel {
            Channel::Control => limits(1, 1_024, 8),
            Channel::Log => limits(16, 1_024, 64),
            Channel::Bulk => limits(4, 16, 32),
            Channel::Requests => limits(8, 4_096, 64),
        }
    }

    /// Raises the limits where necessary, so that payloads of `bytes` are possible.
    #[must_use]
    pub fn with_payload_bytes(self, bytes: u32) -> Self {
        let payload_bytes_max = self.payload_bytes_max.max(bytes);
        let least = u64::from(payload_bytes_max) + HEADER_ALLOWANCE;
        Self {
            payload_bytes_max,
            window_bytes: self.window_bytes.max(least),
            queue_bytes_max: self.queue_bytes_max.max(least),
            response_queue_bytes_max: self.response_queue_bytes_max.max(least),
            ..self
        }
    }

    /// Allows more calls, because each stays in the window for a round trip. The limits of bytes stay: they
    /// bound memory, and exceed what the system's buffers let a connection have in flight.
    fn with_round_trip(self, round_trip: RoundTrip) -> Self {
        let factor = 1 + round_trip.0.as_millis().div_ceil(WINDOW_ROUND_TRIP_MS);
        let factor = u32::try_from(factor).unwrap_or(u32::MAX).min(WINDOW_FACTOR_MAX);
        Self {
            window_calls: self.window_calls.saturating_mul(factor),
            queue_calls_max: self.queue_calls_max.saturating_mul(factor as usize),
            ..self
        }
    }

    fn check(&self, channel: Channel) -> Result<(), String> {
        let Self { payload_bytes_max, .. } = *self;
        if payload_bytes_max == 0 || payload_bytes_max > PAYLOAD_BYTES_MAX {
            return Err(format!(
                "the {channel} channel's largest payload is {payload_bytes_max} bytes; it must be \
                 from 1 to {PAYLOAD_BYTES_MAX}"
            ));
        }
        if self.window_calls == 0 || self.queue_calls_max == 0 {
            return Err(format!("the {channel} channel's window and queue must hold a call"));
        }
        let payload = u64::from(payload_bytes_max);
        if self.window_bytes < payload + HEADER_BYTES as u64 || self.queue_bytes_max < payload {
            return Err(format!(
                "the {channel} channel's window and queue must hold a payload of {payload} bytes"
            ));
        }
        Ok(())
    }
}

/// Timeouts, intervals and delays.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The timeout for opening and securing a TCP connection.
    pub connect_timeout: Duration,
    /// The timeout for a whole handshake, so that single slow bytes don't prolong it.
    pub handshake_timeout: Duration,
    /// The time between two pings on the control channel.
    pub control_ping_interval: Duration,
    /// The time after which a silent control connection is closed. At least two ping
    /// intervals; four are better.
    pub control_idle_timeout: Duration,
    /// The time between two pings on the other channels.
    pub ping_interval: Duration,
    /// The time after which a silent connection of another channel is closed.
    pub idle_timeout: Duration,
    /// The time after which a connection is closed that can't send its pending data.
    pub write_timeout: Duration,
    /// The time after which the server closes a silent connection. Longer than the clients'
    /// ping intervals.
    pub server_idle_timeout: Duration,
    /// The delay after the first failed attempt to connect. It doubles with each further
    /// failure.
    pub backoff_min: Duration,
    /// The longest delay between two attempts to connect.
    pub backoff_max: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(2),
            control_ping_interval: Duration::from_millis(100),
            control_idle_timeout: Duration::from_millis(300),
            ping_interval: Duration::from_secs(1),
            idle_timeout: Duration::from_secs(5),
            write_timeout: Duration::from_secs(10),
            server_idle_timeout: Duration::from_secs(10),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(1),
        }
    }
}

impl Timing {
    fn with_round_trip(self, round_trip: RoundTrip) -> Self {
        // Pings don't wait for pongs, so distance alone causes no silence after the first pong. But TCP
        // needs more than a round trip to replace a lost packet.
        let after_loss = |base| round_trip.extend(base, 2);
        Self {
            connect_timeout: after_loss(self.connect_timeout),
            // One round trip for TLS and one for the hello; a packet of each may be lost.
            handshake_timeout: round_trip.extend(self.handshake_timeout, 4),
            control_idle_timeout: after_loss(self.control_idle_timeout),
            idle_timeout: after_loss(self.idle_timeout),
            write_timeout: after_loss(self.write_timeout),
            server_idle_timeout: after_loss(self.server_idle_timeout),
            ..self
        }
    }

    fn check(&self) -> Result<(), String> {
        let pings = [
            ("control channel", self.control_ping_interval, self.control_idle_timeout),
            ("other channels", self.ping_interval, self.idle_timeout),
        ];
        for (name, interval, timeout) in pings {
            if interval.is_zero() || timeout < interval * 2 {
                return Err(format!(
                    "the idle timeout of the {name} ({timeout:?}) must be at least two ping \
                     intervals ({interval:?})"
                ));
            }
        }
        if self.server_idle_timeout < self.ping_interval.max(self.control_ping_interval) {
            return Err("the server's idle timeout must be longer than the ping intervals".into());
        }
        if self.backoff_min.is_zero() || self.backoff_max < self.backoff_min {
            return Err(
                "the back-off must be positive, and its maximum not below its minimum".into()
            );
        }
        Ok(())
    }
}

/// The transport's configuration.
#[derive(Clone)]
pub struct TransportConfig {
    /// This node.
    pub node: NodeId,
    /// The epoch of this process; it increases with each start of the node. A peer with a new
    /// epoch has lost its memory of earlier requests.
    pub epoch: u64,
    /// The cluster. Nodes of other clusters are refused.
    pub cluster: ClusterId,
    /// The protocol versions to support.
    pub protocol: ProtocolVersions,
    /// The limits of each channel.
    pub limits: PerChannel<ChannelLimits>,
    /// Timeouts, intervals and delays.
    pub timing: Timing,
    /// The limit of peers.
    pub peers_max: usize,
    /// The limit of accepted connections. Each peer opens one per channel.
    pub server_connections_max: usize,
    /// The limit of concurrent handshakes with clients. Beyond it, the oldest handshake of the
    /// busiest address is aborted.
    pub server_handshakes_max: usize,
    /// The limit of unread events. At least `peers_max` + 1 are always kept.
    pub events_max: usize,
    /// Secures connections, for example with TLS.
    pub security: Arc<dyn ConnectionSecurity>,
    /// This node's region. Connections to nodes of other regions are compressed.
    pub region: Option<Region>,
    /// Fault injection: delays all that this node receives from other regions.
    pub delays: Option<LinkDelays>,
    /// Fault injection: the peers that this node is cut off from.
    pub blocked: BlockedPeers,
}

impl TransportConfig {
    /// The default configuration, over plain TCP.
    #[must_use]
    pub fn new(node: NodeId, epoch: u64, cluster: ClusterId) -> Self {
        Self {
            node,
            epoch,
            cluster,
            protocol: ProtocolVersions::SUPPORTED,
            limits: PerChannel::from_fn(ChannelLimits::for_channel),
            timing: Timing::default(),
            peers_max: 256,
            server_connections_max: 1_024 + 64,
            server_handshakes_max: 64,
            events_max: 1_024,
            security: Arc::new(PlainTcp),
            region: None,
            delays: None,
            blocked: BlockedPeers::default(),
        }
    }

    /// Extends the timeouts and windows for the longest round trip between two nodes.
    #[must_use]
    pub fn with_round_trip(self, round_trip: RoundTrip) -> Self {
        let limits =
            PerChannel::from_fn(|channel| self.limits.get(channel).with_round_trip(round_trip));
        Self { limits, timing: self.timing.with_round_trip(round_trip), ..self }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let limits = Channel::ALL.map(|channel| self.limits.get(channel).check(channel));
        let checks = limits.into_iter().chain([self.timing.check(), self.check_counts()]);
        checks.collect::<Result<(), _>>().map_err(StartError::Config)
    }

    fn check_counts(&self) -> Result<(), String> {
        if self.protocol.min > self.protocol.max {
            return Err("the oldest protocol version is above the newest".to_owned());
        }
        if [self.peers_max, self.server_connections_max, self.server_handshakes_max].contains(&0) {
            return Err("the limits of peers, connections and handshakes must be positive".into());
        }
        Ok(())
    }
}

/// The highest permitted payload limit of any channel. Payloads are held in memory as a whole.
pub const PAYLOAD_BYTES_MAX: u32 = 256 << 20;

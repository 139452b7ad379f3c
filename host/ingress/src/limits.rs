//! Limits on connections, requests and bodies. `stead.toml` sets them.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stead_model::RequestLimits;

/// How many connections an HTTP/2 connection counts as, because of its larger buffers. hyper's
/// HTTP/2 accepts a head in up to seven frames of 16 KiB, and keeps up to three times the size of a
/// head that has many small fields.
const HTTP2_SLOTS: usize = 8;

/// Limits on connections.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ConnectionLimits {
    /// The most connections at the same time. Any more get `503` and are closed. An HTTP/2
    /// connection counts as eight, and is closed without a response if there are too many.
    pub connections_max: usize,
    /// The most connections beyond the limit that get their `503` at the same time. Others are just
    /// closed.
    pub refusals_max: usize,
    /// How long a request's head may take from its first byte, in milliseconds. It is checked
    /// periodically, so the connection may stay open for one and a half times this.
    pub head_ms_max: u64,
    /// The most memory for the heads of active HTTP/2 requests, in bytes; `503` beyond. The first
    /// request of each connection is always admitted.
    pub http2_heads_bytes_max: usize,
    /// The most bytes in a request's head (HTTP/1.1, `431` beyond) or header list (HTTP/2). Values
    /// below 8 KiB count as 8 KiB.
    pub head_bytes_max: u32,
    /// How long a connection may be idle before or between requests, in milliseconds.
    pub idle_ms_max: u64,
    /// How long a client may stop reading a response, in milliseconds.
    pub write_stall_ms_max: u64,
    /// How long the server waits for the client to close its side of a connection, in
    /// milliseconds. Without this, a client that is still sending may lose the response.
    pub linger_ms_max: u64,
    /// How long active requests may take after the server begins to stop, in milliseconds.
    pub drain_ms_max: u64,
    /// The most concurrent requests on an HTTP/2 connection.
    pub http2_streams_max: u32,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            connections_max: 16_384,
            refusals_max: 128,
            head_ms_max: 10_000,
            http2_heads_bytes_max: 512 << 20,
            head_bytes_max: 16 << 10,
            idle_ms_max: 75_000,
            write_stall_ms_max: 30_000,
            linger_ms_max: 1_000,
            drain_ms_max: 15_000,
            http2_streams_max: 256,
        }
    }
}

impl ConnectionLimits {
    /// Lowers the limits so that the server has at most this many sockets: connections, refusals,
    /// and the one that it has just accepted.
    #[must_use]
    pub fn within_open_files(mut self, open_files_max: u64) -> Self {
        let sockets = usize::try_from(open_files_max).unwrap_or(usize::MAX);
        self.refusals_max = self.refusals_max.min(sockets / 8).max(1);
        let available = sockets.saturating_sub(self.refusals_max + 1).max(1);
        self.connections_max = self.connections_max.min(available);
        self
    }

    /// Lowers the limits so that the heads of all requests fit into this much memory, even if all
    /// clients send the largest heads, and send them slowly. One half is for the connections'
    /// buffers, the other one for the heads of HTTP/2 requests whose bodies are missing.
    #[must_use]
    pub fn within_memory(mut self, bytes_max: u64) -> Self {
        let half = bytes_max / 2;
        let at_most =
            |limit: usize, max: u64| limit.min(usize::try_from(max).unwrap_or(usize::MAX));
        let connections_max = (half / self.connection_bytes_max()).max(1);
        self.connections_max = at_most(self.connections_max, connections_max);
        self.http2_heads_bytes_max = at_most(self.http2_heads_bytes_max, half);
        self
    }

    /// The most memory for the heads of an HTTP/1.1 connection. hyper may use a second buffer for
    /// the next head while a request is active, and a buffer may be larger than its content.
    fn connection_bytes_max(&self) -> u64 {
        u64::from(self.head_bytes_max()) * 3
    }

    pub(crate) fn head_bytes_max(&self) -> u32 {
        self.head_bytes_max.max(8 << 10)
    }

    /// How many connections an HTTP/2 connection counts as.
    pub(crate) fn http2_slots(&self) -> usize {
        HTTP2_SLOTS.min(self.connections_max)
    }

    pub(crate) fn head(&self) -> Duration {
        Duration::from_millis(self.head_ms_max.max(1))
    }

    pub(crate) fn idle(&self) -> Duration {
        Duration::from_millis(self.idle_ms_max.max(1))
    }

    pub(crate) fn write_stall(&self) -> Duration {
        Duration::from_millis(self.write_stall_ms_max.max(1))
    }

    pub(crate) fn linger(&self) -> Duration {
        Duration::from_millis(self.linger_ms_max)
    }

    pub(crate) fn drain(&self) -> Duration {
        Duration::from_millis(self.drain_ms_max)
    }
}

/// Limits on request bodies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct BodyLimits {
    /// How long a body may pause, in milliseconds; `408` beyond.
    pub stall_ms_max: u64,
    /// The lowest average rate of a body, in bytes per second; `408` below.
    pub rate_min: u64,
    /// How long a body may be slower at its beginning, in milliseconds.
    pub rate_grace_ms: u64,
    /// The most memory for the bodies of all active requests, in bytes; `503` beyond.
    pub total_bytes_max: usize,
}

impl Default for BodyLimits {
    fn default() -> Self {
        Self {
            stall_ms_max: 10_000,
            rate_min: 4 << 10,
            rate_grace_ms: 5_000,
            total_bytes_max: 512 << 20,
        }
    }
}

/// Options of the entity endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct IngressOptions {
    /// Limits on connections.
    pub connections: ConnectionLimits,
    /// Limits on request bodies.
    pub bodies: BodyLimits,
    /// Limits on the size of a body and on a caller's timeout.
    pub requests: RequestLimits,
    /// Whether callers learn why an entity's code has failed. The reason may contain the data of other callers.
    pub shows_failure_details: bool,
}

/// Options of the admin API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct AdminOptions {
    /// Limits on connections.
    pub connections: ConnectionLimits,
    /// Limits on request bodies.
    pub bodies: BodyLimits,
    /// The largest component, in bytes.
    pub component_bytes_max: usize,
    /// The largest other body, in bytes.
    pub json_bytes_max: usize,
    /// The most clients that may follow events at the same time; `503` beyond.
    pub followers_max: usize,
    /// How often a client that follows events gets an empty line while there are no events, in
    /// milliseconds. The write fails if the client is gone.
    pub heartbeat_ms: u64,
    /// The address of the ingress, for `GET /status`.
    pub ingress_address: Option<std::net::SocketAddr>,
    /// Verifies the tokens of operators.
    #[serde(skip)]
    pub secret: Option<stead_auth::Secret>,
    /// Whether clients on this machine need no token.
    pub trusts_loopback: bool,
}

impl Default for AdminOptions {
    fn default() -> Self {
        Self {
            connections: ConnectionLimits { connections_max: 1_024, ..ConnectionLimits::default() },
            bodies: BodyLimits { total_bytes_max: 256 << 20, ..BodyLimits::default() },
            component_bytes_max: 64 << 20,
            json_bytes_max: 1 << 20,
            followers_max: 256,
            heartbeat_ms: 15_000,
            ingress_address: None,
            secret: None,
            trusts_loopback: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_reserves_open_files() {
        let connections_max =
            |files| ConnectionLimits::default().within_open_files(files).connections_max;
        assert_eq!(connections_max(1_000_000), 16_384);
        assert_eq!(connections_max(1_024), 895);
        assert_eq!(connections_max(256), 223);
        assert_eq!(connections_max(2), 1, "at least one");
    }

    #[test]
    fn connection_limit_follows_from_memory_and_head_size() {
        let connections_max = |head_bytes_max, memory| {
            let limits = ConnectionLimits { head_bytes_max, ..ConnectionLimits::default() };
            limits.within_memory(memory).connections_max
        };
        assert_eq!(connections_max(16 << 10, u64::MAX), 16_384);
        assert_eq!(connections_max(16 << 10, 192 << 20), 2_048);
        assert_eq!(connections_max(64 << 10, 192 << 20), 512);
        assert_eq!(connections_max(0, 48 << 20), 1_024, "the smallest buffer has 8 KiB");
        assert_eq!(connections_max(16 << 10, 0), 1, "at least one");
    }
}

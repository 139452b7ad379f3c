//! RPC between nodes over TCP. The transport carries requests and responses and never
//! looks into them.
//!
//! **Connections.** A node opens one connection to each peer for every [`Channel`], so that a
//! large transfer on one channel never delays another. The node that connects is the client:
//! only the client sends requests. So each node finds out by itself when it can't reach a peer.
//! All frames that are queued when a connection becomes writable go out in one write: the
//! heartbeats of many groups cost one system call.
//!
//! **Order.** Requests on a channel arrive in the order of the calls to
//! [`Transport::call`]. Responses come in any order.
//!
//! **Failures.** [`CallError::may_have_executed`] separates calls that were certainly not
//! executed from calls with an unknown result. When a connection breaks, every call on it
//! fails, queued ones included. Nothing is resent on the next connection, so a sequence of
//! calls never gets a gap that its caller doesn't know of.
//!
//! **Limits.** [`ChannelLimits`] bounds payloads, queued calls, unanswered calls and queued
//! responses. The server grants a flow-control window in the handshake. If a client exceeds
//! the window, the server stops reading until there is room. A protocol violation ends the
//! connection. Memory for a payload is allocated as its bytes arrive.
//!
//! **Liveness.** The control channel is always connected and sends pings. A dead process is
//! detected at once, a cut network within [`Timing::control_idle_timeout`]; the other channels
//! are then disconnected too. [`PeerEvents`] reports both. If this node itself was suspended,
//! the missed time doesn't count against its peers.
//!
//! **Regions.** Nodes name their regions in the handshake. Connections between different regions are
//! compressed. [`Transport::links`] reports round trips and traffic.
//!
//! **Fault injection.** A node can be [cut off](BlockedPeers) from peers, and its connections to other
//! regions can be [delayed](TransportConfig::delays).
//!
//! **Upgrades.** Two nodes use the newest protocol version that both support.

#![forbid(unsafe_code)]

mod backoff;
mod blocked_peers;
mod channel;
mod client;
mod compression;
mod config;
mod delayed_read;
mod disconnect;
mod error;
mod events;
mod frame;
mod frame_stream;
#[cfg(test)]
mod golden_tests;
mod handler;
mod handshake;
mod link;
mod link_report;
mod liveness;
mod log_limiter;
mod security;
mod server;
mod shared;
mod tls;
mod traffic;
mod transport;
mod window;

pub use blocked_peers::BlockedPeers;
pub use channel::{Channel, PerChannel};
pub use client::ChannelStatus;
pub use config::{
    ChannelLimits, PAYLOAD_BYTES_MAX, PROTOCOL_VERSION_MAX, PROTOCOL_VERSION_MIN, ProtocolVersions,
    Timing, TransportConfig,
};
pub use disconnect::{DisconnectKind, DisconnectReason, Refusal, RefusalReason};
pub use error::{CallError, NoResponseReason, SetPeerError, StartError};
pub use events::{PeerEvent, PeerEvents};
pub use handler::{PeerInfo, RequestHandler, Responder};
pub use link_report::{LinkReport, PeerLink};
pub use security::{ByteStream, ConnectionSecurity, PlainTcp, ReadHalf, StreamFuture, WriteHalf};
pub use tls::MutualTls;
pub use traffic::{ByteCounts, RegionTraffic};
pub use transport::Transport;

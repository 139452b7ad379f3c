//! Why a node has no connection to another.

use std::{fmt, net::SocketAddr, time::Duration};

use stead_model::{ClusterId, NodeId};

/// Why a connection ended, or could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DisconnectReason {
    /// The peer closed the connection.
    #[error("the peer closed the connection")]
    Closed,
    /// The peer announced that it is stopping.
    #[error("the peer is stopping")]
    PeerStopping,
    /// The connection was reset, or failed in another way.
    #[error("the connection failed: {0}")]
    Io(String),
    /// Nothing was received for this long.
    #[error("nothing was received for {} ms", .0.as_millis())]
    IdleTimeout(Duration),
    /// Pending data could not be sent for this long.
    #[error("nothing could be sent for {} ms", .0.as_millis())]
    WriteTimeout(Duration),
    /// No process listens at the address.
    #[error("{address} refuses connections: {cause}")]
    ConnectionRefused {
        /// The peer's address.
        address: SocketAddr,
        /// The system's error message.
        cause: String,
    },
    /// The address is unreachable.
    #[error("{address} is unreachable: {cause}")]
    AddressUnreachable {
        /// The peer's address.
        address: SocketAddr,
        /// The system's error message.
        cause: String,
    },
    /// The connection, or its handshake, took too long.
    #[error("{address} did not answer within {} ms", timeout.as_millis())]
    ConnectTimeout {
        /// The peer's address.
        address: SocketAddr,
        /// The timeout that passed.
        timeout: Duration,
    },
    /// The peer refused the connection in the handshake.
    #[error("the peer refused the connection: {0}")]
    Refused(Refusal),
    /// Another node than the peer answered.
    #[error("{address} belongs to node {}, not to node {}", found.short(), expected.short())]
    WrongNode {
        /// The address.
        address: SocketAddr,
        /// The peer.
        expected: NodeId,
        /// The node that answered.
        found: NodeId,
    },
    /// The received data was damaged, or violated the protocol.
    #[error("the peer violated the protocol: {0}")]
    ProtocolError(String),
    /// The peer has restarted: its new process, with this epoch, has connected to this node.
    #[error("the peer has restarted with epoch {0}")]
    PeerRestarted(u64),
    /// This node was given a new address for the peer.
    #[error("the peer's address is now {0}")]
    AddressChanged(SocketAddr),
    /// The peer was removed on this node.
    #[error("the peer was removed")]
    PeerRemoved,
    /// This node has stopped.
    #[error("this node has stopped")]
    Stopped,
}

/// The kinds of [`DisconnectReason`], as hints for failure detection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DisconnectKind {
    /// Closed in order: the peer stopped, restarted or moved.
    Closed,
    /// Broken: most often the peer's process died.
    Reset,
    /// Timed out: the network is cut, or the peer is suspended.
    Unresponsive,
    /// No process listens at the address, or the node there refuses the connection.
    Refused,
    /// The peer violated the protocol.
    ProtocolError,
}

impl DisconnectReason {
    /// The reason's kind.
    #[must_use]
    pub const fn kind(&self) -> DisconnectKind {
        match self {
            Self::Closed
            | Self::PeerStopping
            | Self::PeerRestarted(_)
            | Self::AddressChanged(_)
            | Self::PeerRemoved
            | Self::Stopped => DisconnectKind::Closed,
            Self::Io(_) => DisconnectKind::Reset,
            Self::IdleTimeout(_)
            | Self::WriteTimeout(_)
            | Self::AddressUnreachable { .. }
            | Self::ConnectTimeout { .. } => DisconnectKind::Unresponsive,
            Self::ConnectionRefused { .. } | Self::Refused(_) | Self::WrongNode { .. } => {
                DisconnectKind::Refused
            }
            Self::ProtocolError(_) => DisconnectKind::ProtocolError,
        }
    }
}

/// A node's refusal of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The reason, for programs.
    pub reason: RefusalReason,
    /// The cluster of the node that refused.
    pub cluster: ClusterId,
    /// The node that refused.
    pub node: NodeId,
    /// The reason, for people. At most 512 bytes.
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Why a node refuses a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalReason {
    /// The client belongs to another cluster.
    OtherCluster,
    /// The two nodes have no protocol version in common.
    NoCommonVersion,
    /// The client wanted to connect to another node.
    WrongNode,
    /// The node connected to itself.
    OwnNode,
    /// The server has reached its limit of connections.
    TooManyConnections,
    /// The server is stopping.
    Stopping,
    /// The client has restarted or reconnected since.
    Superseded,
    /// The server doesn't know the channel.
    UnknownChannel,
    /// A reason of a later version; see the message.
    Unknown(u8),
}

impl RefusalReason {
    /// The reason's number in a handshake. Never change or reuse one.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::OtherCluster => 1,
            Self::NoCommonVersion => 2,
            Self::WrongNode => 3,
            Self::OwnNode => 4,
            Self::TooManyConnections => 5,
            Self::Stopping => 6,
            Self::Superseded => 7,
            Self::UnknownChannel => 9,
            Self::Unknown(code) => code,
        }
    }

    pub(crate) fn from_code(code: u8) -> Self {
        let known = [
            Self::OtherCluster,
            Self::NoCommonVersion,
            Self::WrongNode,
            Self::OwnNode,
            Self::TooManyConnections,
            Self::Stopping,
            Self::Superseded,
            Self::UnknownChannel,
        ];
        known.into_iter().find(|reason| reason.code() == code).unwrap_or(Self::Unknown(code))
    }
}

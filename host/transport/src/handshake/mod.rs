//! The handshake at the start of each connection.

mod accept;
mod connect;
mod messages;

pub(crate) use accept::{ServerConnection, accept};
pub(crate) use connect::{ClientConnection, connect};
pub(crate) use messages::HandshakeError;
#[cfg(test)]
pub(crate) use messages::{Hello, RegionInfo, Response, Welcome};

//! Opens listening sockets.

use std::{io, net::SocketAddr};

use tokio::net::{TcpListener, TcpSocket};

use super::{Withdrawal, tls::TlsCertificate};
use crate::AllowedHost;

/// A server's socket, and how its connections are secured.
pub struct Listener {
    /// See [`listen`].
    pub socket: TcpListener,
    /// With a certificate, the server accepts only TLS.
    pub certificate: Option<TlsCertificate>,
    /// Further names that the headers `Host` and `Origin` may have.
    pub allowed_hosts: Vec<AllowedHost>,
    /// Lets the owner send callers elsewhere before the server stops.
    pub withdrawal: Withdrawal,
}

impl From<TcpListener> for Listener {
    fn from(socket: TcpListener) -> Self {
        Self {
            socket,
            certificate: None,
            allowed_hosts: Vec::new(),
            withdrawal: Withdrawal::default(),
        }
    }
}

/// The accept queue's length. When thousands of clients reconnect at the same time, a client
/// that finds the queue full retries only after a second. The system may set a lower limit
/// (`net.core.somaxconn`).
const BACKLOG: u32 = 4_096;

/// Listens on an address.
///
/// # Errors
/// If the address is in use or doesn't belong to this machine.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // A restarted node must not wait until the system forgets its old connections.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

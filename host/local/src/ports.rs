//! The ports of the local cluster's nodes.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket},
};

use stead_terminal::{CliError, describe_busy_port};

/// The ports of the first node start here, unless `--port` says otherwise.
pub const FIRST_PORT_DEFAULT: u16 = 8080;
/// Each further node has ports that are this much higher.
const PORTS_PER_NODE: usize = 10;
/// How many random ports are tried if the preferred one is in use.
const RANDOM_PORTS_MAX: usize = 16;

/// The addresses of the node with this index: for the ingress, the admin API and other nodes.
pub fn preferred_addresses(first_port: u16, index: usize) -> Result<[SocketAddr; 3], CliError> {
    let last =
        u16::try_from(usize::from(first_port) + index * PORTS_PER_NODE + 2).map_err(|_| {
            CliError::usage(format!("--port {first_port} leaves no ports for node {}", index + 1))
                .hint(format!(
                    "each node needs {PORTS_PER_NODE} ports below 65536; choose a lower port"
                ))
        })?;
    Ok([last - 2, last - 1, last].map(loopback))
}

/// The preferred address if it is free, or else one with a random port that is not among `used`.
pub fn free_address(preferred: SocketAddr, used: &[SocketAddr]) -> Result<SocketAddr, CliError> {
    let mut last_error = io::Error::other("all tried ports are in use");
    // The kernel chooses a random port for port 0.
    for address in std::iter::once(preferred).chain([loopback(0); RANDOM_PORTS_MAX]) {
        match bind(address) {
            Ok(address) if !used.contains(&address) => return Ok(address),
            Ok(_) => {}
            Err(error) => last_error = error,
        }
    }
    Err(CliError::failed(format!("no free port for another node: {last_error}")))
}

/// Fails if a node can't listen on an address. Only the port for other nodes needs UDP.
pub fn check_free([ingress, admin, peers]: [SocketAddr; 3]) -> Result<(), CliError> {
    let check = |address: SocketAddr, bound: io::Result<()>| {
        bound.map_err(|error| {
            CliError::failed(match error.kind() {
                io::ErrorKind::AddrInUse => describe_busy_port(address),
                _ => format!("could not listen on {address}: {error}"),
            })
            .hint("--port moves the cluster to other ports")
        })
    };
    check(ingress, TcpListener::bind(ingress).map(drop))?;
    check(admin, TcpListener::bind(admin).map(drop))?;
    check(peers, bind(peers).map(drop))
}

/// Binds an address for TCP and UDP, and releases it again.
fn bind(address: SocketAddr) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind(address)?;
    let address = listener.local_addr()?;
    UdpSocket::bind(address)?;
    Ok(address)
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

//! The client's side of the handshake.

use std::{io, net::SocketAddr, time::Duration};

use stead_model::NodeId;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};

use super::messages::{HandshakeError, Hello, RegionInfo, Response, Welcome};
use crate::{
    ByteStream, Channel, DisconnectReason, ReadHalf, WriteHalf, frame::HEADER_BYTES, link::Link,
    shared::Shared, window::Window,
};

/// An open connection to a server.
pub(crate) struct ClientConnection {
    pub(crate) read: ReadHalf,
    pub(crate) write: WriteHalf,
    /// The epoch of the server's process.
    pub(crate) epoch: u64,
    pub(crate) protocol: u16,
    /// The largest request that both nodes allow.
    pub(crate) payload_max: u32,
    /// The flow-control window that both nodes allow.
    pub(crate) window: Window,
    pub(crate) link: Link,
}

/// Opens a connection to `server`.
pub(crate) async fn connect(
    shared: &Shared,
    server: NodeId,
    address: SocketAddr,
    channel: Channel,
) -> Result<ClientConnection, DisconnectReason> {
    let timing = &shared.config.timing;
    let timed_out = |timeout: Duration| DisconnectReason::ConnectTimeout { address, timeout };
    let stream = timeout(timing.connect_timeout, async {
        shared.config.blocked.wait_for(server).await;
        open_stream(address).await
    });
    let stream = stream.await.map_err(|_| timed_out(timing.connect_timeout))??;
    let connection =
        timeout(timing.handshake_timeout, greet(shared, stream, server, address, channel));
    connection.await.map_err(|_| timed_out(timing.handshake_timeout))?
}

async fn open_stream(address: SocketAddr) -> Result<TcpStream, DisconnectReason> {
    let stream = TcpStream::connect(address).await.map_err(|error| {
        let cause = error.to_string();
        match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                DisconnectReason::ConnectionRefused { address, cause }
            }
            _ => DisconnectReason::AddressUnreachable { address, cause },
        }
    })?;
    stream.set_nodelay(true).map_err(HandshakeError::Io)?;
    Ok(stream)
}

async fn greet(
    shared: &Shared,
    stream: TcpStream,
    server: NodeId,
    address: SocketAddr,
    channel: Channel,
) -> Result<ClientConnection, DisconnectReason> {
    let config = &shared.config;
    let limits = config.limits.get(channel);
    let ByteStream { mut read, mut write } =
        config.security.connect(stream).await.map_err(HandshakeError::Io)?;
    let hello = Hello {
        protocol: config.protocol,
        cluster: config.cluster,
        node: config.node,
        epoch: config.epoch,
        server,
        channel: channel.code(),
        connection: shared.next_connection(),
        payload_bytes_max: limits.payload_bytes_max,
        info: RegionInfo { region: config.region.clone(), compresses: true },
    };
    write.write_all(&hello.encode()).await.map_err(HandshakeError::Io)?;
    write.flush().await.map_err(HandshakeError::Io)?;
    let welcome = match Response::read(&mut read).await? {
        Response::Welcome(welcome) => welcome,
        Response::Refused(refusal) => return Err(DisconnectReason::Refused(refusal)),
    };
    if welcome.node != server {
        return Err(DisconnectReason::WrongNode { address, expected: server, found: welcome.node });
    }
    check(shared, &welcome)?;
    let payload_max = limits.payload_bytes_max.min(welcome.payload_bytes_max);
    let window = Window {
        calls: limits.window_calls.min(welcome.window_calls).into(),
        // The largest request must fit, or it would be queued for ever.
        bytes: limits
            .window_bytes
            .min(welcome.window_bytes)
            .max(u64::from(payload_max) + HEADER_BYTES as u64),
    };
    let Welcome { epoch, version: protocol, info, .. } = welcome;
    let link = shared.link(server, info.region, info.compresses);
    Ok(ClientConnection { read, write, epoch, protocol, payload_max, window, link })
}

/// Checks what the server should have checked.
fn check(shared: &Shared, welcome: &Welcome) -> Result<(), DisconnectReason> {
    let config = &shared.config;
    let versions = config.protocol.min..=config.protocol.max;
    if welcome.cluster == config.cluster
        && versions.contains(&welcome.version)
        && welcome.window_calls > 0
        && welcome.payload_bytes_max > 0
    {
        return Ok(());
    }
    Err(DisconnectReason::ProtocolError(format!("its welcome is invalid: {welcome:?}")))
}

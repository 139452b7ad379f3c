//! The server's side of the handshake.

use std::net::SocketAddr;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use super::messages::{HandshakeError, Hello, RegionInfo, Response, Welcome};
use crate::{
    ByteStream, Channel, PeerInfo, ReadHalf, Refusal, RefusalReason, WriteHalf, link::Link,
    server::Registration, shared::Shared,
};

/// The round trips until a client has its welcome: for TCP, for TLS, and for the hello.
const CONNECT_ROUND_TRIPS: u32 = 3;

/// An accepted connection of a client.
pub(crate) struct ServerConnection {
    pub(crate) read: ReadHalf,
    pub(crate) write: WriteHalf,
    pub(crate) client: PeerInfo,
    pub(crate) channel: Channel,
    pub(crate) registration: Registration,
    /// The largest response that the client accepts.
    pub(crate) payload_max: u32,
    pub(crate) link: Link,
}

/// Reads the client's hello, and accepts or refuses the connection.
pub(crate) async fn accept(
    shared: &Shared,
    stream: TcpStream,
    address: SocketAddr,
) -> Result<ServerConnection, HandshakeError> {
    stream.set_nodelay(true)?;
    let limit = shared.config.timing.handshake_timeout;
    let receive = timeout(limit, async {
        let mut stream = shared.config.security.accept(stream).await?;
        Hello::read(&mut stream.read).await.map(|hello| (stream, hello))
    });
    let (mut stream, hello) = receive.await.map_err(|_| HandshakeError::Timeout)??;
    inject_faults(shared, &hello, &mut stream.read).await?;
    let respond = timeout(limit, respond(shared, stream, hello, address));
    respond.await.map_err(|_| HandshakeError::Timeout)?
}

/// Holds a handshake back. Only the hello tells who the client is, so the delays of all steps pass here.
async fn inject_faults(
    shared: &Shared,
    hello: &Hello,
    read: &mut ReadHalf,
) -> Result<(), HandshakeError> {
    let config = &shared.config;
    // The client must give up first: a cut network closes no connection.
    tokio::select! {
        biased;
        () = config.blocked.wait_for(hello.node) => {}
        _ = timeout(config.timing.handshake_timeout * 2, read.read_u8()) => {
            return Err(HandshakeError::Blocked);
        }
    }
    if let Some(delay) = config.delay_to(hello.info.region.as_ref()) {
        sleep(delay.round_trip() * CONNECT_ROUND_TRIPS).await;
    }
    Ok(())
}

async fn respond(
    shared: &Shared,
    ByteStream { read, mut write }: ByteStream,
    hello: Hello,
    address: SocketAddr,
) -> Result<ServerConnection, HandshakeError> {
    let config = &shared.config;
    let refusal =
        |(reason, message)| Refusal { reason, cluster: config.cluster, node: config.node, message };
    let (version, channel, registration) = match check(shared, &hello) {
        Ok(accepted) => accepted,
        Err(reason) => {
            let refusal = refusal(reason);
            write.write_all(&Response::Refused(refusal.clone()).encode()).await?;
            write.shutdown().await?;
            return Err(HandshakeError::Refused(refusal));
        }
    };
    let limits = config.limits.get(channel);
    let compresses = hello.info.compresses && config.is_other_region(hello.info.region.as_ref());
    let welcome = Welcome {
        version,
        cluster: config.cluster,
        node: config.node,
        epoch: config.epoch,
        payload_bytes_max: limits.payload_bytes_max,
        window_calls: limits.window_calls,
        window_bytes: limits.window_bytes,
        info: RegionInfo { region: config.region.clone(), compresses },
    };
    write.write_all(&Response::Welcome(welcome).encode()).await?;
    write.flush().await?;
    let client = PeerInfo { node: hello.node, epoch: hello.epoch, address, protocol: version };
    let payload_max = hello.payload_bytes_max;
    let link = shared.link(hello.node, hello.info.region, compresses);
    Ok(ServerConnection { read, write, client, channel, registration, payload_max, link })
}

/// Decides whether to accept a connection. Returns its protocol version, its channel and its
/// registration, or the reason to refuse it and a message.
fn check(
    shared: &Shared,
    hello: &Hello,
) -> Result<(u16, Channel, Registration), (RefusalReason, String)> {
    let config = &shared.config;
    let (client, server) = (hello.node.short(), config.node.short());
    if hello.cluster != config.cluster {
        let (theirs, ours) = (hello.cluster.short(), config.cluster.short());
        let message = format!(
            "node {client} belongs to cluster {theirs}, and node {server} to cluster {ours}"
        );
        return Err((RefusalReason::OtherCluster, message));
    }
    let (theirs, ours) = (hello.protocol, config.protocol);
    let Some(version) = ours.newest_common(theirs) else {
        let message = format!(
            "node {client} supports versions {} to {} of the protocol between nodes, and node \
             {server} versions {} to {}; upgrade the older node, one release at a time",
            theirs.min, theirs.max, ours.min, ours.max
        );
        return Err((RefusalReason::NoCommonVersion, message));
    };
    if hello.node == config.node {
        return Err((RefusalReason::OwnNode, format!("node {server} connected to itself")));
    }
    if hello.server != config.node {
        let message = format!("this is node {server}, not node {}", hello.server.short());
        return Err((RefusalReason::WrongNode, message));
    }
    if shared.is_stopping() {
        return Err((RefusalReason::Stopping, format!("node {server} is stopping")));
    }
    let Some(channel) = Channel::from_code(hello.channel) else {
        let message = format!("node {server} doesn't know channel {}", hello.channel);
        return Err((RefusalReason::UnknownChannel, message));
    };

    let registration = shared.clients.register(hello.node, hello.epoch, channel, hello.connection);
    match registration {
        Ok(registration) => Ok((version, channel, registration)),
        Err(reason @ RefusalReason::TooManyConnections) => {
            let max = config.server_connections_max;
            Err((reason, format!("node {server} has {max} connections, which is the limit")))
        }
        Err(reason) => {
            Err((reason, format!("node {server} has a later connection of node {client}")))
        }
    }
}

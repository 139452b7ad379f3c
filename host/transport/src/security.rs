//! Turns a TCP connection into a [`ByteStream`] before the first byte of the handshake.

use std::{future::Future, io, pin::Pin};

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

/// The readable half of a [`ByteStream`].
pub type ReadHalf = Box<dyn AsyncRead + Send + Unpin>;
/// The writable half of a [`ByteStream`].
pub type WriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

/// A connection that carries bytes in order, in both directions.
pub struct ByteStream {
    /// The readable half.
    pub read: ReadHalf,
    /// The writable half.
    pub write: WriteHalf,
}

/// The result of [`ConnectionSecurity`]. Dropping it closes the connection.
pub type StreamFuture<'a> = Pin<Box<dyn Future<Output = io::Result<ByteStream>> + Send + 'a>>;

/// Secures TCP connections. The transport limits how long that may take.
pub trait ConnectionSecurity: Send + Sync + 'static {
    /// Secures a connection that this node opened.
    fn connect(&self, stream: TcpStream) -> StreamFuture<'_>;

    /// Secures a connection that this node accepted.
    fn accept(&self, stream: TcpStream) -> StreamFuture<'_>;
}

/// Plain TCP, for nodes on one machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct PlainTcp;

impl PlainTcp {
    fn split(stream: TcpStream) -> StreamFuture<'static> {
        let (read, write) = stream.into_split();
        let stream = ByteStream { read: Box::new(read), write: Box::new(write) };
        Box::pin(std::future::ready(Ok(stream)))
    }
}

impl ConnectionSecurity for PlainTcp {
    fn connect(&self, stream: TcpStream) -> StreamFuture<'_> {
        Self::split(stream)
    }

    fn accept(&self, stream: TcpStream) -> StreamFuture<'_> {
        Self::split(stream)
    }
}

//! A TCP stream that records its activity, and closes without losing the last response.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::Sleep,
};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::{activity::ConnectionActivity, connection_slot::ConnectionSlot};

/// The most bytes to read and discard while the connection closes.
const LINGER_BYTES_MAX: usize = 4 << 20;

/// A connection without or with TLS.
pub type ClientStream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// A TCP stream that reports reads and writes to [`ConnectionActivity`].
pub struct MonitoredStream {
    stream: ClientStream,
    slot: ConnectionSlot,
    activity: Arc<ConnectionActivity>,
    linger: Duration,
    closing: Closing,
    /// Whether the client has closed its side.
    read_to_end: bool,
    is_flushing: bool,
}

enum Closing {
    No,
    /// Our side is closed. Waits for the client's side.
    Lingering {
        until: Pin<Box<Sleep>>,
        bytes: usize,
    },
    Done,
}

impl MonitoredStream {
    pub fn new(
        stream: ClientStream,
        slot: ConnectionSlot,
        activity: Arc<ConnectionActivity>,
        linger: Duration,
    ) -> Self {
        Self {
            stream,
            slot,
            activity,
            linger,
            closing: Closing::No,
            read_to_end: false,
            is_flushing: false,
        }
    }
}

impl AsyncRead for MonitoredStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
        match buffer.filled().get(before..) {
            Some(bytes) if !bytes.is_empty() => {
                this.activity.received();
                if this.slot.received(bytes)? {
                    this.activity.set_http2();
                }
            }
            _ => this.read_to_end = true,
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for MonitoredStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write(context, bytes);
        this.activity.written(written.is_ready());
        written
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write_vectored(context, slices);
        this.activity.written(written.is_ready());
        written
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.stream).poll_flush(context);
        // TLS buffers the end of a response.
        if std::mem::replace(&mut this.is_flushing, flushed.is_pending()) || flushed.is_pending() {
            this.activity.written(flushed.is_ready());
        }
        flushed
    }

    /// Closes our side, then reads on for a while: closing a socket with unread bytes resets the
    /// connection, and the client could lose a response such as `413`.
    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        loop {
            match &mut this.closing {
                Closing::No => {
                    ready!(Pin::new(&mut this.stream).poll_shutdown(context))?;
                    this.closing = if this.read_to_end {
                        Closing::Done
                    } else {
                        let until = Box::pin(tokio::time::sleep(this.linger));
                        Closing::Lingering { until, bytes: 0 }
                    };
                }
                Closing::Lingering { until, bytes } => {
                    if until.as_mut().poll(context).is_ready() || *bytes > LINGER_BYTES_MAX {
                        this.closing = Closing::Done;
                        continue;
                    }
                    let mut scratch = [0; 4 << 10];
                    let mut scratch = ReadBuf::new(&mut scratch);
                    match ready!(Pin::new(&mut this.stream).poll_read(context, &mut scratch)) {
                        Ok(()) if !scratch.filled().is_empty() => *bytes += scratch.filled().len(),
                        Ok(()) | Err(_) => this.closing = Closing::Done,
                    }
                }
                Closing::Done => return Poll::Ready(Ok(())),
            }
        }
    }
}

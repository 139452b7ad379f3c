//! Fault injection: holds back what a connection receives, as a long cable would.
//!
//! The receiver delays, not the sender. So data that is on its way survives the sender's death, and
//! the end of the connection arrives late, too.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes};
use stead_model::LinkDelay;
use tokio::{
    io::{AsyncRead, ReadBuf},
    time::{Instant, Sleep, sleep_until},
};

use crate::ReadHalf;

/// The most bytes on their way, like the window of TCP.
const QUEUE_BYTES_MAX: usize = 16 << 20;
/// The most reads on their way.
const QUEUE_READS_MAX: usize = 16 << 10;
const READ_BYTES: usize = 64 << 10;

/// Passes on all that it reads, in order and after a delay.
pub(crate) struct DelayedRead {
    read: ReadHalf,
    delay: LinkDelay,
    started: Instant,
    /// Each read with the time at which it is due.
    queue: VecDeque<(Instant, Bytes)>,
    queued_bytes: usize,
    /// When the end of the stream is due, and its error until that is reported.
    end: Option<(Instant, Option<io::Error>)>,
    timer: Pin<Box<Sleep>>,
    scratch: Vec<u8>,
}

impl DelayedRead {
    pub(crate) fn new(read: ReadHalf, delay: LinkDelay) -> Self {
        let started = Instant::now();
        Self {
            read,
            delay,
            started,
            queue: VecDeque::new(),
            queued_bytes: 0,
            end: None,
            timer: Box::pin(sleep_until(started)),
            scratch: vec![0; READ_BYTES],
        }
    }

    /// Queues all that has arrived.
    fn fill(&mut self, context: &mut Context<'_>) {
        while self.end.is_none()
            && self.queued_bytes < QUEUE_BYTES_MAX
            && self.queue.len() < QUEUE_READS_MAX
        {
            let mut buffer = ReadBuf::new(&mut self.scratch);
            let Poll::Ready(result) = Pin::new(&mut self.read).poll_read(context, &mut buffer)
            else {
                return;
            };
            let now = Instant::now();
            let due = now + self.delay.one_way(now - self.started);
            if result.is_err() || buffer.filled().is_empty() {
                self.end = Some((due, result.err()));
            } else {
                self.queued_bytes += buffer.filled().len();
                self.queue.push_back((due, Bytes::copy_from_slice(buffer.filled())));
            }
        }
    }

    fn poll_due(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let first = self.queue.front().map(|(due, _)| *due);
        let Some(due) = first.or(self.end.as_ref().map(|(due, _)| *due)) else {
            return Poll::Pending;
        };
        if due <= Instant::now() {
            return Poll::Ready(());
        }
        if self.timer.deadline() != due {
            self.timer.as_mut().reset(due);
        }
        self.timer.as_mut().poll(context)
    }
}

impl AsyncRead for DelayedRead {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.fill(context);
        ready!(this.poll_due(context));
        let Some((_, bytes)) = this.queue.front_mut() else {
            let error = this.end.as_mut().and_then(|(_, error)| error.take());
            return Poll::Ready(error.map_or(Ok(()), Err));
        };
        let count = bytes.len().min(buffer.remaining());
        bytes.copy_to_slice(buffer.initialize_unfilled_to(count));
        buffer.advance(count);
        this.queued_bytes -= count;
        if bytes.is_empty() {
            this.queue.pop_front();
        }
        Poll::Ready(Ok(()))
    }
}

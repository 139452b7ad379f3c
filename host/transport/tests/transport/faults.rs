//! Network faults. [`FaultySecurity`] takes the place of TLS and returns streams whose
//! [`Faults`] can be switched while they carry traffic.

use std::{
    collections::VecDeque,
    future::Future,
    io,
    ops::Range,
    pin::Pin,
    sync::{Arc, Mutex},
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use stead_model::Random;
use stead_transport::{
    ByteStream, ConnectionSecurity, PlainTcp, ReadHalf, StreamFuture, TransportConfig, WriteHalf,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep_until},
};

/// The number of injected faults of each kind. A test without faults proves nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FaultCounts {
    pub resets: u64,
    pub corrupted_reads: u64,
    pub delayed_reads: u64,
    pub trickled: u64,
    pub blocked: u64,
}

impl FaultCounts {
    pub fn total(&self) -> u64 {
        let Self { resets, corrupted_reads, delayed_reads, trickled, blocked } = self;
        resets + corrupted_reads + delayed_reads + trickled + blocked
    }
}

#[derive(Debug)]
struct State {
    random: Random,
    resets: u64,
    blocks_reads: bool,
    blocks_writes: bool,
    delay: Option<Range<Duration>>,
    trickle: Option<(usize, Duration)>,
    corrupt_one_in: Option<u32>,
    counts: FaultCounts,
    /// The tasks to wake when the faults change.
    wakers: Vec<Waker>,
}

impl State {
    fn wake_on_change(&mut self, context: &Context<'_>) {
        if !self.wakers.iter().any(|known| known.will_wake(context.waker())) {
            self.wakers.push(context.waker().clone());
        }
    }

    fn delay(&mut self) -> Duration {
        let Some(range) = self.delay.clone() else { return Duration::ZERO };
        self.counts.delayed_reads += 1;
        self.random.duration(range.start, range.end)
    }

    fn corrupt(&mut self, bytes: &mut [u8]) {
        let Some(one_in) = self.corrupt_one_in.filter(|_| !bytes.is_empty()) else { return };
        if self.random.one_in(one_in.into()) {
            self.counts.corrupted_reads += 1;
            let bit = self.random.below(bytes.len() as u64 * 8) as usize;
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

/// The faults of all streams that share this value.
#[derive(Debug, Clone)]
pub struct Faults(Arc<Mutex<State>>);

impl Faults {
    /// No faults yet.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            random: Random::new(seed),
            resets: 0,
            blocks_reads: false,
            blocks_writes: false,
            delay: None,
            trickle: None,
            corrupt_one_in: None,
            counts: FaultCounts::default(),
            wakers: Vec::new(),
        })))
    }

    fn with<T>(&self, access: impl FnOnce(&mut State) -> T) -> T {
        access(&mut self.0.lock().expect("not poisoned"))
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let wakers = self.with(|state| {
            change(state);
            std::mem::take(&mut state.wakers)
        });
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Resets all open streams.
    pub fn reset_streams(&self) {
        self.change(|state| state.resets += 1);
    }

    /// Blocks what is written, as a network does that drops all packets in one direction. Writes
    /// succeed until the system's buffers would be full. Unblocked, the data is sent.
    pub fn block_writes(&self) {
        self.change(|state| state.blocks_writes = true);
    }

    /// Blocks what is read until [`Self::heal`].
    pub fn block_reads(&self) {
        self.change(|state| state.blocks_reads = true);
    }

    /// Delays reads by a time in this range; the order is kept.
    pub fn delay_reads(&self, range: Range<Duration>) {
        self.change(|state| state.delay = Some(range));
    }

    /// Limits each read and write to so many bytes, with a pause after each.
    pub fn trickle(&self, bytes: usize, pause: Duration) {
        self.change(|state| state.trickle = Some((bytes, pause)));
    }

    /// Flips one bit in one of so many reads, on average.
    pub fn corrupt_one_in(&self, reads: u32) {
        self.change(|state| state.corrupt_one_in = Some(reads));
    }

    /// Ends all faults. Streams that were reset stay so.
    pub fn heal(&self) {
        self.change(|state| {
            (state.blocks_reads, state.blocks_writes) = (false, false);
            (state.delay, state.trickle, state.corrupt_one_in) = (None, None, None);
        });
    }

    pub fn counts(&self) -> FaultCounts {
        self.with(|state| state.counts)
    }
}

type ChooseFaults = dyn Fn() -> Option<Faults> + Send + Sync;

/// Plain TCP with faults.
pub struct FaultySecurity(Box<ChooseFaults>);

impl FaultySecurity {
    /// Calls `choose` for each new stream. `None` means a stream without faults.
    pub fn new(choose: impl Fn() -> Option<Faults> + Send + Sync + 'static) -> Self {
        Self(Box::new(choose))
    }

    fn wrap<'a>(&'a self, stream: StreamFuture<'a>) -> StreamFuture<'a> {
        Box::pin(async move {
            let stream = stream.await?;
            let Some(faults) = (self.0)() else { return Ok(stream) };
            let ByteStream { read, write } = stream;
            let read = Box::new(FaultyRead::new(read, faults.clone()));
            let write = Box::new(FaultyWrite::new(write, faults));
            Ok(ByteStream { read, write })
        })
    }
}

impl ConnectionSecurity for FaultySecurity {
    fn connect(&self, stream: TcpStream) -> StreamFuture<'_> {
        self.wrap(PlainTcp.connect(stream))
    }

    fn accept(&self, stream: TcpStream) -> StreamFuture<'_> {
        self.wrap(PlainTcp.accept(stream))
    }
}

/// Adds faults to all connections of a node.
pub fn with_faults(mut config: TransportConfig, seed: u64) -> (TransportConfig, Faults) {
    let faults = Faults::new(seed);
    let shared = faults.clone();
    config.security = Arc::new(FaultySecurity::new(move || Some(shared.clone())));
    (config, faults)
}

/// The limit of delayed bytes.
const DELAYED_BYTES_MAX: usize = 1 << 20;
const READ_BYTES: usize = 16 << 10;

struct FaultyRead {
    inner: ReadHalf,
    faults: Faults,
    resets: u64,
    delayed: VecDeque<(Instant, Vec<u8>)>,
    delayed_bytes: usize,
    is_at_end: bool,
    timer: Option<Pin<Box<Sleep>>>,
    paused_until: Option<Instant>,
}

impl FaultyRead {
    fn new(inner: ReadHalf, faults: Faults) -> Self {
        let resets = faults.with(|state| state.resets);
        Self {
            inner,
            faults,
            resets,
            delayed: VecDeque::new(),
            delayed_bytes: 0,
            is_at_end: false,
            timer: None,
            paused_until: None,
        }
    }

    /// Moves available data into the queue of delayed data.
    fn fill(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        while !self.is_at_end && self.delayed_bytes < DELAYED_BYTES_MAX {
            let mut bytes = vec![0; READ_BYTES];
            let mut buffer = ReadBuf::new(&mut bytes);
            match Pin::new(&mut self.inner).poll_read(context, &mut buffer) {
                Poll::Pending => return Ok(()),
                Poll::Ready(read) => read?,
            }
            let count = buffer.filled().len();
            bytes.truncate(count);
            self.is_at_end = count == 0;
            self.delayed_bytes += count;
            let delay = self.faults.with(|state| {
                state.corrupt(&mut bytes);
                state.delay()
            });
            let last = self.delayed.back().map(|(due, _)| *due);
            let due = Instant::now() + delay;
            self.delayed.push_back((last.map_or(due, |last| last.max(due)), bytes));
        }
        Ok(())
    }

    fn sleep(&mut self, until: Instant, context: &mut Context<'_>) -> Poll<()> {
        self.timer.insert(Box::pin(sleep_until(until))).as_mut().poll(context)
    }
}

impl AsyncRead for FaultyRead {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let (is_reset, is_blocked, trickle) = this.faults.with(|state| {
            state.wake_on_change(context);
            let is_reset = state.resets != this.resets;
            state.counts.resets += u64::from(is_reset);
            state.counts.blocked += u64::from(state.blocks_reads);
            (is_reset, state.blocks_reads, state.trickle)
        });
        if is_reset {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        if is_blocked {
            return Poll::Pending;
        }
        if let Some(until) = this.paused_until {
            ready!(this.sleep(until, context));
            this.paused_until = None;
        }
        this.fill(context)?;
        let Some((due, bytes)) = this.delayed.front_mut() else {
            return if this.is_at_end { Poll::Ready(Ok(())) } else { Poll::Pending };
        };
        let due = *due;
        if due > Instant::now() {
            ready!(this.sleep(due, context));
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let max = trickle.map_or(usize::MAX, |(bytes, _)| bytes);
        let count = bytes.len().min(buffer.remaining()).min(max);
        buffer.put_slice(&bytes[..count]);
        bytes.drain(..count);
        if bytes.is_empty() {
            this.delayed.pop_front();
        }
        this.delayed_bytes -= count;
        if let Some((_, pause)) = trickle {
            this.paused_until = Some(Instant::now() + pause);
            this.faults.with(|state| state.counts.trickled += 1);
        }
        Poll::Ready(Ok(()))
    }
}

/// The bytes that the system would buffer before a write has to wait.
const BLOCKED_BYTES_MAX: usize = 256 << 10;

struct FaultyWrite {
    inner: WriteHalf,
    faults: Faults,
    resets: u64,
    blocked: Vec<u8>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl FaultyWrite {
    fn new(inner: WriteHalf, faults: Faults) -> Self {
        let resets = faults.with(|state| state.resets);
        Self { inner, faults, resets, blocked: Vec::new(), pause: None }
    }

    /// Whether writes are blocked now; an error if the stream was reset.
    fn is_blocked(&self, context: &Context<'_>) -> io::Result<bool> {
        self.faults.with(|state| {
            state.wake_on_change(context);
            if state.resets != self.resets {
                state.counts.resets += 1;
                return Err(io::ErrorKind::ConnectionReset.into());
            }
            Ok(state.blocks_writes)
        })
    }

    /// Sends the data that was blocked.
    fn send_blocked(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.blocked.is_empty() {
            let count = ready!(Pin::new(&mut self.inner).poll_write(context, &self.blocked))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.blocked.drain(..count);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for FaultyWrite {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.is_blocked(context)? {
            let count = bytes.len().min(BLOCKED_BYTES_MAX.saturating_sub(this.blocked.len()));
            if count == 0 {
                return Poll::Pending;
            }
            this.blocked.extend_from_slice(&bytes[..count]);
            this.faults.with(|state| state.counts.blocked += 1);
            return Poll::Ready(Ok(count));
        }
        if let Some(pause) = &mut this.pause {
            ready!(pause.as_mut().poll(context));
            this.pause = None;
        }
        ready!(this.send_blocked(context))?;
        let Some((max, pause)) = this.faults.with(|state| state.trickle) else {
            return Pin::new(&mut this.inner).poll_write(context, bytes);
        };
        let bytes = &bytes[..bytes.len().min(max)];
        let count = ready!(Pin::new(&mut this.inner).poll_write(context, bytes))?;
        this.pause = Some(Box::pin(sleep_until(Instant::now() + pause)));
        this.faults.with(|state| state.counts.trickled += 1);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.is_blocked(context)? {
            return Poll::Ready(Ok(()));
        }
        ready!(this.send_blocked(context))?;
        Pin::new(&mut this.inner).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.is_blocked(context)? {
            return Poll::Ready(Ok(()));
        }
        ready!(this.send_blocked(context))?;
        Pin::new(&mut this.inner).poll_shutdown(context)
    }
}

//! Tracks a connection's activity, to detect timeouts.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::ConnectionLimits;

/// A timestamp that isn't set.
const NEVER: u64 = 0;

/// A connection's activity. The connection's stream and requests update it, and the
/// connection's timer evaluates it. Relaxed atomics suffice: an update that is seen late
/// only delays a timeout.
#[derive(Debug)]
pub struct ConnectionActivity {
    epoch: Instant,
    /// Requests whose response is not written yet.
    active_requests: AtomicU32,
    /// When the last request ended, or a blocked write continued.
    idle_since: AtomicU64,
    /// When the first byte of an incomplete request head arrived, or [`NEVER`].
    head_since: AtomicU64,
    /// When writing to the socket began to block, or [`NEVER`].
    write_blocked_since: AtomicU64,
    /// Whether this is HTTP/2. There, bytes between requests are not a slow request head.
    http2: AtomicBool,
    /// HTTP/2 only: the streams with a chunk that the client hasn't read, and when the chunk was
    /// queued. A client can block a stream by its flow-control window without blocking the
    /// socket.
    unread_streams: Mutex<BTreeMap<u64, u64>>,
    streams: AtomicU64,
    /// Whether the server is stopping.
    stopping: AtomicBool,
}

/// What to do about a connection's timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeoutAction {
    /// No timeout has passed. Check again after this time.
    CheckAgain(Duration),
    /// The idle timeout has passed. Close the connection unless a request arrives.
    CloseWhenIdle,
    /// Another timeout has passed. Close the connection now, for this reason.
    Close(&'static str),
}

impl ConnectionActivity {
    /// The activity of a new connection.
    pub fn new() -> Arc<Self> {
        Arc::new(Self {
            epoch: Instant::now(),
            active_requests: AtomicU32::new(0),
            // A connection is idle until its first request.
            idle_since: AtomicU64::new(1),
            head_since: AtomicU64::new(NEVER),
            write_blocked_since: AtomicU64::new(NEVER),
            http2: AtomicBool::new(false),
            unread_streams: Mutex::default(),
            streams: AtomicU64::new(0),
            stopping: AtomicBool::new(false),
        })
    }

    /// Microseconds since the connection was accepted, at least 1 to differ from [`NEVER`].
    fn now(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_micros()).unwrap_or(u64::MAX).max(1)
    }

    /// The client uses HTTP/2.
    pub fn set_http2(&self) {
        self.http2.store(true, Ordering::Relaxed);
    }

    /// Bytes arrived from the client.
    pub fn received(&self) {
        if self.has_active_request() || self.http2.load(Ordering::Relaxed) {
            return;
        }
        if self.head_since.load(Ordering::Relaxed) == NEVER {
            self.head_since.store(self.now(), Ordering::Relaxed);
        }
    }

    /// A write to the socket succeeded, or blocked.
    pub fn written(&self, some: bool) {
        if some {
            if self.write_blocked_since.load(Ordering::Relaxed) != NEVER {
                self.write_blocked_since.store(NEVER, Ordering::Relaxed);
                self.idle_since.store(self.now(), Ordering::Relaxed);
            }
        } else if self.write_blocked_since.load(Ordering::Relaxed) == NEVER {
            self.write_blocked_since.store(self.now(), Ordering::Relaxed);
        }
    }

    /// A request's head is complete. The request is active until the result is dropped.
    pub fn start_request(self: &Arc<Self>, http2: bool) -> ActiveRequest {
        self.head_since.store(NEVER, Ordering::Relaxed);
        self.active_requests.fetch_add(1, Ordering::Relaxed);
        let stream = http2.then(|| {
            self.set_http2();
            self.streams.fetch_add(1, Ordering::Relaxed)
        });
        ActiveRequest { activity: Arc::clone(self), stream }
    }

    /// Whether a request's response is not written yet.
    pub fn has_active_request(&self) -> bool {
        self.active_requests.load(Ordering::Relaxed) > 0
    }

    fn unread_streams(&self) -> MutexGuard<'_, BTreeMap<u64, u64>> {
        self.unread_streams.lock()
    }

    /// When the oldest unread part of a response was queued.
    fn stalled_since(&self) -> Option<u64> {
        let blocked = self.write_blocked_since.load(Ordering::Relaxed);
        let stream = match self.http2.load(Ordering::Relaxed) {
            true => self.unread_streams().values().min().copied(),
            false => None,
        };
        Some(blocked).filter(|blocked| *blocked != NEVER).into_iter().chain(stream).min()
    }

    /// The server is stopping: each HTTP/1.1 connection closes after its next response.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// Whether this is an HTTP/1.1 connection without an active request.
    pub fn is_idle(&self) -> bool {
        !self.has_active_request() && !self.http2.load(Ordering::Relaxed)
    }

    /// Compares the activity with the limits.
    pub fn check_timeouts(&self, limits: &ConnectionLimits) -> TimeoutAction {
        let now = self.now();
        let since = |moment: u64| Duration::from_micros(now.saturating_sub(moment));
        let interval = limits.head() / 2;
        let stalled = self.stalled_since();
        if stalled.is_some_and(|moment| since(moment) >= limits.write_stall()) {
            return TimeoutAction::Close("the client does not read its responses");
        }
        // A request ends when hyper has buffered its response. A slow client reads that response long afterwards.
        if self.has_active_request() || stalled.is_some() {
            return TimeoutAction::CheckAgain(interval);
        }
        let head = self.head_since.load(Ordering::Relaxed);
        if head != NEVER {
            return match limits.head().checked_sub(since(head)) {
                Some(left) if !left.is_zero() => TimeoutAction::CheckAgain(left.min(interval)),
                _ => TimeoutAction::Close("the head of a request is too slow"),
            };
        }
        match limits.idle().checked_sub(since(self.idle_since.load(Ordering::Relaxed))) {
            Some(left) if !left.is_zero() => TimeoutAction::CheckAgain(left.min(interval)),
            _ => TimeoutAction::CloseWhenIdle,
        }
    }
}

/// An active request. It ends when this is dropped.
#[derive(Debug)]
pub struct ActiveRequest {
    activity: Arc<ConnectionActivity>,
    /// The HTTP/2 stream.
    stream: Option<u64>,
}

impl ActiveRequest {
    /// Whether this is an HTTP/2 request.
    pub fn is_http2(&self) -> bool {
        self.stream.is_some()
    }

    /// Whether the connection closes after this request's response.
    pub fn is_last(&self) -> bool {
        self.stream.is_none() && self.activity.stopping.load(Ordering::Relaxed)
    }

    /// A chunk of the response was queued for writing.
    pub fn chunk_queued(&mut self) {
        if let Some(stream) = self.stream {
            self.activity.unread_streams().insert(stream, self.activity.now());
        }
    }

    /// The last queued chunk was written.
    pub fn chunk_taken(&mut self) {
        if let Some(stream) = self.stream {
            self.activity.unread_streams().remove(&stream);
        }
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        self.chunk_taken();
        self.activity.idle_since.store(self.activity.now(), Ordering::Relaxed);
        self.activity.active_requests.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits() -> ConnectionLimits {
        ConnectionLimits {
            head_ms_max: 20,
            idle_ms_max: 40,
            write_stall_ms_max: 30,
            ..ConnectionLimits::default()
        }
    }

    /// Time is paused, and passes only here.
    async fn wait(ms: u64) {
        tokio::time::advance(Duration::from_millis(ms)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_is_closed() {
        let activity = ConnectionActivity::new();
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)));
        wait(45).await;
        assert_eq!(activity.check_timeouts(&limits()), TimeoutAction::CloseWhenIdle);
    }

    #[tokio::test(start_paused = true)]
    async fn slow_request_head_is_closed_but_not_slow_entity() {
        let activity = ConnectionActivity::new();
        activity.received();
        wait(25).await;
        activity.received();
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::Close(_)));
        let request = activity.start_request(false);
        wait(60).await;
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)));
        drop(request);
        assert!(
            matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)),
            "idle from now on"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn http2_frames_between_requests_are_not_a_slow_head() {
        let activity = ConnectionActivity::new();
        activity.received();
        activity.set_http2();
        drop(activity.start_request(true));
        activity.received();
        wait(25).await;
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)));
    }

    #[tokio::test(start_paused = true)]
    async fn unread_response_closes_a_busy_connection() {
        let activity = ConnectionActivity::new();
        let _request = activity.start_request(false);
        activity.written(false);
        wait(35).await;
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::Close(_)));
        activity.written(true);
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)));
    }

    #[tokio::test(start_paused = true)]
    async fn one_unread_http2_stream_closes_the_connection() {
        let activity = ConnectionActivity::new();
        let (mut stalled, mut busy) = (activity.start_request(true), activity.start_request(true));
        stalled.chunk_queued();
        wait(35).await;
        busy.chunk_queued();
        assert!(matches!(activity.check_timeouts(&limits()), TimeoutAction::Close(_)));
        stalled.chunk_taken();
        assert!(
            matches!(activity.check_timeouts(&limits()), TimeoutAction::CheckAgain(_)),
            "an entity may be slow"
        );
    }
}

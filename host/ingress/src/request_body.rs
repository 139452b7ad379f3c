//! Reads request bodies, with limits on their size, their duration and the memory of all.

use std::{
    fmt::Display,
    future::{Future, poll_fn},
    io::Read as _,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::Poll,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use flate2::bufread::MultiGzDecoder;
use http::{HeaderMap, StatusCode, header::CONTENT_LENGTH};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame};

use crate::{
    BodyLimits,
    content_encoding::{self, ContentEncoding},
    problem::Problem,
};

/// How much is inflated before the limits are checked and other tasks run.
const INFLATED_BYTES_PER_STEP: u64 = 64 << 10;

/// The memory that all request bodies of a server share.
#[derive(Debug)]
pub struct BodyBudget {
    limits: BodyLimits,
    used: AtomicUsize,
}

/// A body in memory. Its part of the budget is freed when it is dropped.
#[derive(Debug)]
pub struct BufferedBody {
    /// The body.
    pub bytes: Bytes,
    reservation: Reservation,
}

/// A part of the budget, which is freed when it is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<BodyBudget>,
    size: usize,
}

impl BodyBudget {
    /// An unused budget with these limits.
    pub fn new(limits: &BodyLimits) -> Arc<Self> {
        Arc::new(Self { limits: limits.clone(), used: AtomicUsize::new(0) })
    }

    /// An empty part of the budget.
    pub fn reserve(self: &Arc<Self>) -> Reservation {
        Reservation { budget: Arc::clone(self), size: 0 }
    }

    /// Reads a body of at most `bytes_max` bytes, before and after inflating it.
    ///
    /// # Errors
    /// `413` if the body is too large, `408` if it is too slow, `503` if the budget is used up,
    /// `400` if the connection ends before the body does, `415` for another compression than gzip.
    pub async fn read<B: Body<Data = Bytes, Error: Display> + Unpin>(
        self: &Arc<Self>,
        headers: &HeaderMap,
        mut body: B,
        bytes_max: usize,
    ) -> Result<BufferedBody, Problem> {
        let mut reservation = self.reserve();
        if body.is_end_stream() {
            return Ok(BufferedBody { bytes: Bytes::new(), reservation });
        }
        let encoding = ContentEncoding::of(headers);
        if encoding == ContentEncoding::Unsupported {
            return Err(content_encoding::unsupported());
        }
        // Refused before the body is read, and before `100 Continue` is sent.
        if let Some(content_length) = headers.get(CONTENT_LENGTH).and_then(|v| v.to_str().ok()) {
            let fits = content_length.parse().is_ok_and(|size: usize| size <= bytes_max);
            if !fits {
                return Err(too_large(bytes_max));
            }
        }
        let mut chunks = BodyChunks::Empty;
        let mut reader = FrameReader { limits: &self.limits, started: None };
        while let Some(frame) = reader.next(&mut body, reservation.size).await? {
            // Trailers are ignored.
            let Ok(data) = frame.into_data() else { continue };
            if reservation.size.saturating_add(data.len()) > bytes_max {
                return Err(too_large(bytes_max));
            }
            reservation.grow(data.len())?;
            chunks = chunks.push(data);
        }
        let body = BufferedBody { bytes: chunks.into_bytes(), reservation };
        match encoding == ContentEncoding::Gzip && !body.bytes.is_empty() {
            // Boxed, because the decoder would enlarge the future of each request.
            true => Box::pin(self.inflate(&body.bytes, bytes_max)).await,
            false => Ok(body),
        }
    }

    async fn inflate(
        self: &Arc<Self>,
        gzip: &[u8],
        bytes_max: usize,
    ) -> Result<BufferedBody, Problem> {
        let mut reservation = self.reserve();
        let (mut decoder, mut inflated) = (MultiGzDecoder::new(gzip), Vec::new());
        loop {
            let read = decoder.by_ref().take(INFLATED_BYTES_PER_STEP).read_to_end(&mut inflated);
            let count = read.map_err(not_gzip)?;
            if count == 0 {
                return Ok(BufferedBody { bytes: inflated.into(), reservation });
            }
            if inflated.len() > bytes_max {
                return Err(too_large(bytes_max));
            }
            reservation.grow(count)?;
            tokio::task::yield_now().await;
        }
    }
}

impl BufferedBody {
    /// Replaces the bytes. The budget doesn't change.
    #[must_use]
    pub fn with_bytes(self, bytes: Bytes) -> Self {
        Self { bytes, reservation: self.reservation }
    }
}

impl Reservation {
    /// Moves some of the bytes to a part of their own.
    pub fn split(&mut self, bytes: usize) -> Self {
        let size = bytes.min(self.size);
        self.size -= size;
        Self { budget: Arc::clone(&self.budget), size }
    }

    /// Takes further bytes. The error is `503` if they exceed the budget.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Problem> {
        let total = self.budget.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.size += bytes;
        if total > self.budget.limits.total_bytes_max {
            return Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "too-many-bodies",
                "the bodies of other requests fill the memory for bodies",
            )
            .retry_after_ms(1_000));
        }
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if self.size > 0 {
            self.budget.used.fetch_sub(self.size, Ordering::Relaxed);
        }
    }
}

/// Chunks up to this size are copied. Otherwise each would keep the connection's whole read buffer
/// in memory until its entity has replied, and the connection would need another one.
const COPIED_BYTES_MAX: usize = 16 << 10;

/// The chunks of a body. Most bodies have one.
enum BodyChunks {
    Empty,
    Single(Bytes),
    Many(BytesMut),
}

impl BodyChunks {
    fn push(self, data: Bytes) -> Self {
        match self {
            Self::Empty if data.len() <= COPIED_BYTES_MAX => {
                Self::Single(Bytes::copy_from_slice(&data))
            }
            Self::Empty => Self::Single(data),
            Self::Single(first) => {
                let mut all = BytesMut::with_capacity((first.len() + data.len()) * 2);
                all.extend_from_slice(&first);
                all.extend_from_slice(&data);
                Self::Many(all)
            }
            Self::Many(mut all) => {
                all.extend_from_slice(&data);
                Self::Many(all)
            }
        }
    }

    fn into_bytes(self) -> Bytes {
        match self {
            Self::Empty => Bytes::new(),
            Self::Single(bytes) => bytes,
            Self::Many(bytes) => bytes.freeze(),
        }
    }
}

/// Reads frames and enforces the minimum rate. It needs a timer only when it has to wait.
struct FrameReader<'a> {
    limits: &'a BodyLimits,
    started: Option<Instant>,
}

impl FrameReader<'_> {
    async fn next<B: Body<Data = Bytes, Error: Display> + Unpin>(
        &mut self,
        body: &mut B,
        received: usize,
    ) -> Result<Option<Frame<Bytes>>, Problem> {
        let mut frame = std::pin::pin!(body.frame());
        let immediate = poll_fn(|context| Poll::Ready(frame.as_mut().poll(context))).await;
        let frame = match immediate {
            Poll::Ready(frame) => frame,
            Poll::Pending => {
                let started = *self.started.get_or_insert_with(Instant::now);
                let timeout = self.timeout(started.elapsed(), received);
                match tokio::time::timeout(timeout, frame).await {
                    Ok(frame) => frame,
                    Err(_) => return Err(self.too_slow(received)),
                }
            }
        };
        frame.transpose().map_err(incomplete)
    }

    /// How long to wait for the next frame, `elapsed` after the first wait began.
    fn timeout(&self, elapsed: Duration, received: usize) -> Duration {
        let received = u64::try_from(received).unwrap_or(u64::MAX);
        let allowed_ms = received.saturating_mul(1_000) / self.limits.rate_min.max(1);
        let total = Duration::from_millis(self.limits.rate_grace_ms.saturating_add(allowed_ms));
        total.saturating_sub(elapsed).min(Duration::from_millis(self.limits.stall_ms_max))
    }

    fn too_slow(&self, received: usize) -> Problem {
        Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "body-too-slow",
            format!(
                "the body was too slow after {received} bytes: it may pause for at most {} ms, and needs at least {} bytes per second",
                self.limits.stall_ms_max, self.limits.rate_min,
            ),
        )
    }
}

/// `400` for a body that can't be inflated.
pub fn not_gzip(error: std::io::Error) -> Problem {
    let detail = format!("Content-Encoding is gzip, but the body can't be inflated: {error}");
    Problem::bad_request("malformed-body", detail)
}

/// `400` for a body whose connection has failed.
pub fn incomplete(error: impl Display) -> Problem {
    Problem::bad_request("incomplete-body", format!("the body could not be read: {error}"))
}

/// `413` for a body beyond the limit.
pub fn too_large(bytes_max: usize) -> Problem {
    Problem::new(
        StatusCode::PAYLOAD_TOO_LARGE,
        "body-too-large",
        format!("the body is larger than the maximum of {bytes_max} bytes"),
    )
    .with("bytes-max", &bytes_max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn received_bytes_extend_timeout_up_to_stall_limit() {
        let limits = BodyLimits {
            stall_ms_max: 3_000,
            rate_min: 1_000,
            rate_grace_ms: 2_000,
            ..BodyLimits::default()
        };
        let reader = FrameReader { limits: &limits, started: None };
        let timeout = |elapsed, received| {
            reader.timeout(Duration::from_millis(elapsed), received).as_millis()
        };
        assert_eq!(timeout(0, 0), 2_000, "the grace period");
        assert_eq!(timeout(1_500, 0), 500);
        assert_eq!(timeout(2_000, 500), 500, "500 bytes extend it by half a second");
        assert_eq!(timeout(9_000, 1_000), 0, "too slow");
        assert_eq!(timeout(0, 1 << 20), 3_000, "at most the stall limit");
    }
}

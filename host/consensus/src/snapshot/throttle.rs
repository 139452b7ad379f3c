//! Limits the snapshots that a node sends: how many at once, and how many bytes per second.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use stead_model::{NodeId, PartitionId};
use tokio::{sync::Notify, time::Instant};

/// Limits for the snapshots that a node sends, for all groups together.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotTransferLimits {
    /// The maximum number of bytes per second.
    pub bytes_per_second: u64,
    /// The maximum number of concurrent transfers. Further transfers are queued.
    pub concurrent_max: usize,
}

impl Default for SnapshotTransferLimits {
    fn default() -> Self {
        Self { bytes_per_second: 128 << 20, concurrent_max: 4 }
    }
}

/// A snapshot that this node sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotTransfer {
    /// The partition.
    pub partition: PartitionId,
    /// The receiver.
    pub to: NodeId,
    /// Whether the transfer waits because the maximum of concurrent transfers is reached.
    pub is_queued: bool,
    /// How many bytes the receiver has received.
    pub sent_bytes: u64,
    /// The size of the store's file. The snapshot may be smaller.
    pub total_bytes: u64,
    /// How often the transfer was resumed after an interruption.
    pub resumed: u64,
}

/// Counters of all snapshot transfers since the node started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotTransferTotals {
    /// Started transfers. A transfer that starts over counts again.
    pub started: u64,
    /// Transfers whose snapshot was installed.
    pub finished: u64,
    /// Sent chunks, including repeated ones.
    pub chunks: u64,
    /// How often a transfer was resumed after an interruption.
    pub resumed: u64,
    /// Received bytes.
    pub bytes: u64,
}

/// Spaces out bytes at a constant rate. Unused capacity is not saved up.
#[derive(Debug, Default)]
struct RateLimiter {
    /// When all bytes so far are sent.
    next_free: Duration,
}

impl RateLimiter {
    /// Returns how long to wait before sending these bytes.
    fn take(&mut self, bytes: u64, bytes_per_second: u64, now: Duration) -> Duration {
        let start = self.next_free.max(now);
        let seconds = bytes as f64 / bytes_per_second.max(1) as f64;
        let duration = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        self.next_free = start.saturating_add(duration);
        start - now
    }
}

/// The throttle for all snapshots that a node sends. Clones share their state.
#[derive(Clone)]
pub(crate) struct SnapshotThrottle(Arc<Inner>);

struct Inner {
    state: Mutex<State>,
    slot_freed: Notify,
    created_at: Instant,
}

#[derive(Default)]
struct State {
    limits: SnapshotTransferLimits,
    rate_limiter: RateLimiter,
    /// The next key in `transfers`. Transfers start in the order of their keys.
    next_key: u64,
    next_transfer_id: u64,
    transfers: BTreeMap<u64, SnapshotTransfer>,
    totals: SnapshotTransferTotals,
}

/// Permission to send one snapshot. The transfer ends when the permit is dropped.
pub(crate) struct TransferPermit {
    throttle: SnapshotThrottle,
    key: u64,
}

impl Default for SnapshotThrottle {
    fn default() -> Self {
        let (state, slot_freed) = (Mutex::default(), Notify::new());
        Self(Arc::new(Inner { state, slot_freed, created_at: Instant::now() }))
    }
}

impl SnapshotThrottle {
    pub(crate) fn set_limits(&self, limits: SnapshotTransferLimits) {
        self.0.state.lock().limits = limits;
        self.0.slot_freed.notify_waiters();
    }

    /// Sets the id that the next transfer's id follows. A random id lets receivers distinguish the
    /// transfers before and after the sender's restart.
    pub(crate) fn seed_transfer_ids(&self, id: u64) {
        self.0.state.lock().next_transfer_id = id;
    }

    pub(crate) fn next_transfer_id(&self) -> u64 {
        let mut state = self.0.state.lock();
        state.next_transfer_id = state.next_transfer_id.wrapping_add(1);
        state.next_transfer_id
    }

    pub(crate) fn list(&self) -> Vec<SnapshotTransfer> {
        self.0.state.lock().transfers.values().cloned().collect()
    }

    pub(crate) fn totals(&self) -> SnapshotTransferTotals {
        self.0.state.lock().totals
    }

    /// Queues a transfer, and waits until it may start. First in, first out.
    pub(crate) async fn start(
        &self,
        partition: PartitionId,
        to: NodeId,
        bytes: u64,
    ) -> TransferPermit {
        let permit = {
            let mut state = self.0.state.lock();
            let key = state.next_key;
            state.next_key += 1;
            let transfer = SnapshotTransfer {
                partition,
                to,
                is_queued: true,
                sent_bytes: 0,
                total_bytes: bytes,
                resumed: 0,
            };
            state.transfers.insert(key, transfer);
            TransferPermit { throttle: self.clone(), key }
        };
        loop {
            let slot_freed = self.0.slot_freed.notified();
            tokio::pin!(slot_freed);
            // Enabled before the check, so that no notification is missed.
            slot_freed.as_mut().enable();
            if self.try_start(permit.key) {
                return permit;
            }
            slot_freed.await;
        }
    }

    fn try_start(&self, key: u64) -> bool {
        let mut state = self.0.state.lock();
        let earlier = state.transfers.range(..key).count();
        if earlier >= state.limits.concurrent_max.max(1) {
            return false;
        }
        state.totals.started += 1;
        if let Some(transfer) = state.transfers.get_mut(&key) {
            transfer.is_queued = false;
        }
        true
    }
}

impl TransferPermit {
    /// Waits until the rate limit allows to send this many bytes.
    pub(crate) async fn wait_for_rate(&self, bytes: u64) {
        let wait = {
            let mut state = self.throttle.0.state.lock();
            let (rate, now) = (state.limits.bytes_per_second, self.throttle.0.created_at.elapsed());
            state.rate_limiter.take(bytes, rate, now)
        };
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }

    pub(crate) fn record_chunk_sent(&self) {
        self.throttle.0.state.lock().totals.chunks += 1;
    }

    pub(crate) fn record_received(&self, bytes: u64) {
        let mut state = self.throttle.0.state.lock();
        state.totals.bytes += bytes;
        if let Some(transfer) = state.transfers.get_mut(&self.key) {
            transfer.sent_bytes += bytes;
        }
    }

    pub(crate) fn record_resumed(&self) {
        let mut state = self.throttle.0.state.lock();
        state.totals.resumed += 1;
        if let Some(transfer) = state.transfers.get_mut(&self.key) {
            transfer.resumed += 1;
        }
    }

    pub(crate) fn record_finished(&self) {
        self.throttle.0.state.lock().totals.finished += 1;
    }
}

impl Drop for TransferPermit {
    fn drop(&mut self) {
        self.throttle.0.state.lock().transfers.remove(&self.key);
        self.throttle.0.slot_freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limiter_spaces_out_bytes() {
        let mut limiter = RateLimiter::default();
        let second = Duration::from_secs(1);
        assert_eq!(limiter.take(500, 1_000, second), Duration::ZERO);
        assert_eq!(limiter.take(500, 1_000, second), second / 2);
        assert_eq!(limiter.take(2_000, 1_000, second), second);
        // Unused capacity is not saved up.
        assert_eq!(limiter.take(1_000, 1_000, second * 100), Duration::ZERO);
        assert_eq!(limiter.take(1, 1_000, second * 100), second);
        assert_eq!(limiter.take(u64::MAX, 0, second * 200), Duration::ZERO);
        assert!(limiter.take(1, 0, second * 200) > second, "a rate of 0 must not block forever");
    }

    #[tokio::test]
    async fn transfers_over_the_maximum_start_in_order() {
        let throttle = SnapshotThrottle::default();
        throttle.set_limits(SnapshotTransferLimits { concurrent_max: 2, ..Default::default() });
        let start = |partition: u16| {
            let throttle = throttle.clone();
            tokio::spawn(async move { throttle.start(PartitionId(partition), NodeId(1), 9).await })
        };
        let queued = || throttle.list().iter().filter(|transfer| transfer.is_queued).count();
        let (first, second) =
            (start(0).await.expect("a permit"), start(1).await.expect("a permit"));
        let (third, fourth) = (start(2), start(3));
        while throttle.list().len() < 4 {
            tokio::task::yield_now().await;
        }
        assert_eq!(queued(), 2);
        drop(second);
        let third = third.await.expect("a permit");
        assert_eq!(queued(), 1);
        // A transfer that is cancelled while it is queued frees its place.
        fourth.abort();
        let _ = fourth.await;
        drop((first, third));
        assert!(throttle.list().is_empty());
        assert_eq!(throttle.totals().started, 3);
        start(5).await.expect("a permit");
    }
}

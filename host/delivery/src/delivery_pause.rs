//! Pauses the delivery of messages and timers on this node, while a cut is determined for a backup or a standby.

use std::{ops::Range, time::Duration};

use parking_lot::Mutex;
use stead_model::RoundTrip;
use tokio::time::Instant;

/// A pause ends by itself, because the node that requested it may fail.
const PAUSE_MAX: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The id and the time of the latest pause, and the cluster's longest round trip.
#[derive(Default)]
pub struct DeliveryPause(Mutex<Option<(u64, Range<Instant>)>>, RoundTrip);

impl DeliveryPause {
    /// No pause yet. One may last longer in a cluster with this round trip.
    #[must_use]
    pub fn new(round_trip: RoundTrip) -> Self {
        Self(Mutex::default(), round_trip)
    }

    /// Returns whether a pause begins. After a pause, deliveries run for at least as long, so backups can't stop them.
    pub fn begin(&self, id: u64) -> bool {
        let (mut latest, now) = (self.0.lock(), Instant::now());
        let is_allowed =
            latest.as_ref().is_none_or(|(_, time)| now >= time.end + (time.end - time.start));
        if is_allowed {
            *latest = Some((id, now..now + self.1.extend(PAUSE_MAX, 4)));
        }
        is_allowed
    }

    /// Returns whether the pause has lasted until now.
    pub fn end(&self, id: u64) -> bool {
        match (&mut *self.0.lock(), Instant::now()) {
            (Some((latest, time)), now) if *latest == id && now < time.end => {
                time.end = now;
                true
            }
            _ => false,
        }
    }

    /// Runs a delivery. During a pause, it neither starts nor returns.
    pub async fn run_unpaused<T>(&self, delivery: impl Future<Output = T>) -> T {
        self.wait().await;
        let result = delivery.await;
        self.wait().await;
        result
    }

    async fn wait(&self) {
        while self.0.lock().as_ref().is_some_and(|(_, time)| Instant::now() < time.end) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pause_delays_start_and_result_until_it_expires() {
        let (pause, start) = (DeliveryPause::default(), Instant::now());
        assert!(pause.begin(1) && !pause.end(2) && pause.end(1) && pause.begin(2));
        let delivery = async {
            assert!(start.elapsed() >= PAUSE_MAX && !pause.end(2) && !pause.begin(3));
            tokio::time::sleep(PAUSE_MAX).await;
            assert!(pause.begin(3));
        };
        pause.run_unpaused(delivery).await;
        assert!(start.elapsed() >= 3 * PAUSE_MAX);
    }
}

//! Pauses the delivery of effects on this node, while a backup determines its cut.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// A pause ends by itself, because the node that requested it may fail.
const PAUSE_MAX: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// When each pause ends at the latest, by id.
#[derive(Default)]
pub struct DeliveryPauses(Mutex<BTreeMap<u64, Instant>>);

impl DeliveryPauses {
    pub fn begin(&self, id: u64) {
        self.active().insert(id, Instant::now() + PAUSE_MAX);
    }

    /// Returns whether the pause has lasted until now.
    pub fn end(&self, id: u64) -> bool {
        self.active().remove(&id).is_some()
    }

    /// Runs a delivery. During a pause, it neither starts nor returns.
    pub async fn outside<T>(&self, delivery: impl Future<Output = T>) -> T {
        self.wait().await;
        let result = delivery.await;
        self.wait().await;
        result
    }

    async fn wait(&self) {
        while !self.active().is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn active(&self) -> MutexGuard<'_, BTreeMap<u64, Instant>> {
        let mut pauses = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pauses.retain(|_, until| *until > Instant::now());
        pauses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pause_delays_start_and_result_until_it_expires() {
        let (pauses, start) = (DeliveryPauses::default(), Instant::now());
        pauses.begin(1);
        let delivery = async {
            pauses.begin(2);
            start.elapsed()
        };
        assert!(pauses.outside(delivery).await >= PAUSE_MAX);
        assert!(start.elapsed() >= 2 * PAUSE_MAX);
        pauses.begin(3);
        assert_eq!([1, 2, 3].map(|id| pauses.end(id)), [false, false, true]);
    }
}

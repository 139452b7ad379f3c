//! The pause between attempts, and the log of their failures.

use std::{sync::Arc, time::Duration};

use stead_config::duration;
use stead_model::Backoff;

use crate::{
    error::Error,
    status::{SharedStatus, Side},
};

const BACKOFF: Backoff = Backoff::from_millis(100, 5_000);

/// Follows the calls to one side. A connector retries for ever.
#[derive(Debug)]
pub struct Retry {
    side: Side,
    status: SharedStatus,
    backoff: Backoff,
}

impl Retry {
    /// Starts with the shortest delay.
    pub fn new(side: Side, status: &SharedStatus) -> Self {
        Self { side, status: Arc::clone(status), backoff: BACKOFF }
    }

    /// Notes that the side responds. Work may still fail, so the delay stays.
    pub fn connected(&self) {
        if self.status.lock().set_connected(self.side, true) && matches!(self.side, Side::Stead) {
            tracing::info!("connected to Stead");
        }
    }

    /// Notes that work has succeeded.
    pub fn succeeded(&mut self) {
        self.connected();
        self.backoff.reset();
    }

    /// Logs the cause of a failure, and waits. The delay varies, so that many connectors don't retry at once.
    pub async fn pause(&mut self, error: &Error) {
        let delay = self.backoff.next_delay().mul_f64(rand::random_range(0.5..=1.0));
        let delay = Duration::from_millis(duration::as_ms(delay));
        {
            let mut status = self.status.lock();
            status.errors += 1;
            status.set_connected(self.side, false);
        }
        let hints: String = error.hints.iter().map(|hint| format!(" ({hint})")).collect();
        tracing::warn!("{error}{hints}; retrying in {}", duration::format(delay));
        tokio::time::sleep(delay).await;
    }
}

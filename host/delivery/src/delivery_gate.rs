//! Stops the effects of a node whose cluster is not the primary, or is about to stop being it.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// How long a partition may take to hand a response to its entity, and to record that the effect is completed.
const RECORD_TIME: Duration = Duration::from_millis(1_000);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What a node sends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sending {
    /// All effects.
    #[default]
    All,
    /// Only messages, responses and timers. They take effect once, even if another cluster sends them again.
    OnlyCommands,
    /// Nothing for now.
    Held,
    /// Nothing, because the terms have ended in which the effects were to be sent.
    Dropped,
}

/// The gate of a node's deliveries.
#[derive(Default)]
pub struct DeliveryGate {
    sending: watch::Sender<Sending>,
    /// The number of requests to other services that await their responses.
    requests: AtomicUsize,
    last_response: Mutex<Option<Instant>>,
}

impl DeliveryGate {
    /// Sets what is sent from now on.
    pub fn set(&self, sending: Sending) {
        self.sending.send_if_modified(|current| std::mem::replace(current, sending) != sending);
    }

    /// Waits until a delivery may start. Returns false if it never may.
    pub(crate) async fn pass(&self, is_command: bool) -> bool {
        let decide = |sending: &Sending| match sending {
            Sending::All => Some(true),
            Sending::OnlyCommands => is_command.then_some(true),
            Sending::Held => None,
            Sending::Dropped => Some(false),
        };
        if let Some(may_start) = decide(&self.sending.borrow()) {
            return may_start;
        }
        let mut sending = self.sending.subscribe();
        let decided = sending.wait_for(|sending| decide(sending).is_some()).await;
        decided.is_ok_and(|sending| decide(&sending) == Some(true))
    }

    /// Runs a request to another service, which would get it again if its result weren't recorded.
    pub(crate) async fn count<T>(&self, request: impl Future<Output = T>) -> T {
        struct Counted<'a>(&'a DeliveryGate);
        impl Drop for Counted<'_> {
            fn drop(&mut self) {
                *self.0.last_response.lock() = Some(Instant::now());
                self.0.requests.fetch_sub(1, Ordering::SeqCst);
            }
        }
        self.requests.fetch_add(1, Ordering::SeqCst);
        let _counted = Counted(self);
        request.await
    }

    /// Waits until the results of all requests to other services have had the time to be recorded.
    pub async fn wait_until_quiet(&self) {
        let is_recent = |at: Instant| at.elapsed() < RECORD_TIME;
        // The first sleep lets a request be counted that has just passed the gate.
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let is_sending = self.requests.load(Ordering::SeqCst) > 0;
            if !is_sending && !self.last_response.lock().is_some_and(is_recent) {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn drain_holds_requests_and_waits_for_earlier_ones() {
        let (gate, start) = (DeliveryGate::default(), Instant::now());
        gate.set(Sending::OnlyCommands);
        assert_eq!(gate.pass(true).now_or_never(), Some(true));
        let mut held = Box::pin(gate.pass(false));
        assert_eq!((&mut held).now_or_never(), None);

        let request = gate.count(tokio::time::sleep(Duration::from_secs(2)));
        tokio::join!(request, gate.wait_until_quiet());
        assert!(start.elapsed() >= Duration::from_secs(2) + RECORD_TIME);
        gate.set(Sending::Dropped);
        assert!(!held.await);
    }
}

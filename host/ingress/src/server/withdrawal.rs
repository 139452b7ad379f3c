//! Sends callers elsewhere while a server still accepts them, and notices when no more come.
//!
//! A load balancer drops a server some time after the server has failed its readiness check. No fixed
//! delay covers that time: the balancer may be overloaded. The connections that still arrive show it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::sync::Notify;

/// A server's withdrawal from its callers. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Withdrawal(Arc<State>);

#[derive(Debug, Default)]
struct State {
    has_begun: AtomicBool,
    connected: Notify,
}

impl Withdrawal {
    /// From now on, each response ends its HTTP/1.1 connection. Returns when no connection has
    /// arrived for the time `quiet`, which may be never.
    pub async fn until_quiet(&self, quiet: Duration) {
        self.0.has_begun.store(true, Ordering::Relaxed);
        while tokio::time::timeout(quiet, self.0.connected.notified()).await.is_ok() {}
    }

    pub(super) fn has_begun(&self) -> bool {
        self.0.has_begun.load(Ordering::Relaxed)
    }

    pub(super) fn record_connection(&self) {
        if self.has_begun() {
            self.0.connected.notify_one();
        }
    }
}

//! Detects another process with this node's identity, started from a copy of its data
//! directory. Both would vote under one id, so one of them has to stop.

use std::{net::SocketAddr, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// Gossip reports a duplicate once a minute.
const REPORT_TIMEOUT: Duration = Duration::from_secs(90);

/// The duplicate, if there is one.
#[derive(Default)]
pub struct DuplicateNode(Mutex<Option<(SocketAddr, Instant)>>);

impl DuplicateNode {
    fn last_report(&self) -> MutexGuard<'_, Option<(SocketAddr, Instant)>> {
        self.0.lock()
    }

    /// Gossip reported a duplicate at an address.
    pub fn report(&self, address: SocketAddr, now: Instant) {
        *self.last_report() = Some((address, now));
    }

    /// This node continues in a new incarnation, because the duplicate is gone.
    pub fn clear(&self) {
        *self.last_report() = None;
    }

    /// The duplicate's address, if it was reported recently.
    pub fn address(&self, now: Instant) -> Option<SocketAddr> {
        let (address, at) = (*self.last_report())?;
        (now.saturating_duration_since(at) < REPORT_TIMEOUT).then_some(address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_expires_without_further_reports() {
        let (duplicate, now) = (DuplicateNode::default(), Instant::now());
        assert_eq!(duplicate.address(now), None);
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        duplicate.report(address, now);
        assert_eq!(duplicate.address(now + REPORT_TIMEOUT / 2), Some(address));
        assert_eq!(duplicate.address(now + REPORT_TIMEOUT), None);
        duplicate.report(address, now + REPORT_TIMEOUT);
        duplicate.clear();
        assert_eq!(duplicate.address(now + REPORT_TIMEOUT), None);
    }
}

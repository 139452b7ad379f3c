//! Lets requests pass while this node's cluster is the primary, and holds them during a switchover.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::CallError;
use stead_model::{LogIndex, PartitionId};
use tokio::{sync::watch, time::Instant};

use super::role::Positions;

/// How long a request is held at most.
const HOLD_MAX: Duration = Duration::from_secs(8);
/// How long before its deadline a held request is refused, so that its caller learns that nothing was recorded.
const DEADLINE_MARGIN: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

const SWITCHING: &str = "a switchover to another cluster is in progress";

/// What happens to new requests.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Access {
    #[default]
    Open,
    /// They are held, because the node may have been replaced while it was down.
    Starting,
    /// They are held, and earlier ones finish.
    Draining,
    /// They are held until the switchover is decided.
    Sealed,
    /// They belong to the primary with this URL. They are held while this cluster is being promoted.
    Elsewhere { primary: Option<String>, is_following: bool, is_held: bool },
}

/// The gate of a node. Clones share it.
#[derive(Clone)]
pub struct Gate(Arc<Inner>);

struct Inner {
    access: watch::Sender<Access>,
    /// Saves each request a lock.
    is_open: AtomicBool,
    admitted: AtomicUsize,
    cut: Mutex<Option<(Positions, Option<Instant>)>>,
}

/// How far a node of a standby has followed a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FollowedPosition {
    /// The last entry of the node's cut.
    pub committed: LogIndex,
    /// The cut has each command that was acknowledged longer ago. `None` if the node has restarted since.
    pub age: Option<Duration>,
}

/// A request in progress. A switchover waits for it.
pub(crate) struct Admission<'a>(&'a AtomicUsize);

impl Default for Gate {
    fn default() -> Self {
        let (access, admitted, cut) = Default::default();
        Self(Arc::new(Inner { access, is_open: true.into(), admitted, cut }))
    }
}

impl Gate {
    /// Checks that this node's cluster is the primary.
    ///
    /// # Errors
    /// [`CallError::NotPrimary`], or [`CallError::Unavailable`] while that is undecided.
    pub fn check(&self) -> Result<(), CallError> {
        if self.0.is_open.load(Ordering::SeqCst) {
            return Ok(());
        }
        match &*self.0.access.borrow() {
            Access::Open | Access::Draining => Ok(()),
            Access::Starting => Err(CallError::unavailable(
                "this node is asking the other cluster which one is the primary",
            )),
            Access::Sealed => Err(CallError::unavailable(SWITCHING)),
            Access::Elsewhere { primary, .. } => {
                Err(CallError::NotPrimary { primary: primary.clone() })
            }
        }
    }

    /// Whether this node follows a primary, and so its cluster has no leaders.
    #[must_use]
    pub fn is_following(&self) -> bool {
        !self.0.is_open.load(Ordering::SeqCst)
            && matches!(*self.0.access.borrow(), Access::Elsewhere { is_following: true, .. })
    }

    /// A partition's position, if this node follows a primary and has a consistent cut.
    #[must_use]
    pub fn followed(&self, partition: PartitionId) -> Option<FollowedPosition> {
        let cut = self.0.cut.lock();
        let (entries, fresh_at) = cut.as_ref()?;
        let age = fresh_at.map(|fresh_at| fresh_at.elapsed());
        Some(FollowedPosition { committed: entries.get(&partition)?.index, age })
    }

    /// Admits a caller's request. Waits until it is decided which cluster is the primary.
    pub(crate) async fn admit(&self, deadline: Instant) -> Result<Admission<'_>, CallError> {
        match self.try_admit() {
            Some(admission) => Ok(admission),
            // Boxed, so that other requests don't reserve memory for it.
            None => Box::pin(self.hold(deadline)).await,
        }
    }

    fn try_admit(&self) -> Option<Admission<'_>> {
        // Counted first, so that a drain either sees the request or stops it.
        self.0.admitted.fetch_add(1, Ordering::SeqCst);
        let admission = Admission(&self.0.admitted);
        self.0.is_open.load(Ordering::SeqCst).then_some(admission)
    }

    async fn hold(&self, deadline: Instant) -> Result<Admission<'_>, CallError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let is_decided = |access: &Access| {
            matches!(access, Access::Open | Access::Elsewhere { is_held: false, .. })
        };
        let (limit, mut access) =
            (left.saturating_sub(DEADLINE_MARGIN).min(HOLD_MAX), self.0.access.subscribe());
        let _ = tokio::time::timeout(limit, access.wait_for(is_decided)).await;
        self.check()?;
        self.try_admit().ok_or_else(|| CallError::unavailable(SWITCHING))
    }

    /// Waits until all admitted requests have their answers.
    pub(super) async fn wait_until_idle(&self) {
        while self.0.admitted.load(Ordering::SeqCst) > 0 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn set(&self, access: Access) {
        self.0.access.send_if_modified(|current| {
            self.0.is_open.store(access == Access::Open, Ordering::SeqCst);
            std::mem::replace(current, access) != *current
        });
    }

    pub(super) fn set_cut(&self, cut: Option<(Positions, Option<Instant>)>) {
        *self.0.cut.lock() = cut;
    }
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn held_request_goes_to_the_winner_of_the_switchover() {
        let (gate, deadline) = (Gate::default(), Instant::now() + Duration::from_secs(2));
        let earlier = gate.admit(deadline).await.expect("open");
        gate.set(Access::Draining);
        let mut held = Box::pin(gate.admit(deadline));
        assert!((&mut held).now_or_never().is_none());
        assert!(gate.wait_until_idle().now_or_never().is_none());
        drop(earlier);
        assert!(gate.wait_until_idle().now_or_never().is_some(), "held requests don't count");

        let primary = Some("https://us.example".to_owned());
        gate.set(Access::Elsewhere {
            primary: primary.clone(),
            is_following: true,
            is_held: false,
        });
        assert_eq!(held.await.err(), Some(CallError::NotPrimary { primary }));

        gate.set(Access::Sealed);
        let refusal = gate.admit(deadline).await.err();
        assert!(
            matches!(refusal, Some(CallError::Unavailable { .. })) && Instant::now() < deadline
        );
    }
}

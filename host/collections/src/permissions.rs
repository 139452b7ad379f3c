//! What a copy may do in a pair of clusters, and the drain before a switchover.

use std::time::Duration;

use stead_api::CollectionError;
use stead_model::Consistency;
use tokio::time::Instant;

use crate::{
    Collections, PlantedBug,
    replica::{Published, Work},
    role::{Role, not_primary},
};

/// How long a drain waits for the nodes beyond a majority. A node that lacks an update needs a whole copy afterwards.
const ALL_NODES_TIMEOUT: Duration = Duration::from_secs(1);

impl Collections {
    /// Changes the role. A copy opens as that of a primary without promotions, so set any other role before its task runs.
    pub fn set_role(&self, role: Role) {
        *self.role.lock() = role;
        if role != Role::Following
            && let Ok(mut load) = self.load.try_lock()
        {
            *load = None;
        }
        self.progress.notify_waiters();
    }

    /// Waits until a majority has all updates of this closed node, so that a standby's next pull gets them from any node.
    ///
    /// # Errors
    /// If the node still writes, or the time is up.
    pub async fn drain(&self, timeout: Duration) -> Result<(), CollectionError> {
        let fail = |reason: &str| Err(CollectionError::Unavailable(reason.into()));
        if self.role().is_primary() {
            return fail("this node still accepts updates of collections");
        }
        if !self.is_in_use() || self.options.has_bug(PlantedBug::DrainSkipped) {
            return Ok(());
        }
        let deadline = Instant::now() + timeout;
        // An update that has passed the check of the role is published before this work is done.
        let barrier = Work::Push { from: self.own_id, roster: None, deltas: Vec::new() };
        if !self.submit(barrier).await {
            return Err(self.published().unavailable());
        }
        let Some(state) = self.state() else { return Ok(()) };
        self.ask_all();
        let is_held = self.wait_until(deadline, |published, peers| {
            let holders = peers.members(published.roster());
            let holders = holders.filter(|(_, peer)| peer.report.version.includes(state.version()));
            let holders = holders.map(|(node, _)| node).chain([self.own_id]);
            // The takeover after an earlier promotion needs Raft, which the switchover stops next.
            (self.is_taken_over(published) && peers.are_enough(Consistency::Majority, holders))
                .then_some(())
        });
        if is_held.await.is_none() {
            return fail(
                "too few nodes have confirmed this node's updates of collections; see `stead collections`",
            );
        }
        self.submit(Work::Confirm(state.version().clone())).await;
        self.flush(ALL_NODES_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()))).await;
        Ok(())
    }

    pub(crate) fn role(&self) -> Role {
        *self.role.lock()
    }

    /// Whether the roster is this cluster's own, and not one that it follows or has followed.
    pub(crate) fn is_taken_over(&self, published: &Published) -> bool {
        self.role().promotions().is_some_and(|count| published.roster().is_taken_over(count))
    }

    pub(crate) fn may_write(&self, published: &Published) -> bool {
        self.role().is_primary()
            && self.is_taken_over(published)
            && published.is_member(self.own_id)
    }

    /// Why the node may not write, or read from other nodes.
    pub(crate) fn refusal(&self, published: &Published) -> CollectionError {
        match self.role() {
            _ if !published.has_copy() => published.unavailable(),
            Role::Following => not_primary(),
            _ if !self.is_taken_over(published) => CollectionError::Unavailable(
                "the nodes are merging their collections after a promotion; that needs a majority of them".into(),
            ),
            Role::Closed { .. } => not_primary(),
            Role::Primary { .. } => published.unavailable(),
        }
    }
}

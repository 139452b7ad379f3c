//! Decides the roster, while this node is the metadata leader.

use std::{collections::BTreeSet, time::Duration};

use stead_api::CollectionError;
use stead_crdt::{EPOCHS_TO_FOLD, Observation, Roster};
use stead_model::{Consistency, NodeId};
use tokio::time::Instant;

use crate::{Collections, Message, PlantedBug, options::as_ms};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Nobody writes during a takeover.
const TAKEOVER_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// How long a takeover waits for the nodes beyond a majority that seem alive.
const ALL_NODES_TIMEOUT: Duration = Duration::from_secs(2);

/// What the leader remembers between two decisions.
struct Cleanup {
    /// When the last cleanup was, or since when this node leads. The wall clock could jump.
    last_at: Instant,
    /// The epochs that have to begin until nothing is left to clean up.
    epochs_left: u32,
}

impl Collections {
    /// Decides the roster whenever this node is the metadata leader.
    pub(crate) async fn coordinate(&self) {
        let new = || Cleanup { last_at: Instant::now(), epochs_left: EPOCHS_TO_FOLD };
        let mut cleanup = new();
        let promotions = || self.role().promotions().filter(|_| self.is_in_use());
        loop {
            let is_taking_over = promotions().is_some() && !self.is_taken_over(&self.published());
            tokio::time::sleep(if is_taking_over { TAKEOVER_POLL_INTERVAL } else { POLL_INTERVAL })
                .await;
            if let Some(promotions) = promotions()
                && let Some(recorded) = self.cluster.recorded_roster().await
            {
                self.decide(recorded, promotions, &mut cleanup).await;
            } else {
                cleanup = new();
            }
        }
    }

    /// Whether the cluster has collections, or had some.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.published().roster().version > 0 || self.cluster.has_collections()
    }

    async fn decide(&self, recorded: Roster, promotions: u64, cleanup: &mut Cleanup) {
        let recorded_version = recorded.version;
        let Some(is_foreign) = self.is_foreign(&recorded, promotions).await else { return };
        let recorded = if is_foreign { Roster::default() } else { recorded };
        self.adopt(recorded.clone()).await;
        // After a restore or a quorum recovery, the nodes may have a later roster than the metadata.
        let own = self.published().roster().clone();
        let mut roster = if own.version > recorded.version { own } else { recorded };
        let seen = self.observe(&roster, cleanup);
        if seen.reports.is_empty() {
            return;
        }
        if !roster.is_taken_over(promotions) {
            if let Some(next) = self.take_over(&roster, promotions, &seen, cleanup.last_at)
                && self.cluster.record_roster(recorded_version, next.clone()).await
            {
                self.adopt(next).await;
            }
            return;
        }
        let members = roster.members.clone();
        if self.options.has_bug(PlantedBug::EpochClosedEarly) && seen.cleanup.is_some() {
            roster.members.retain(|node, _| seen.reports.contains_key(node));
        }
        let next = roster.decide(&seen).or_else(|| is_foreign.then(|| roster.clone()));
        let Some(mut next) = next else { return };
        if roster.members != members {
            next.members.extend(members);
        }
        if !self.cluster.record_roster(recorded_version, next.clone()).await {
            return;
        }
        for node in roster.members.keys().filter(|node| !next.members.contains_key(node)) {
            tracing::info!(node = %node.short(), "the collections no longer wait for a node");
        }
        if next.epoch != roster.epoch {
            cleanup.epochs_left = cleanup.epochs_left.saturating_sub(1);
        }
        if next.epoch != roster.epoch || next.members.keys().eq(roster.members.keys()) {
            cleanup.last_at = Instant::now();
        }
        self.adopt(next).await;
    }

    /// Whether the recorded roster is that of another cluster: of the old primary, or of the one whose backup was restored.
    /// `None` if that is not known yet.
    async fn is_foreign(&self, recorded: &Roster, promotions: u64) -> Option<bool> {
        let own_version = self.published().roster().version;
        // A restored roster is later than any other, except for those after a promotion.
        if recorded.promotions() == 0 || recorded.version <= own_version || own_version == 0 {
            return Some(recorded.promotions() < promotions);
        }
        let nodes = Some(self.cluster.nodes().await).filter(|nodes| !nodes.is_empty())?;
        let has_own_node = recorded.members.keys().any(|node| nodes.contains(node));
        Some(recorded.promotions() < promotions || !has_own_node)
    }

    /// The next step of a takeover. A majority has all that the promoted logs need, and the other nodes may have more.
    fn take_over(
        &self,
        roster: &Roster,
        promotions: u64,
        seen: &Observation,
        leads_since: Instant,
    ) -> Option<Roster> {
        let timeout = self.cluster.round_trip().extend(ALL_NODES_TIMEOUT, 8);
        let has_all = self.cluster.alive_peers().iter().all(|node| seen.reports.contains_key(node));
        let nodes = seen.reports.keys().copied();
        let has_majority = self.peers.lock().are_enough(Consistency::Majority, nodes);
        (has_majority && (has_all || leads_since.elapsed() >= timeout)).then_some(())?;
        let next = roster.take_over(promotions, seen)?;
        if self.options.has_bug(PlantedBug::TakeoverKeepsEpoch) && self.published().has_copy() {
            return Some(Roster { epoch: roster.epoch, history: roster.history, ..next });
        }
        Some(next)
    }

    fn observe(&self, roster: &Roster, cleanup: &mut Cleanup) -> Observation {
        let published = self.published();
        let own = published.failure.is_none().then(|| (self.own_id, self.report(&published)));
        let (departed, peers) = (self.cluster.departed(), self.peers.lock());
        let responding = peers.known.iter().filter(|(_, peer)| peer.responds());
        let reports = responding.map(|(node, peer)| (*node, (*peer.report).clone())).chain(own);
        let mut seen = Observation {
            reports: reports.collect(),
            departed: &departed | &peers.forgotten,
            cleanup: None,
            absence_ms_max: as_ms(self.options.absence_max),
            random: u128::from(self.cluster.random()) << 64 | u128::from(self.cluster.random()),
        };
        let version = published.state().version();
        let needed = version.dots().map(|dot| dot.writer.epoch + EPOCHS_TO_FOLD - version.epoch());
        cleanup.epochs_left = needed.fold(cleanup.epochs_left, u32::max);
        let has_absent = roster.members.keys().any(|node| !seen.reports.contains_key(node));
        let elapsed = cleanup.last_at.elapsed();
        if cleanup.epochs_left == 0 && !has_absent {
            cleanup.last_at = Instant::now();
        } else if elapsed >= self.options.cleanup_interval && self.role().is_primary() {
            let heard = peers
                .known
                .iter()
                .filter(|(_, peer)| peer.heard_at.elapsed() < self.options.cleanup_interval);
            let heard = heard.map(|(node, _)| node).chain(seen.reports.keys());
            // Only one interval is certain to be without a response.
            let absent_ms = as_ms(self.options.cleanup_interval);
            seen.cleanup = Some((absent_ms, heard.copied().collect::<BTreeSet<_>>()));
        }
        seen
    }

    /// Tells the metadata leader that an absent member won't return, and waits until it has left the roster.
    pub async fn forget(&self, node: NodeId, timeout: Duration) -> Result<(), CollectionError> {
        let responds = self.peers.lock().known.get(&node).is_some_and(|peer| peer.responds());
        let refuse = |why| Err(CollectionError::Invalid(format!("node {} {why}", node.short())));
        if responds || node == self.own_id {
            return refuse("responds; only an absent node can be forgotten");
        }
        if !self.published().roster().members.contains_key(&node) {
            return refuse("is no member; `stead collections` lists them");
        }
        self.note_forgotten(node);
        let peers = self.cluster.alive_peers().into_iter();
        futures::future::join_all(peers.map(|peer| self.cluster.call(peer, Message::Forget(node))))
            .await;
        let deadline = Instant::now() + self.cluster.round_trip().extend(timeout, 8);
        let has_left = self.wait_until(deadline, |published, _| {
            (!published.roster().members.contains_key(&node)).then_some(())
        });
        let reason = "the metadata leader has not confirmed it; see `stead cluster status`";
        has_left.await.ok_or_else(|| CollectionError::Unconfirmed(reason.into()))
    }

    pub(crate) fn note_forgotten(&self, node: NodeId) {
        if self.published().roster().members.contains_key(&node) {
            self.peers.lock().forgotten.insert(node);
        }
    }
}

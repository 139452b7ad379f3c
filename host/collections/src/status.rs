//! The state of a copy, for operators.

use stead_api::{CollectionError, CollectionMember, CollectionStatus, CollectionsStatus};
use stead_crdt::VersionVector;

use crate::{Collections, Role, replica::Published};

impl Collections {
    /// The status. It lists the collections that have keys, without their kinds.
    #[must_use]
    pub fn status(&self) -> CollectionsStatus {
        let published = self.published();
        let (state, confirmed) = (published.state(), self.confirmed(&published));
        let collections = state.usages().map(|(name, usage)| CollectionStatus {
            name: name.into(),
            kind: None,
            keys: usage.keys as u64,
            bytes: usage.bytes as u64,
        });
        let oldest_ms =
            self.log.lock().missing_in(&confirmed, 0).next().map(|(_, delta)| delta.time_ms);
        let is_merging = self.role() != Role::Following && !self.is_taken_over(&published);
        let has_problem =
            published.failure.is_some() || self.is_loading() || is_merging && self.is_in_use();
        CollectionsStatus {
            collections: collections.collect(),
            problem: has_problem.then(|| self.problem(&published).to_string()),
            bytes: state.bytes() as u64,
            bytes_max: self.options.bytes_max as u64,
            request_records: state.request_usage().keys as u64,
            epoch: state.version().epoch(),
            writers: state.version().dots().len() as u64,
            unsent_updates: state.version().count_missing_in(&confirmed),
            unsent_age_ms: oldest_ms.map_or(0, |ms| self.cluster.now_ms().saturating_sub(ms)),
            lost_updates: published.lost_updates,
            members: self.members(&published),
        }
    }

    /// Why the storage can't be used.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.published().failure.clone()
    }

    /// Whether the cluster has collections, and this node is no member yet. On a standby, and during a takeover, a copy is enough.
    #[must_use]
    pub fn is_loading(&self) -> bool {
        let published = self.published();
        let is_ready = match self.is_taken_over(&published) {
            true => published.is_member(self.own_id),
            false => published.has_copy(),
        };
        published.failure.is_none() && !is_ready && self.is_in_use()
    }

    fn problem(&self, published: &Published) -> CollectionError {
        if self.is_taken_over(published) {
            published.unavailable()
        } else {
            self.refusal(published)
        }
    }

    /// The dots that a majority has, as far as is known.
    pub(crate) fn confirmed(&self, published: &Published) -> VersionVector {
        let (mut confirmed, own) =
            (published.durable.confirmed.clone(), published.state().version());
        self.peers.lock().confirm(&mut confirmed, (self.own_id, own), published.roster());
        confirmed
    }

    fn members(&self, published: &Published) -> Vec<CollectionMember> {
        if self.role() == Role::Following {
            // The members are nodes of the primary.
            return Vec::new();
        }
        let (peers, own) = (self.peers.lock(), published.state().version());
        let members = published.roster().members.iter().map(|(node, absent_ms)| {
            let (peer, is_self) = (peers.known.get(node), *node == self.own_id);
            let lag_updates = peer.map(|peer| own.count_missing_in(&peer.report.version));
            CollectionMember {
                node: node.to_string(),
                is_self,
                responds: is_self || peer.is_some_and(|peer| peer.responds()),
                lag_updates: lag_updates.or(is_self.then_some(0)),
                absent_ms: *absent_ms,
            }
        });
        members.collect()
    }
}

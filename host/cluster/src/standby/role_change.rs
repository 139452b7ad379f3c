//! Stores a node's role, and brings its groups and gates into line with it.

use std::sync::Arc;

use stead_collections::Role as CollectionsRole;
use stead_consensus::LogReader;
use stead_delivery::Sending;
use stead_model::{ClusterId, Term};
use stead_node::run_blocking;
use tokio::time::Instant;

use super::{
    gate::Access,
    messages::Failure,
    role::{AHEAD, Listener, Positions, Role, RoleChange, Stance, Takeover},
    state::{Standby, Writer},
    storage::{Progress, StoredRole},
};

impl Standby {
    /// Takes up the stored role in the node's cluster. To be called before the node's tasks start.
    ///
    /// # Errors
    /// If the role can't be read, or the journal fails.
    pub async fn join(&self, cluster: ClusterId) -> Result<(), Failure> {
        let stored = StoredRole::load(&*self.parts.storage).map_err(Failure::of)?;
        let StoredRole { role, progress } = stored.unwrap_or_else(|| StoredRole {
            role: Role::first(cluster),
            progress: Progress::NoCut,
        });
        let writer = self.writer().await;
        self.state.send_modify(|state| {
            (state.cluster, state.role, state.progress) = (Some(cluster), role, progress);
        });
        self.settle(&writer).await
    }

    /// Makes a new cluster a standby. Its creator calls this instead of creating the groups.
    ///
    /// # Errors
    /// If the role can't be stored.
    pub async fn create(&self) -> Result<(), Failure> {
        let writer = self.urgent_writer().await;
        match self.role().is_first() {
            true => self.change_role(&writer, Role::new_standby()).await,
            false => Ok(()),
        }
    }

    /// Learns from the role of a node of the cluster `from`.
    pub(super) async fn hear(
        self: &Arc<Self>,
        from: ClusterId,
        heard: &Role,
    ) -> Result<(), Failure> {
        if self.next_role(from, heard)?.is_none() {
            return Ok(());
        }
        // In a task of its own, because a change must not stop halfway.
        let (this, heard) = (Arc::clone(self), heard.clone());
        let change = tokio::spawn(async move {
            let writer = this.urgent_writer().await;
            match this.next_role(from, &heard)? {
                Some(role) => this.change_role(&writer, role).await,
                None => Ok(()),
            }
        });
        change.await.map_err(Failure::of)?
    }

    fn next_role(&self, from: ClusterId, heard: &Role) -> Result<Option<Role>, Failure> {
        let (cluster, own) = (self.cluster()?, self.role());
        Ok(match own.after_hearing(heard, from, cluster) {
            Some(RoleChange::To(role)) => Some(role),
            Some(RoleChange::Generation(generation, primary_url)) => {
                let listener = Listener { cluster, committed: self.committed()? };
                let stance = own.stance_in(&generation, &listener);
                let is_ahead = own.is_ahead && stance == Stance::Following;
                Some(Role { generation: Some(generation), stance, primary_url, is_ahead })
            }
            // A promoter that has restarted, or missed a late seal, has not decided for the switchover.
            None if matches!(heard.stance, Stance::Sealed(promoter, _) if promoter == self.own_id())
                && heard.generation == own.generation
                && own.stance == Stance::Following
                && self.state.borrow().promoter() != Some(self.own_id()) =>
            {
                Some(own.after_aborted_switchover())
            }
            None => None,
        })
    }

    pub(super) async fn change_role(&self, writer: &Writer<'_>, role: Role) -> Result<(), Failure> {
        let before = self.state.borrow().clone();
        let keeps_progress = role.stance == Stance::Following;
        let progress = if keeps_progress { before.progress } else { Progress::NoCut };
        self.store(StoredRole { role: role.clone(), progress: progress.clone() }).await?;
        if (&role.stance, role.number()) != (&before.role.stance, before.role.number()) {
            let stance = role.stance.name();
            tracing::info!(stance, generation = role.number(), "this node's role has changed");
        }
        if role.is_ahead && !before.role.is_ahead {
            tracing::error!("{AHEAD}");
        }
        self.state.send_modify(|state| {
            if role.number() != state.role.number() {
                (state.halt, state.draining_until, state.follow_problem) = (None, None, None);
            }
            if !keeps_progress {
                state.fresh_at = None;
                state.followers.clear();
            }
            (state.role, state.progress) = (role, progress);
        });
        let settled = self.settle(writer).await;
        self.news.send_replace(());
        settled
    }

    /// Records how far this node has followed. `fresh_at` belongs to a cut.
    pub(super) async fn set_progress(
        &self,
        _: &Writer<'_>,
        progress: Progress,
        fresh_at: Option<Instant>,
    ) -> Result<(), Failure> {
        let before = self.state.borrow().clone();
        let is_stored = match (&progress, before.cut()) {
            // An idle standby writes nothing. After a restart, it takes its cut for older than it is.
            (Progress::Cut(entries, _), Some(stored)) => entries == stored,
            _ => progress == before.progress,
        };
        if !is_stored {
            self.store(StoredRole { role: before.role, progress: progress.clone() }).await?;
        }
        if let Progress::Cut(entries, _) = &progress {
            self.commit(entries);
        }
        self.state.send_modify(|state| (state.progress, state.fresh_at) = (progress, fresh_at));
        self.update_gates();
        Ok(())
    }

    pub(super) fn commit(&self, entries: &Positions) {
        for (partition, entry) in entries {
            self.parts.consensus.suspended_log(*partition).commit(entry.index);
            self.parts.consensus.journal().log(*partition).apply_committed();
        }
    }

    async fn store(&self, stored: StoredRole) -> Result<(), Failure> {
        let storage = Arc::clone(&self.parts.storage);
        let stored = run_blocking(move || storage.store(&stored.encode())).await;
        stored.map_err(Failure::of)?.map_err(Failure::of)
    }

    /// Can be repeated, so a node that crashes after it has stored a role completes the change at its next start.
    async fn settle(&self, _: &Writer<'_>) -> Result<(), Failure> {
        let (state, consensus) = (self.state.borrow().clone(), &self.parts.consensus);
        self.update_gates();
        match (&state.role.stance, state.role.takeover()) {
            (Stance::Primary, Some(takeover)) if consensus.is_suspended() => {
                if takeover.promoter == self.own_id() {
                    self.continue_logs(takeover).await?;
                }
                let base = takeover.base.iter().map(|(partition, entry)| (*partition, entry.index));
                consensus.retain_log(LogReader::Standby, base.collect());
                consensus.resume(takeover.term).await.map_err(Failure::of)
            }
            (Stance::Primary | Stance::Fenced(_), _) => {
                consensus.resume(Term(0)).await.map_err(Failure::of)
            }
            (Stance::Sealed(..) | Stance::Following | Stance::Diverged, _) => {
                consensus.suspend().await;
                state.cut().inspect(|cut| self.commit(cut));
                Ok(())
            }
        }
    }

    /// Appends the membership of the promoted cluster to each log that lacks it.
    async fn continue_logs(&self, takeover: &Takeover) -> Result<(), Failure> {
        let continued = takeover.base.iter().map(|(partition, base)| async move {
            let log = self.parts.consensus.suspended_log(*partition);
            if log.last().term >= takeover.term {
                return Ok(());
            }
            log.commit(base.index);
            log.discard_uncommitted().await?;
            let is_metadata = *partition == self.parts.count.metadata();
            let learners = takeover.learners.iter().copied().filter(|_| is_metadata).collect();
            log.replace_members(takeover.term, takeover.voters.clone(), learners).await
        });
        futures::future::try_join_all(continued).await.map(drop).map_err(Failure::from)
    }

    /// Sets what callers, effects and collections may do.
    pub(super) fn update_gates(&self) {
        // The lock keeps the updates of two tasks in order.
        self.state.send_if_modified(|state| {
            let promotions = state.role.takeover().map_or(0, |takeover| takeover.count);
            let (open, closed) =
                (CollectionsRole::Primary { promotions }, CollectionsRole::Closed { promotions });
            let elsewhere = |is_following| Access::Elsewhere {
                primary: state.role.primary_url.clone(),
                is_following,
                is_held: state.promoter().is_some(),
            };
            let is_draining = state.draining_until.is_some_and(|until| Instant::now() < until);
            let (access, sending, collections) = match &state.role.stance {
                Stance::Primary if !state.has_met && self.parts.options.link.is_some() => {
                    (Access::Starting, Sending::Held, closed)
                }
                Stance::Primary if is_draining => (
                    Access::Draining,
                    Sending::OnlyCommands,
                    if state.is_drained { closed } else { open },
                ),
                Stance::Primary => (Access::Open, Sending::All, open),
                Stance::Sealed(..) => (Access::Sealed, Sending::Dropped, closed),
                Stance::Following => {
                    (elsewhere(true), Sending::Dropped, CollectionsRole::Following)
                }
                Stance::Fenced(_) => (elsewhere(false), Sending::Held, closed),
                Stance::Diverged => (elsewhere(true), Sending::Dropped, CollectionsRole::Following),
            };
            self.parts.gate.set(access);
            self.parts.gate.set_cut(state.cut().map(|cut| (cut.clone(), state.fresh_at)));
            self.parts.deliveries.set(sending);
            self.parts.collections.get().inspect(|own| own.set_role(collections));
            false
        });
    }
}

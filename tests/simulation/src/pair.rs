//! What a run knows about a primary and its standby.

use std::collections::BTreeMap;

use stead_api::{ClusterRole, Promotion, StandbyError};
use stead_model::{NodeId, Term};
use tokio::sync::oneshot;

use crate::layout::{MachineId, Site};

/// How a standby becomes the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleChange {
    Switchover,
    Forced,
}

/// A node's answer to the operator, and the time of the run after which it says that commands are lost.
pub type Answer = (Result<Promotion, StandbyError>, Option<u64>);

/// A command of the operator that has no answer yet.
pub struct PendingChange {
    pub change: RoleChange,
    pub answer: oneshot::Receiver<Answer>,
    /// The primary when the command was sent.
    pub primary: Site,
}

/// The state of the pair. In a run without a standby, nothing of it changes.
#[derive(Default)]
pub struct Pair {
    /// The site of the cluster that was promoted last.
    pub primary: Site,
    /// The highest term that the primary has taken over. It grows with each promotion.
    pub era: Option<Term>,
    /// The last role of the node on each machine.
    pub roles: BTreeMap<MachineId, (NodeId, ClusterRole)>,
    pub pending: Option<PendingChange>,
    /// A command of this era that was interrupted, and so may still take effect.
    pub interrupted: Option<RoleChange>,
    /// When the first command was acknowledged that the last forced promotion has lost.
    pub first_loss_at: Option<u64>,
}

impl Pair {
    /// The site of the other cluster.
    pub fn standby(&self) -> Site {
        1 - self.primary
    }

    /// The change that may take effect in this era. The operator never has both kinds under way.
    pub fn change_under_way(&self) -> Option<RoleChange> {
        let pending = self.pending.as_ref().filter(|pending| pending.primary == self.primary);
        pending.map(|pending| pending.change).or(self.interrupted)
    }
}

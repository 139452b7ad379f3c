//! A node's role in a pair of clusters, and how the roles of other nodes change it. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stead_model::{ClusterId, EntryId, NodeId, PartitionId, Term, TimestampMs};

/// The problem of both clusters while [`Role::is_ahead`] is set.
pub const AHEAD: &str = "the standby has entries that the primary has lost, by a recovery or with its disks, and no \
                         longer follows; promote the standby to continue with its data, or create it again with \
                         empty data directories";

/// An entry of each partition's log.
pub type Positions = BTreeMap<PartitionId, EntryId>;

/// Which cluster is the primary. Of two generations with one history, the higher number is valid.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Generation {
    /// The first primary. Clusters with different histories have unrelated logs.
    pub history: ClusterId,
    pub number: u64,
    /// The number of the generation that this one has ended.
    pub predecessor: u64,
    pub primary: ClusterId,
    /// The number of the last generation that began by force. A primary from before may have entries of its own.
    pub last_forced: u64,
    /// How the primary became it; `None` for the first one.
    pub takeover: Option<Takeover>,
}

/// Where a promoted cluster continues the logs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Takeover {
    pub at: TimestampMs,
    /// The number of takeovers in the history, this one included.
    pub count: u64,
    /// The last entries of the earlier primary.
    pub base: Positions,
    /// The node that appends the membership behind them, in `term`.
    pub promoter: NodeId,
    pub term: Term,
    pub voters: BTreeSet<NodeId>,
    /// The other nodes. They are learners of the metadata.
    pub learners: BTreeSet<NodeId>,
}

/// What a node does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stance {
    /// Its groups run, and it serves everything.
    Primary,
    /// Its groups are suspended since this time, until this node of the standby has decided the switchover.
    Sealed(NodeId, TimestampMs),
    /// Its groups are suspended, and it copies the primary's logs.
    Following,
    /// Its groups run, so that the events behind these entries can be read. It refuses commands.
    Fenced(Positions),
    /// Its cluster was promoted without it, at an earlier cut than its own. Its groups stay suspended.
    Diverged,
}

/// What a node knows of the pair, and does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Role {
    /// `None` until a new standby has met its primary.
    pub generation: Option<Generation>,
    pub stance: Stance,
    /// Where callers reach the generation's primary.
    pub primary_url: Option<String>,
    /// This standby has entries that its primary has lost. It keeps them, until an operator decides.
    pub is_ahead: bool,
}

/// What a change of the role depends on, besides the roles.
pub struct Listener {
    pub cluster: ClusterId,
    /// The last committed entries of the node.
    pub committed: Positions,
}

impl Generation {
    /// The generation of a new primary. The time decides between promotions that don't know of each other.
    pub fn after_promotion(
        &self,
        primary: ClusterId,
        takeover: Option<Takeover>,
        is_forced: bool,
        now: TimestampMs,
    ) -> Self {
        let number = now.get().max(self.number + 2);
        let last_forced = if is_forced { number } else { self.last_forced };
        Self {
            history: self.history,
            number,
            predecessor: self.number,
            primary,
            last_forced,
            takeover,
        }
    }
}

impl Stance {
    /// For messages, after "is".
    pub fn name(&self) -> &'static str {
        match self {
            Self::Primary => "the primary",
            Self::Sealed(..) => "sealed for a switchover",
            Self::Following => "a standby",
            Self::Fenced(_) => "fenced",
            Self::Diverged => "ahead of its promoted cluster",
        }
    }
}

impl Role {
    /// The role of a node that has stored none: its cluster has always been the primary.
    pub fn first(cluster: ClusterId) -> Self {
        let generation = Generation {
            history: cluster,
            number: 0,
            predecessor: 0,
            primary: cluster,
            last_forced: 0,
            takeover: None,
        };
        Self {
            generation: Some(generation),
            stance: Stance::Primary,
            primary_url: None,
            is_ahead: false,
        }
    }

    /// The role in a new standby.
    pub fn new_standby() -> Self {
        Self { generation: None, stance: Stance::Following, primary_url: None, is_ahead: false }
    }

    /// Whether this is [`Self::first`]. A new node of any cluster has that role until it hears of another.
    pub fn is_first(&self) -> bool {
        self.stance == Stance::Primary && self.number() == Some(0)
    }

    pub fn number(&self) -> Option<u64> {
        self.generation.as_ref().map(|generation| generation.number)
    }

    pub fn takeover(&self) -> Option<&Takeover> {
        self.generation.as_ref()?.takeover.as_ref()
    }

    /// The promoter's role after it has given a switchover up. The number is lower than that of any promotion.
    pub fn after_aborted_switchover(&self) -> Self {
        let next = |sealed: Generation| Generation {
            number: sealed.number + 1,
            predecessor: sealed.number,
            ..sealed
        };
        Self { generation: self.generation.clone().map(next), ..self.clone() }
    }

    /// Whether the roles belong to different pairs of clusters.
    pub fn is_unrelated_to(&self, other: &Self) -> bool {
        let histories = self.generation.as_ref().zip(other.generation.as_ref());
        histories.is_some_and(|(own, other)| own.history != other.history)
    }

    /// What a node of `cluster` learns from a node of the cluster `from`.
    pub fn after_hearing(
        &self,
        heard: &Self,
        from: ClusterId,
        cluster: ClusterId,
    ) -> Option<RoleChange> {
        let is_own_cluster = from == cluster;
        if is_own_cluster && heard.is_first() {
            return None;
        }
        let Some(generation) = &heard.generation else {
            return (is_own_cluster && self.is_first()).then_some(RoleChange::To(heard.clone()));
        };
        let is_new = match &self.generation {
            None => is_own_cluster || heard.stance == Stance::Primary,
            Some(own) if own.history == generation.history => generation.number > own.number,
            Some(_) => self.is_first() && (is_own_cluster || generation.primary == cluster),
        };
        if is_new {
            return Some(RoleChange::Generation(generation.clone(), heard.primary_url.clone()));
        }
        if self.generation != heard.generation {
            return None;
        }
        match (&self.stance, &heard.stance) {
            (Stance::Primary, Stance::Sealed(..)) if is_own_cluster => {
                Some(RoleChange::To(Self { stance: heard.stance.clone(), ..self.clone() }))
            }
            (Stance::Primary | Stance::Sealed(..) | Stance::Diverged, _) => None,
            (Stance::Following, _) if is_own_cluster && heard.is_ahead && !self.is_ahead => {
                Some(RoleChange::To(Self { is_ahead: true, ..self.clone() }))
            }
            // Only the primary knows its URL for sure.
            (_, other) => {
                let is_better = *other == Stance::Primary || self.primary_url.is_none();
                let primary_url = heard.primary_url.clone();
                (is_better && primary_url.is_some() && primary_url != self.primary_url)
                    .then(|| RoleChange::To(Self { primary_url, ..self.clone() }))
            }
        }
    }

    /// What a node with this role does in a newer generation.
    pub fn stance_in(&self, generation: &Generation, node: &Listener) -> Stance {
        if self.stance == Stance::Diverged {
            return Stance::Diverged;
        }
        let takeover = generation.takeover.as_ref();
        if generation.primary == node.cluster {
            let is_lost = |takeover: &Takeover| {
                takeover.base.iter().any(|(partition, base)| {
                    let own = node.committed.get(partition).copied().unwrap_or_default();
                    own.term < takeover.term && (own.index > base.index || own > *base)
                })
            };
            return if takeover.is_some_and(is_lost) { Stance::Diverged } else { Stance::Primary };
        }
        let is_empty = node.committed.values().all(|entry| *entry == EntryId::default());
        // The new primary has all entries only if it has sealed this generation, or a later one.
        let sealed = generation.last_forced..=generation.predecessor;
        let has_own_entries = !sealed.contains(&self.number().unwrap_or_default());
        match &self.stance {
            Stance::Fenced(_) => self.stance.clone(),
            Stance::Primary | Stance::Sealed(..) if has_own_entries && !is_empty => {
                // The logs part at the later takeover. It is this cluster's own if the other one ended its seal by force.
                let fork = takeover.into_iter().chain(self.takeover()).max_by_key(|fork| fork.term);
                Stance::Fenced(fork.map(|fork| fork.base.clone()).unwrap_or_default())
            }
            Stance::Primary | Stance::Sealed(..) | Stance::Following | Stance::Diverged => {
                Stance::Following
            }
        }
    }
}

/// What a node has learned from another.
#[derive(Debug, PartialEq, Eq)]
pub enum RoleChange {
    /// Its new role, in the same generation.
    To(Role),
    /// A newer generation and the URL of its primary. [`Role::stance_in`] says what follows.
    Generation(Generation, Option<String>),
}

#[cfg(test)]
mod tests {
    use stead_model::LogIndex;

    use super::*;

    const A: ClusterId = ClusterId(1);
    const B: ClusterId = ClusterId(2);

    fn at(term: u64, index: u64) -> Positions {
        [(PartitionId(0), EntryId { term: Term(term), index: LogIndex(index) })].into()
    }

    /// The role of a node with these committed entries, after it has heard another.
    fn hear(
        own: &Role,
        cluster: ClusterId,
        committed: Positions,
        heard: &Role,
        from: ClusterId,
    ) -> Role {
        match own.after_hearing(heard, from, cluster) {
            None => own.clone(),
            Some(RoleChange::To(role)) => role,
            Some(RoleChange::Generation(generation, primary_url)) => Role {
                stance: own.stance_in(&generation, &Listener { cluster, committed }),
                generation: Some(generation),
                primary_url,
                is_ahead: false,
            },
        }
    }

    fn standby() -> Role {
        hear(&Role::new_standby(), B, at(0, 0), &Role::first(A), A)
    }

    fn promoted(is_forced: bool) -> Role {
        let takeover = Takeover {
            at: TimestampMs(1_000),
            count: 1,
            base: at(3, 50),
            promoter: NodeId(1),
            term: Term(100),
            voters: [NodeId(1)].into(),
            learners: [].into(),
        };
        let earlier = standby().generation.expect("it has met the primary");
        let generation = earlier.after_promotion(B, Some(takeover), is_forced, TimestampMs(1_000));
        Role { generation: Some(generation), ..Role::first(B) }
    }

    fn sealed() -> Role {
        Role { stance: Stance::Sealed(NodeId(1), TimestampMs(900)), ..Role::first(A) }
    }

    #[test]
    fn standby_stays_with_its_first_primary() {
        let other = Role::first(ClusterId(3));
        assert_eq!(
            (standby().stance, standby().generation),
            (Stance::Following, Role::first(A).generation)
        );
        assert!(standby().is_unrelated_to(&other));
        assert_eq!(hear(&standby(), B, at(3, 50), &other, ClusterId(3)), standby());
        assert_eq!(Role::first(A).after_hearing(&Role::new_standby(), B, A), None);
    }

    #[test]
    fn new_node_takes_the_role_of_its_cluster() {
        let new = Role::first(B);
        for role in [Role::new_standby(), standby(), promoted(true)] {
            assert_eq!(hear(&new, B, at(0, 0), &role, B), role);
            assert_eq!(role.after_hearing(&new, B, B), None);
        }
    }

    #[test]
    fn old_primary_follows_unless_it_was_replaced_by_force() {
        for old in [Role::first(A), sealed()] {
            assert_eq!(hear(&old, A, at(3, 50), &promoted(false), B).stance, Stance::Following);
            let fenced = hear(&old, A, at(3, 60), &promoted(true), B);
            assert_eq!(fenced.stance, Stance::Fenced(at(3, 50)));
            assert_eq!(promoted(true).after_hearing(&fenced, A, B), None);
        }
    }

    #[test]
    fn node_ahead_of_the_promoted_cut_takes_no_part() {
        let stance = |committed| hear(&standby(), B, committed, &promoted(true), B).stance;
        assert_eq!(stance(at(3, 40)), Stance::Primary);
        assert_eq!(stance(at(3, 50)), Stance::Primary);
        assert_eq!(stance(at(3, 51)), Stance::Diverged);
    }

    #[test]
    fn seal_spreads_and_ends_with_the_next_generation() {
        assert_eq!(hear(&Role::first(A), A, at(3, 50), &sealed(), A), sealed());
        assert_eq!(standby().after_hearing(&sealed(), A, B), None);
        let resumed = hear(&sealed(), A, at(3, 50), &standby().after_aborted_switchover(), B);
        assert_eq!(resumed.stance, Stance::Primary);
        assert_eq!(resumed.after_hearing(&sealed(), A, A), None, "a late message seals nothing");
    }

    /// Two promoters that can't reach each other may decide differently.
    #[test]
    fn primary_that_went_on_after_its_seal_is_fenced() {
        let resumed = hear(&sealed(), A, at(3, 50), &standby().after_aborted_switchover(), B);
        assert_eq!(
            hear(&resumed, A, at(4, 60), &promoted(false), B).stance,
            Stance::Fenced(at(3, 50))
        );
    }

    #[test]
    fn seal_ended_by_force_fences_an_earlier_promotion() {
        let first = Role::first(A).generation.expect("a generation");
        let generation = Some(first.after_promotion(A, None, true, TimestampMs(2_000)));
        let resumed = Role { generation, ..Role::first(A) };
        assert_eq!(
            hear(&promoted(false), B, at(101, 70), &resumed, A).stance,
            Stance::Fenced(at(3, 50))
        );
    }
}

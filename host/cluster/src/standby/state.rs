//! What a node knows and has in its pair of clusters.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use stead_api::{ClusterRole, PeerLink, StandbyStatus};
use stead_collections::Collections;
use stead_consensus::Consensus;
use stead_delivery::DeliveryGate;
use stead_model::{ClusterId, FeedPosition, LogIndex, NodeId, PartitionCount, PartitionId};
use stead_node::{Clock, TypeCatalog};
use tokio::{
    sync::{Mutex, MutexGuard, Semaphore, watch},
    time::Instant,
};

use super::{
    gate::Gate,
    messages::{Failure, RelayRank, Report},
    role::{AHEAD, Positions, Role, Stance},
    storage::{Progress, RoleStorage},
};
use crate::{
    membership::liveness::LivenessTable,
    metadata::{format_level::ClusterLevel, type_sync::TypeSync},
    planted_bug::PlantedBug,
    rpc::client::RpcClient,
};

/// How a node reaches the other cluster of its pair.
#[derive(Clone, Default)]
pub struct StandbyOptions {
    /// The other cluster, if this node knows one.
    pub link: Option<Arc<dyn PeerLink>>,
    /// Where callers reach this cluster.
    pub ingress_url: Option<String>,
    /// Whether a cluster that this node creates is a standby.
    pub follows: bool,
}

/// A node's part in a pair of clusters. Without a second cluster, it only answers that this one is the primary.
pub struct Standby {
    pub(super) parts: StandbyParts,
    pub(super) state: watch::Sender<State>,
    /// Held while the logs are written, or the role changes.
    writer: Mutex<()>,
    /// How many tasks wait for `writer`. Its holder stops waiting for other nodes then.
    pub(super) waiting_writers: watch::Sender<usize>,
    /// Held while this node is the promoter.
    pub(super) promotion: Semaphore,
    /// Starts the next meetings at once.
    pub(super) news: watch::Sender<()>,
}

/// The other parts of the node.
pub(crate) struct StandbyParts {
    pub options: StandbyOptions,
    pub storage: Arc<dyn RoleStorage>,
    pub gate: Gate,
    pub deliveries: Arc<DeliveryGate>,
    pub consensus: Consensus,
    pub count: PartitionCount,
    pub voters: usize,
    pub clock: Clock,
    pub rpc: RpcClient,
    pub liveness: LivenessTable,
    pub level: Arc<ClusterLevel>,
    pub catalog: Arc<dyn TypeCatalog>,
    pub type_sync: Arc<TypeSync>,
    pub collections: Arc<OnceLock<Arc<Collections>>>,
    pub planted_bug: Option<PlantedBug>,
}

/// The right to write the logs, and to change the role.
pub(super) struct Writer<'a> {
    _lock: MutexGuard<'a, ()>,
}

#[derive(Clone)]
pub(super) struct State {
    /// `None` until the node has joined its cluster.
    pub cluster: Option<ClusterId>,
    pub role: Role,
    pub progress: Progress,
    /// The cut has each command that was acknowledged before this time.
    pub fresh_at: Option<Instant>,
    /// Whether this node has tried to meet the other nodes since its start.
    pub has_met: bool,
    /// Until when new requests are held for a switchover, unless a seal follows.
    pub draining_until: Option<Instant>,
    /// Whether the earlier requests have finished.
    pub is_drained: bool,
    /// The promoter that has stopped this node from following, and until when.
    pub halt: Option<(NodeId, Instant)>,
    /// The other cluster's last message: when it came, and its sender's stance.
    pub peer: Option<(Instant, Stance)>,
    pub peer_problem: Option<Failure>,
    pub follow_problem: Option<Failure>,
    /// On a primary: why its standby doesn't protect it.
    pub standby_problem: Option<Failure>,
    /// The ranks of the nodes at the last meeting.
    pub ranks: BTreeMap<NodeId, RelayRank>,
    /// What the nodes that follow this one have copied, and when they said so.
    pub followers: BTreeMap<NodeId, (BTreeMap<PartitionId, LogIndex>, Instant)>,
}

impl State {
    pub fn cut(&self) -> Option<&Positions> {
        match &self.progress {
            Progress::Cut(entries, _) => Some(entries),
            Progress::NoCut | Progress::Relaying => None,
        }
    }

    pub fn promoter(&self) -> Option<NodeId> {
        self.halt.filter(|(_, until)| Instant::now() < *until).map(|(promoter, _)| promoter)
    }
}

impl Standby {
    pub(crate) fn new(parts: StandbyParts) -> Self {
        let state = State {
            cluster: None,
            role: Role::first(ClusterId::default()),
            progress: Progress::NoCut,
            fresh_at: None,
            has_met: false,
            draining_until: None,
            is_drained: false,
            halt: None,
            peer: None,
            peer_problem: None,
            follow_problem: None,
            standby_problem: None,
            ranks: BTreeMap::new(),
            followers: BTreeMap::new(),
        };
        let (writer, waiting_writers, news) = Default::default();
        let promotion = Semaphore::new(1);
        Self { parts, state: watch::Sender::new(state), writer, waiting_writers, promotion, news }
    }

    /// The role and the lag.
    #[must_use]
    pub fn status(&self) -> StandbyStatus {
        let state = self.state.borrow().clone();
        let (role, diverged_after) = match &state.role.stance {
            Stance::Primary => (ClusterRole::Primary, Positions::new()),
            Stance::Sealed(..) => (ClusterRole::Sealed, Positions::new()),
            Stance::Following => (ClusterRole::Standby, Positions::new()),
            Stance::Fenced(fork) => (ClusterRole::Fenced, fork.clone()),
            Stance::Diverged => (ClusterRole::Fenced, self.base(&state.role)),
        };
        let diverged_after = diverged_after
            .into_iter()
            .filter(|(partition, _)| *partition != self.parts.count.metadata())
            .map(|(partition, entry)| {
                (partition.get(), FeedPosition { entry, number: u32::MAX }.to_string())
            });
        let ahead = state.role.is_ahead.then(|| AHEAD.to_owned());
        let failure = state.follow_problem.as_ref().or(state.peer_problem.as_ref());
        let failure =
            failure.or(state.standby_problem.as_ref().filter(|_| role == ClusterRole::Primary));
        StandbyStatus {
            role,
            promoted_at: state.role.takeover().map(|takeover| takeover.at),
            primary: state
                .role
                .primary_url
                .clone()
                .filter(|_| matches!(role, ClusterRole::Standby | ClusterRole::Fenced)),
            lag_ms: self.lag(&state).map(as_ms),
            peer_contact_ms: state.peer.as_ref().map(|(at, _)| as_ms(at.elapsed())),
            diverged_after: diverged_after.collect(),
            problem: ahead.or(failure.map(Failure::to_string)).or_else(|| self.problem()),
        }
    }

    /// The last entries that this node has followed, if they are a consistent cut.
    #[must_use]
    pub fn cut(&self) -> Option<Positions> {
        self.state.borrow().cut().cloned()
    }

    /// The entries behind which the present primary has continued the logs. Empty for the first primary.
    #[must_use]
    pub fn promoted_cut(&self) -> Positions {
        self.base(&self.role())
    }

    fn base(&self, role: &Role) -> Positions {
        role.takeover().map(|takeover| takeover.base.clone()).unwrap_or_default()
    }

    /// Whether a cluster that this node creates is a standby.
    pub(crate) fn is_to_follow(&self) -> bool {
        self.parts.options.follows
    }

    /// Why this node isn't ready for callers.
    pub(crate) fn problem(&self) -> Option<String> {
        let state = self.state.borrow();
        match &state.role.stance {
            Stance::Following if state.cut().is_none() => Some(match &state.follow_problem {
                Some(failure) => format!("this node can't copy the primary: {failure}"),
                None => "this node is copying the primary".into(),
            }),
            Stance::Diverged => Some(
                "this node had newer data than its cluster when that was promoted; start it with an \
                 empty data directory"
                    .into(),
            ),
            Stance::Primary | Stance::Sealed(..) | Stance::Following | Stance::Fenced(_) => None,
        }
    }

    /// After a restart, only the clock knows the age of the cut.
    pub(super) fn lag(&self, state: &State) -> Option<Duration> {
        let Progress::Cut(_, time) = &state.progress else { return None };
        let by_clock =
            || Duration::from_millis(self.parts.clock.now().get().saturating_sub(time.get()));
        Some(state.fresh_at.map_or_else(by_clock, |fresh_at| fresh_at.elapsed()))
    }

    pub(super) fn report(&self) -> Result<Report, Failure> {
        let (state, parts) = (self.state.borrow().clone(), &self.parts);
        let is_able = state.role.stance == Stance::Following
            && parts.options.link.is_some()
            && parts.consensus.unavailable_replicas().is_empty();
        let rank = match &state.progress {
            _ if !is_able => RelayRank::Unable,
            Progress::Relaying => RelayRank::Copying,
            Progress::Cut(..) => RelayRank::HasCut,
            Progress::NoCut => RelayRank::NoCut,
        };
        let committed = match state.cut() {
            Some(cut) => cut.clone(),
            None if state.role.stance == Stance::Following => self.committed()?,
            None => Positions::new(),
        };
        let is_promoting = self.promotion.available_permits() == 0;
        Ok(Report { rank, committed, lag_ms: self.lag(&state).map(as_ms), is_promoting })
    }

    pub(super) fn own_id(&self) -> NodeId {
        self.parts.consensus.node_id()
    }

    pub(super) fn role(&self) -> Role {
        self.state.borrow().role.clone()
    }

    pub(super) fn cluster(&self) -> Result<ClusterId, Failure> {
        self.state.borrow().cluster.ok_or_else(|| {
            Failure::of("the called node is in no cluster yet; see `stead cluster create`")
        })
    }

    /// The last committed entry of each partition.
    pub(super) fn committed(&self) -> Result<Positions, Failure> {
        let committed =
            |partition| Ok((partition, self.parts.consensus.suspended_log(partition).committed()?));
        self.parts.count.all_and_metadata().map(committed).collect()
    }

    /// Waits for the right to write, after its holder has finished.
    pub(super) async fn writer(&self) -> Writer<'_> {
        Writer { _lock: self.writer.lock().await }
    }

    /// Takes the right to write. Its holder fails instead of waiting for another node.
    pub(super) async fn urgent_writer(&self) -> Writer<'_> {
        /// Counts until it is dropped, also if the caller gives up.
        struct Waiting<'a>(&'a watch::Sender<usize>);
        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.send_modify(|waiting| *waiting -= 1);
            }
        }
        self.waiting_writers.send_modify(|waiting| *waiting += 1);
        let _waiting = Waiting(&self.waiting_writers);
        self.writer().await
    }
}

pub(super) fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

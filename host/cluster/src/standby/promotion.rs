//! Makes a standby the primary: by a switchover, or by force.
//!
//! The promoter decides with one write of its role. Before that write, nothing of the last cut is committed.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use stead_api::{Promotion, StandbyError};
use stead_model::{NodeId, Term, TimestampMs};
use tokio::time::{Instant, timeout};

use super::{
    log_copy::CutLoss,
    meetings::Target,
    messages::{Failure, Promoted, RelayRank, Reply, Report, Request},
    role::{AHEAD, Positions, Role, Stance, Takeover},
    source::{covers, entries_of},
    state::{Standby, Writer, as_ms},
};
use crate::planted_bug::PlantedBug;

/// How long a node of the standby may take for a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the primary may take to drain and seal its nodes.
const SEAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the promoted groups may take to elect their leaders.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a promotion may take. A halted node follows again afterwards.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(60);
/// How much more lag than the best node a promoter may have. It gets the rest from that node.
const EXTRA_LAG_MS_MAX: u64 = 1_000;
/// How often a switchover tries to catch up, and the delay between the attempts.
const CATCH_UP_ATTEMPTS: u32 = 5;
const CATCH_UP_DELAY: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

type Reports = BTreeMap<NodeId, Report>;

impl Standby {
    /// Makes this standby the primary, and the primary its standby.
    ///
    /// # Errors
    /// If the clusters aren't ready for it, or nodes fail meanwhile.
    pub async fn switch_over(self: &Arc<Self>) -> Result<Promotion, StandbyError> {
        self.check_following().map_err(Failure::refused)?;
        if self.role().is_ahead {
            return Err(Failure::of(AHEAD).refused());
        }
        let (node, _) = self.choose_promoter().await.map_err(Failure::refused)?;
        let promoted = self.promote_on(node, false).await?;
        Ok(describe(node, &promoted))
    }

    /// Makes this cluster the primary without the other one. A dry run only says what may be lost.
    ///
    /// # Errors
    /// If this cluster has no consistent cut, or nodes fail meanwhile.
    pub async fn promote(self: &Arc<Self>, is_dry_run: bool) -> Result<Promotion, StandbyError> {
        if let Stance::Sealed(_, sealed_at) = self.role().stance {
            return self.end_seal(sealed_at, is_dry_run).await;
        }
        self.check_following().map_err(Failure::refused)?;
        // Before the lag is measured, so that the loss is never understated.
        let asked_at = self.parts.clock.now();
        let (node, reports) = self.choose_promoter().await.map_err(Failure::refused)?;
        let is_primary_reachable = self.is_primary_reachable();
        let promoted = match is_dry_run {
            true => Promoted {
                lag_ms: best_cut(&reports).map_or(0, |(_, lag_ms)| lag_ms),
                missing_nodes: self.missing_nodes(&reports),
                duration_ms: 0,
            },
            false => self.promote_on(node, true).await?,
        };
        let lost_after = Some(TimestampMs(asked_at.get().saturating_sub(promoted.lag_ms)));
        Ok(Promotion { lost_after, is_primary_reachable, ..describe(node, &promoted) })
    }

    fn check_following(&self) -> Result<(), Failure> {
        self.cluster()?;
        Err(Failure::of(match self.role().stance {
            Stance::Following => return Ok(()),
            Stance::Primary => {
                "this cluster is the primary already; the command is for the cluster that is to take over"
            }
            Stance::Sealed(..) => {
                "this cluster is sealed, until the standby has completed or given up a switchover"
            }
            Stance::Fenced(_) => {
                "this cluster is fenced, and its data differs from the primary's; to continue with it, \
                 restore a backup of it"
            }
            Stance::Diverged => "this node has no part in its cluster; send the command to another",
        }))
    }

    fn is_primary_reachable(&self) -> bool {
        let state = self.state.borrow();
        state.peer_problem.is_none()
            && !state.role.is_ahead
            && state.peer.as_ref().is_some_and(|(_, stance)| *stance == Stance::Primary)
    }

    async fn choose_promoter(&self) -> Result<(NodeId, Reports), Failure> {
        let reports = reports_of(self.call_all(&Request::Meet, STEP_TIMEOUT).await);
        let (best, best_lag_ms) = best_cut(&reports).ok_or_else(|| {
            Failure::of("no node of the standby that responds has a complete copy of the primary")
        })?;
        let own_lag_ms = reports.get(&self.own_id()).and_then(|report| report.lag_ms);
        let is_close = own_lag_ms.is_some_and(|lag_ms| lag_ms <= best_lag_ms + EXTRA_LAG_MS_MAX);
        Ok((if is_close { self.own_id() } else { best }, reports))
    }

    async fn promote_on(&self, node: NodeId, is_forced: bool) -> Result<Promoted, StandbyError> {
        match self.call(Target::Node(node), Request::Promote { is_forced }, PROMOTION_TIMEOUT).await
        {
            Ok(Reply::Promoted(result)) => result,
            Ok(_) => Err(StandbyError::Incomplete(Failure::unexpected_reply().0)),
            Err(Failure(reason)) => Err(StandbyError::Incomplete(reason)),
        }
    }

    fn missing_nodes(&self, reports: &Reports) -> Vec<NodeId> {
        self.parts.liveness.known().into_keys().filter(|node| !reports.contains_key(node)).collect()
    }

    /// Promotes the cluster with this node's logs.
    pub(super) async fn promote_here(
        self: &Arc<Self>,
        is_forced: bool,
    ) -> Result<Promoted, StandbyError> {
        // In a task of its own, because the caller may disconnect.
        let this = Arc::clone(self);
        let promotion = tokio::spawn(async move {
            let Ok(_only_one) = this.promotion.try_acquire() else {
                return Err(Failure::of("a promotion is in progress").refused());
            };
            let decided = this.decide(is_forced).await;
            if decided.is_err() {
                this.call_all(&Request::Release, STEP_TIMEOUT).await;
                this.meet_all().await;
            }
            let (promoted, started) = decided?;
            this.wait_for_leaders().await?;
            Ok(Promoted { duration_ms: as_ms(started.elapsed()), ..promoted })
        });
        promotion.await.map_err(|error| StandbyError::Incomplete(error.to_string()))?
    }

    /// Stores the role of a primary. Also returns since when no cluster has accepted commands.
    async fn decide(&self, is_forced: bool) -> Result<(Promoted, Instant), StandbyError> {
        let replies = self.call_all(&Request::Halt, STEP_TIMEOUT).await;
        if let Some(Ok(Reply::Busy(other))) =
            replies.values().find(|reply| matches!(reply, Ok(Reply::Busy(_))))
        {
            return Err(
                Failure(format!("node {} is promoting the cluster", other.short())).refused()
            );
        }
        let reports = reports_of(replies);
        let writer = self.urgent_writer().await;
        self.check_following().map_err(Failure::refused)?;
        if reports.get(&self.own_id()).is_none_or(|own| own.lag_ms.is_none()) {
            return Err(Failure::of("the node has no complete copy of the primary").refused());
        }
        self.catch_up(&writer, &reports, is_forced).await.map_err(Failure::refused)?;
        let (started, state) = (Instant::now(), self.state.borrow().clone());
        let lag_ms = self.lag(&state).filter(|_| is_forced).map_or(0, as_ms);
        let base = match is_forced {
            true => {
                state.cut().cloned().ok_or_else(|| Failure::of("the node has no cut").refused())?
            }
            false => match self.fetch_last_cut(&writer).await {
                Ok(base) => base,
                Err(Failure(reason)) => {
                    let aborted =
                        self.change_role(&writer, state.role.after_aborted_switchover()).await;
                    aborted.map_err(|Failure(reason)| StandbyError::Incomplete(reason))?;
                    return Err(Failure(format!("the switchover was given up: {reason}")).refused());
                }
            },
        };
        let others = reports.keys().filter(|node| **node != self.own_id());
        let copies = others
            .map(|node| self.call(Target::Node(*node), Request::CopyCollections, STEP_TIMEOUT));
        // A node that fails gets the collections after the promotion.
        futures::future::join_all(copies).await;
        let takeover = self.plan_takeover(base, &reports);
        let decided = self.become_primary(&writer, Some(takeover), is_forced).await;
        decided.map_err(|Failure(reason)| StandbyError::Incomplete(reason))?;
        Ok((
            Promoted { lag_ms, missing_nodes: self.missing_nodes(&reports), duration_ms: 0 },
            started,
        ))
    }

    /// Gets the newest cut that there is. That also keeps the pause of a switchover short.
    async fn catch_up(
        &self,
        writer: &Writer<'_>,
        reports: &Reports,
        is_forced: bool,
    ) -> Result<(), Failure> {
        let source = match best_cut(reports) {
            _ if !is_forced => Target::Peer,
            Some((node, _)) if node != self.own_id() => Target::Node(node),
            _ => return Ok(()),
        };
        let mut attempts = 1;
        loop {
            match self.pull(writer, source, CutLoss::Forbidden, false).await {
                Err(_) if attempts < CATCH_UP_ATTEMPTS && self.is_primary_reachable() => {
                    attempts += 1
                }
                pulled => return pulled.map(drop),
            }
            tokio::time::sleep(CATCH_UP_DELAY).await;
        }
    }

    /// Seals the primary, and appends the rest of its logs.
    async fn fetch_last_cut(&self, writer: &Writer<'_>) -> Result<Positions, Failure> {
        let committed = self.prepare_logs(writer).await?;
        let seal = Request::Seal(self.own_id(), committed.clone());
        let Reply::Offer(offer) = self.call_as_writer(Target::Peer, seal, SEAL_TIMEOUT).await?
        else {
            return Err(Failure::unexpected_reply());
        };
        if PlantedBug::SwitchoverSkipsLastCut.is_in(self.parts.planted_bug) {
            return Ok(committed);
        }
        let end = entries_of(&offer.cut);
        self.copy_logs(writer, Target::Peer, offer, committed, CutLoss::Forbidden).await?;
        // Once the halt is over, this node may have told the primary to go on.
        match self.state.borrow().promoter() == Some(self.own_id()) {
            true => Ok(end),
            false => Err(Failure::of("it took too long")),
        }
    }

    /// The first members are the nodes that have the most. Placement moves the replicas afterwards.
    fn plan_takeover(&self, base: Positions, reports: &Reports) -> Takeover {
        let (own_id, at) = (self.own_id(), self.parts.clock.now());
        let usable = reports.iter().filter(|(_, report)| covers(&base, &report.committed));
        let mut nodes: Vec<_> = usable.collect();
        nodes.sort_by_key(|(node, report)| {
            std::cmp::Reverse((
                **node == own_id,
                report.rank != RelayRank::Unable,
                entry_count(report),
            ))
        });
        let nodes = || nodes.iter().map(|(node, _)| **node);
        let earlier = self.role().takeover().cloned();
        let terms = base
            .values()
            .map(|entry| entry.term)
            .chain(earlier.as_ref().map(|earlier| earlier.term));
        let last_term = terms.max().unwrap_or_default().get();
        Takeover {
            at,
            count: earlier.map_or(0, |earlier| earlier.count) + 1,
            promoter: own_id,
            // As after a restore: the other cluster may have gone on, and ids contain terms.
            term: Term(last_term.saturating_add(at.get() / 1_000 + 1)),
            voters: nodes().take(self.parts.voters).collect(),
            learners: nodes().skip(self.parts.voters).collect(),
            base,
        }
    }

    async fn become_primary(
        &self,
        writer: &Writer<'_>,
        takeover: Option<Takeover>,
        is_forced: bool,
    ) -> Result<(), Failure> {
        let earlier =
            self.role().generation.ok_or_else(|| Failure::of("there is no primary yet"))?;
        let generation =
            earlier.after_promotion(self.cluster()?, takeover, is_forced, self.parts.clock.now());
        let role = Role {
            generation: Some(generation),
            stance: Stance::Primary,
            primary_url: None,
            is_ahead: false,
        };
        self.change_role(writer, role).await
    }

    /// Waits until all partitions have a leader. The meetings tell both clusters meanwhile.
    async fn wait_for_leaders(&self) -> Result<(), StandbyError> {
        let has_leader = |partition| self.parts.consensus.leader(partition).is_some();
        let elected = timeout(ELECTION_TIMEOUT, async {
            while !self.parts.count.all_and_metadata().all(has_leader) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        elected.await.map_err(|_| {
            StandbyError::Incomplete(
                "the cluster is the primary, but has not elected all its leaders".into(),
            )
        })
    }

    /// Lets a sealed cluster go on, because the standby that has sealed it is lost. That standby may have been
    /// promoted, and have acknowledged commands since.
    async fn end_seal(
        self: &Arc<Self>,
        sealed_at: TimestampMs,
        is_dry_run: bool,
    ) -> Result<Promotion, StandbyError> {
        let started = Instant::now();
        if !is_dry_run {
            let this = Arc::clone(self);
            let ended = tokio::spawn(async move {
                let writer = this.urgent_writer().await;
                let role = this.role();
                if !matches!(role.stance, Stance::Sealed(..)) {
                    return Err(Failure::of("the switchover has ended meanwhile").refused());
                }
                let decided = this.become_primary(&writer, role.takeover().cloned(), true).await;
                decided.map_err(|Failure(reason)| StandbyError::Incomplete(reason))
            });
            ended.await.map_err(|error| StandbyError::Incomplete(error.to_string()))??;
            self.wait_for_leaders().await?;
        }
        let lag_ms = self.parts.clock.now().get().saturating_sub(sealed_at.get());
        let promoted =
            Promoted { lag_ms, missing_nodes: Vec::new(), duration_ms: as_ms(started.elapsed()) };
        Ok(Promotion { lost_after: Some(sealed_at), ..describe(self.own_id(), &promoted) })
    }

    /// Stops following, so that this node doesn't get ahead of the promoter.
    pub(super) async fn halt(&self, promoter: NodeId) -> Result<Reply, Failure> {
        let mut holder = promoter;
        self.state.send_modify(|state| {
            holder = state.promoter().unwrap_or(promoter);
            if holder == promoter {
                state.halt = Some((promoter, Instant::now() + PROMOTION_TIMEOUT));
            }
        });
        if holder != promoter {
            return Ok(Reply::Busy(holder));
        }
        self.update_gates();
        let _writer = self.urgent_writer().await;
        self.check_following()?;
        self.report().map(Reply::Report)
    }

    pub(super) fn release(&self, promoter: NodeId) {
        self.state.send_modify(|state| _ = state.halt.take_if(|(holder, _)| *holder == promoter));
        self.update_gates();
    }
}

fn describe(node: NodeId, promoted: &Promoted) -> Promotion {
    Promotion {
        node: node.to_string(),
        lag_ms: promoted.lag_ms,
        missing_nodes: promoted.missing_nodes.iter().map(NodeId::to_string).collect(),
        duration_ms: promoted.duration_ms,
        ..Promotion::default()
    }
}

fn reports_of(replies: BTreeMap<NodeId, Result<Reply, Failure>>) -> Reports {
    let reports = replies.into_iter().filter_map(|(node, reply)| match reply {
        Ok(Reply::Report(report)) => Some((node, report)),
        _ => None,
    });
    reports.collect()
}

/// The node with the latest cut, and its lag in milliseconds. A later cut has all entries of an earlier one.
fn best_cut(reports: &Reports) -> Option<(NodeId, u64)> {
    let cuts = reports
        .iter()
        .filter_map(|(node, report)| Some((*node, report.lag_ms?, entry_count(report))));
    let best = cuts.max_by_key(|(_, lag_ms, entries)| (*entries, std::cmp::Reverse(*lag_ms)));
    best.map(|(node, lag_ms, _)| (node, lag_ms))
}

fn entry_count(report: &Report) -> u64 {
    report.committed.values().map(|entry| entry.index.get()).fold(0, u64::saturating_add)
}

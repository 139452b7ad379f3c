//! Follows the primary from cut to cut: directly as the relay, or through the relay.

use std::{sync::Arc, time::Duration};

use stead_consensus::LogReader;
use stead_model::{Backoff, NodeId, TimestampMs};
use tokio::time::Instant;

use super::{
    log_copy::{CALL_TIMEOUT, CutLoss},
    meetings::Target,
    messages::{Failure, Follower, Offer, RelayRank, Reply, Request},
    role::{AHEAD, Role, Stance},
    source::{covers, entries_of},
    state::{Standby, State, Writer, as_ms},
    storage::Progress,
};

/// The time between the relay's cuts. Each pauses the primary's messages for a moment.
const CUT_INTERVAL: Duration = Duration::from_millis(200);
/// The same after a cut without new entries.
const IDLE_CUT_INTERVAL: Duration = Duration::from_millis(400);
/// The time between requests to a relay that holds none of them.
const RELAY_INTERVAL: Duration = Duration::from_millis(20);
const RETRY_DELAYS: Backoff = Backoff::from_millis(50, 1_000);
/// How many failures in a row are a problem. Single ones are normal: the primary's leaders change.
const FAILURES_REPORTED: u32 = 3;
/// The lag at which a node asks the primary itself, because the relay may be cut off from it.
const RELAY_LAG_MAX: Duration = Duration::from_secs(3);

/// What a pull has brought.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pulled {
    NewCut,
    /// The cut that the node had, or an earlier one.
    SameCut,
    /// Copies of stores. They become a cut with the next pull.
    Stores,
}

impl Standby {
    /// Runs for as long as the node, and follows while the role asks for that.
    pub(super) async fn follow(self: &Arc<Self>) {
        let (mut changes, mut failures, mut is_idle) = (self.state.subscribe(), 0, false);
        loop {
            // The sender lives as long as `self`.
            let _ = changes.wait_for(may_follow).await.is_ok();
            let (started, relay) = (Instant::now(), self.relay());
            let writer = self.writer().await;
            if !may_follow(&self.state.borrow()) {
                continue;
            }
            let pulled = match relay {
                Some(relay) => self.pull_through(&writer, relay).await,
                None => self.pull(&writer, Target::Peer, CutLoss::Allowed, is_idle).await,
            };
            drop(writer);
            is_idle = pulled == Ok(Pulled::SameCut);
            failures = if pulled.is_ok() { 0 } else { failures + 1 };
            let interval = match (&pulled, relay) {
                (Err(_), _) => started.elapsed() + RETRY_DELAYS.delay(failures - 1),
                (Ok(Pulled::Stores), _) | (Ok(_), Some(_)) => RELAY_INTERVAL,
                (Ok(Pulled::NewCut), None) => CUT_INTERVAL,
                (Ok(Pulled::SameCut), None) => IDLE_CUT_INTERVAL,
            };
            self.record_problem(pulled.err().filter(|_| failures >= FAILURES_REPORTED));
            tokio::time::sleep_until(started + interval).await;
        }
    }

    /// The relay, if that is another node. Only a hint: any number of nodes may follow the primary.
    fn relay(&self) -> Option<NodeId> {
        let own = self.report().map_or(RelayRank::Unable, |report| report.rank);
        let (alive, state) = (self.parts.liveness.alive_peers(), self.state.borrow());
        let others = state.ranks.iter().filter(|(node, _)| alive.contains(node));
        let first = others.map(|(node, rank)| (*rank, *node)).min()?;
        (first < (own, self.own_id()) && first.0 != RelayRank::Unable).then_some(first.1)
    }

    async fn pull_through(&self, writer: &Writer<'_>, relay: NodeId) -> Result<Pulled, Failure> {
        let pulled = self.pull(writer, Target::Node(relay), CutLoss::Allowed, false).await;
        let lag = self.lag(&self.state.borrow());
        if self.parts.options.link.is_some() && lag.is_some_and(|lag| lag > RELAY_LAG_MAX) {
            return self.pull(writer, Target::Peer, CutLoss::Forbidden, false).await;
        }
        pulled
    }

    fn record_problem(&self, problem: Option<Failure>) {
        if problem.is_some() != self.state.borrow().follow_problem.is_some() {
            match &problem {
                Some(error) => tracing::warn!(%error, "this node can't follow the primary"),
                None => tracing::info!("this node follows the primary again"),
            }
        }
        self.state.send_modify(|state| state.follow_problem = problem);
    }

    /// Gets a cut, and commits it.
    pub(super) async fn pull(
        &self,
        writer: &Writer<'_>,
        source: Target,
        loss: CutLoss,
        is_idle: bool,
    ) -> Result<Pulled, Failure> {
        let committed = self.prepare_logs(writer).await?;
        let copied = self.copied_by_all(&committed);
        self.parts.consensus.retain_log(LogReader::Standby, copied.clone());
        let has_cut = self.state.borrow().cut().is_some();
        let last = self.with_times(committed.clone()).await?;
        let follower = Follower { last, is_idle: is_idle && has_cut, copied };
        let sent = Instant::now();
        let offer = match self.call_as_writer(source, Request::Cut(follower), CALL_TIMEOUT).await? {
            Reply::Offer(offer) => offer,
            Reply::Differs(_) if has_cut => {
                self.change_role(writer, Role { is_ahead: true, ..self.role() }).await?;
                return Err(Failure::of(AHEAD));
            }
            Reply::Differs(_) => {
                return Err(Failure::of(
                    "this node has entries that the primary has lost; start it with an empty data directory",
                ));
            }
            _ => return Err(Failure::unexpected_reply()),
        };
        let (entries, time, fresh_at) =
            (entries_of(&offer.cut), offer.time, fresh_at(&offer, sent));
        if !covers(&entries, &committed) {
            return Ok(Pulled::SameCut);
        }
        if !self.copy_logs(writer, source, offer, committed.clone(), loss).await? {
            return Ok(Pulled::Stores);
        }
        let fresh_at = fresh_at.max(self.state.borrow().fresh_at);
        let pulled = if entries == committed { Pulled::SameCut } else { Pulled::NewCut };
        // By this node's clock if possible, because the lag after a restart follows from it.
        let age_ms = fresh_at.map(|fresh_at| as_ms(fresh_at.elapsed()));
        let now = self.parts.clock.now().get();
        let time = age_ms.map_or(time, |age_ms| TimestampMs(now.saturating_sub(age_ms)));
        self.set_progress(writer, Progress::Cut(entries, time), fresh_at).await?;
        Ok(pulled)
    }
}

fn may_follow(state: &State) -> bool {
    state.role.stance == Stance::Following
        && !state.role.is_ahead
        && state.has_met
        && state.promoter().is_none()
}

/// The request was sent before it arrived, so this is never too late.
fn fresh_at(offer: &Offer, sent: Instant) -> Option<Instant> {
    let after_us = offer.fresh_after_us?;
    let distance = Duration::from_micros(after_us.unsigned_abs());
    let fresh_at =
        if after_us < 0 { sent.checked_sub(distance) } else { sent.checked_add(distance) };
    Some(fresh_at?.min(Instant::now()))
}

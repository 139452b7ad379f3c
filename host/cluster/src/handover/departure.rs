//! Keeps a stopping node in the cluster until it isn't needed, and drains it if necessary.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use stead_model::{ComponentHash, LogIndex, NodeId};
use stead_node::{ActorGuests, run_blocking};
use tokio::time::Instant;

use super::{
    observation::{Observation, Verdict},
    options::{HandoverMode, HandoverOptions},
};
use crate::{
    core::Core, operations::node_details::Phase, requests::store_component::StoreComponent,
};

/// The shortest time between two observations. Each node adds up to as much, so that two nodes that claim
/// the exit at the same moment don't do so again.
const POLL_INTERVAL_MS: u64 = 150;
/// How long a withdrawal continues without a verdict that allows the exit. While other nodes move replicas, some
/// group is often in the middle of a change.
const UNSETTLED_TIME_MAX: Duration = Duration::from_secs(3);
/// How often a waiting node logs the reason.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How long another node may take to fetch a component.
const COMPONENT_TIMEOUT: Duration = Duration::from_secs(30);

/// The cluster still needed the node when its time was up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the handover did not finish within cluster.handover-timeout: {0}")]
pub struct HandoverTimeout(String);

/// The state of one handover.
struct Departure<'a, G: ActorGuests> {
    core: &'a Core<G>,
    options: HandoverOptions,
    started: Instant,
    /// The nodes as last observed, and since when they are unchanged.
    nodes: (Vec<(NodeId, bool)>, Instant),
    /// The components that other nodes have confirmed.
    copies: BTreeSet<(NodeId, ComponentHash)>,
    /// Why the node is still there.
    reason: String,
}

/// Waits until the groups and the callers of this node can do without it.
///
/// # Errors
/// If that takes longer than the timeout.
pub async fn hand_over<G: ActorGuests>(core: &Core<G>) -> Result<(), HandoverTimeout> {
    let (options, started) = (core.details.handover, Instant::now());
    if options.mode == HandoverMode::Leaderships {
        return Ok(());
    }
    core.details.set_phase(Phase::Leaving);
    let mut departure = Departure {
        core,
        options,
        started,
        nodes: (Vec::new(), started),
        copies: BTreeSet::new(),
        reason: "the other nodes have not responded".into(),
    };
    let result = tokio::time::timeout(options.timeout, departure.run()).await;
    core.details.set_phase(Phase::Exiting);
    result.map_err(|_| HandoverTimeout(departure.reason))?;
    tracing::info!(ms = started.elapsed().as_millis(), "the cluster no longer needs this node");
    Ok(())
}

impl<G: ActorGuests> Departure<'_, G> {
    async fn run(&mut self) {
        let details = &self.core.details;
        let jitter = (self.core.rpc().own_id().get() % u128::from(POLL_INTERVAL_MS)) as u64;
        let unsettled_time_max = self.core.rpc().round_trip().extend(UNSETTLED_TIME_MAX, 10);
        let (mut next_log, mut allowed_at) = (self.started, self.started);
        loop {
            let seen = self.observe().await;
            if self.options.mode == HandoverMode::AsNeeded && seen.is_alone() {
                return;
            }
            match self.advance(&seen).await {
                None if details.is_withdrawn() && allowed_at.elapsed() < unsettled_time_max => {}
                None => details.set_phase(Phase::Leaving),
                // Claim first, then look again. Of two nodes that count on each other, at least one sees
                // the claim of the other.
                Some(_) if details.phase() != Phase::Exiting => {
                    details.set_phase(Phase::Exiting);
                    continue;
                }
                Some(withdrawal) if details.withdraw() >= withdrawal => return,
                Some(_) => allowed_at = Instant::now(),
            }
            if Instant::now() >= next_log {
                next_log = Instant::now() + LOG_INTERVAL;
                tracing::info!(reason = self.reason, "this node is leaving, and still serves");
            }
            tokio::time::sleep(Duration::from_millis(POLL_INTERVAL_MS + jitter)).await;
        }
    }

    async fn observe(&mut self) -> Observation {
        let status = &self.core.status;
        let draining = self.core.decisions.current().draining;
        let (reports, health) =
            futures::future::join(status.reports.groups(), status.reports.health()).await;
        let seen =
            Observation { own_id: status.own_id, count: status.count, draining, reports, health };
        if seen.nodes() != self.nodes.0 {
            self.nodes = (seen.nodes(), Instant::now());
        }
        seen
    }

    /// Takes the next step towards the exit. If none is left, returns for how long the node must withdraw.
    async fn advance(&mut self, seen: &Observation) -> Option<Duration> {
        match seen.verdict(&self.options) {
            Verdict::NeededByGroups(groups) => {
                self.reason = format!("{groups} partitions still need this node");
                self.request_drain(seen).await;
                None
            }
            Verdict::NeededByCallers => {
                self.reason = "no other node is ready for callers".into();
                None
            }
            Verdict::ExitAfter(withdrawal) => {
                self.reason = "load balancers may still send requests to this node".into();
                (!seen.is_draining() || self.copy_components(seen).await).then_some(withdrawal)
            }
        }
    }

    /// The metadata leader grants a drain if enough nodes remain, and decides one request after the other. So
    /// when all nodes leave, each new node releases one of them.
    async fn request_drain(&mut self, seen: &Observation) {
        let (elapsed, patience) = (self.started.elapsed(), self.options.patience());
        // The node that a quorum lacks is probably restarting. And if the whole cluster stops, each disk
        // must keep its replicas: otherwise the cluster could only start with the disk of the last node.
        let waits_for_return = self.options.mode == HandoverMode::AsNeeded
            && (elapsed < patience || !seen.has_staying_node());
        if seen.is_draining() || waits_for_return {
            return;
        }
        let expects_no_node = self.nodes.1.elapsed() >= patience;
        let force = elapsed >= self.options.timeout / 2
            || expects_no_node && seen.is_next_to_shrink(self.core.status.replicas);
        match self.core.drain(seen.own_id, force).await {
            Ok(response) => response.warnings.iter().for_each(|warning| tracing::warn!(warning)),
            Err(error) => {
                tracing::debug!(%error, "this node can't be drained yet");
                self.reason.push_str(", and no other node can take their replicas yet");
            }
        }
    }

    /// Has the voters of the metadata fetch the components of all versions. They are not part of any replica.
    /// Returns whether they have all that this node has.
    async fn copy_components(&mut self, seen: &Observation) -> bool {
        let Ok(components) = self.core.type_sync.components(LogIndex(0)).await else {
            // Then this node knows no component, and the others don't depend on it.
            return true;
        };
        let metadata = seen.reports.settled().remove(&seen.count.metadata());
        let voters = metadata.into_iter().flat_map(|report| report.group.voters);
        for voter in voters.filter(|voter| seen.health.contains_key(voter)) {
            for &component in components.keys() {
                if !self.copies.contains(&(voter, component)) && !self.copy(voter, component).await
                {
                    self.reason =
                        format!("node {} has not fetched component {component}", voter.short());
                    return false;
                }
                self.copies.insert((voter, component));
            }
        }
        true
    }

    async fn copy(&self, to: NodeId, component: ComponentHash) -> bool {
        let request = StoreComponent(component);
        let deadline = Instant::now() + COMPONENT_TIMEOUT;
        if matches!(self.core.rpc().call(to, request, deadline).await, Ok(Ok(()))) {
            return true;
        }
        let catalog = Arc::clone(&self.core.catalog);
        !matches!(run_blocking(move || catalog.component(component)).await, Ok(Ok(Some(_))))
    }
}

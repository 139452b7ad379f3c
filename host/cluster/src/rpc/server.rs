//! Dispatches the requests of all nodes, this one included, to the parts that serve them.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use stead_api::NodeCounters;
use stead_consensus::{Consensus, GroupStatus};
use stead_delivery::{DeliveryPause, EventLeases};
use stead_model::{ComponentHash, NodeId, PartitionCount, PartitionId};
use stead_node::{ActorGuests, TypeCatalog, run_blocking};
use stead_telemetry::trace_state;
use tokio::time::Instant;

use super::{
    client::RequestHandler,
    messages::{ComponentPart, Request, Response, decode_request, encode_response},
};
use crate::{
    backup::replica_reader::ReplicaReader,
    entity_server::EntityServer,
    membership::node_blocklist::NodeBlocklist,
    metadata::{
        format_level::ClusterLevel, type_changes::TypeChanges, type_sync::TypeSync,
        view_changes::ViewChanges,
    },
    operations::{node_details::OwnDetails, node_health::HealthReporter},
    placement::{controller::PlacementController, drain::Drain, executor::StepExecutor},
    recovery::quorum_recovery::QuorumRecovery,
};

/// The longest time for one request, whatever its sender allows.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// The most bytes of a component in one response.
const COMPONENT_PART_BYTES: usize = 512 << 10;

/// The parts that serve requests.
pub(crate) struct RpcServer<G: ActorGuests> {
    pub consensus: Consensus,
    pub count: PartitionCount,
    pub removed: NodeBlocklist,
    pub entities: EntityServer<G>,
    pub catalog: Arc<dyn TypeCatalog>,
    pub type_sync: Arc<TypeSync>,
    pub type_changes: TypeChanges,
    pub view_changes: ViewChanges,
    /// Set when the node has opened its views.
    pub views: std::sync::OnceLock<Arc<stead_views::Views>>,
    pub health: HealthReporter,
    pub details: Arc<OwnDetails>,
    pub counters: Arc<dyn Fn() -> NodeCounters + Send + Sync>,
    pub executor: Arc<StepExecutor>,
    pub controller: Arc<PlacementController>,
    pub drain: Drain,
    pub pause: Arc<DeliveryPause>,
    pub replicas: Arc<ReplicaReader>,
    pub level: Arc<ClusterLevel>,
    pub leases: Arc<EventLeases>,
    pub recovery: Arc<QuorumRecovery>,
}

impl<G: ActorGuests> RpcServer<G> {
    /// Handles an encoded request of another node.
    pub async fn handle_message(self: Arc<Self>, from: NodeId, message: Bytes) -> Bytes {
        let response = match decode_request(&message) {
            Ok((request, timeout)) => {
                let deadline = Instant::now() + timeout.min(REQUEST_TIMEOUT_MAX);
                self.handle(from, request, deadline).await
            }
            Err(reason) => {
                tracing::warn!(from = %from.short(), reason, "a request was refused");
                Response::Refused(reason)
            }
        };
        encode_response(&response)
    }

    /// Whether an anonymous client calls a type that authenticates its callers.
    fn lacks_principal(&self, request: &Request) -> bool {
        let address = match request {
            Request::Command(command)
                if command.principal.is_none() && !command.request_id.is_for_effect() =>
            {
                &command.address
            }
            Request::Query(query) if query.principal.is_none() => &query.address,
            _ => return false,
        };
        self.catalog
            .deployed_type(&address.entity_type)
            .is_some_and(|deployed| deployed.manifest.authentication.is_some())
    }

    /// The groups of which this node is a member.
    async fn group_statuses(&self) -> Vec<(PartitionId, GroupStatus)> {
        let groups = self.consensus.group_statuses().await;
        let mut groups: Vec<_> = self.count.all_and_metadata().zip(groups).collect();
        groups.retain(|(_, group)| !group.voters.is_empty());
        for (partition, group) in &mut groups {
            // A new leader is reported once it can serve requests.
            let leading_term = *self.consensus.leading_term(*partition).borrow();
            let is_own = group.leader == Some(self.consensus.node_id());
            if is_own && leading_term != Some(group.term) {
                group.leader = None;
            }
        }
        groups
    }

    async fn component_part(&self, hash: ComponentHash, offset: u64) -> Option<ComponentPart> {
        let catalog = Arc::clone(&self.catalog);
        let read = run_blocking(move || catalog.component(hash)).await;
        let bytes = Bytes::from(read.ok()?.ok()??);
        let start = to_usize(offset).min(bytes.len());
        let end = start.saturating_add(COMPONENT_PART_BYTES).min(bytes.len());
        Some(ComponentPart { total_bytes: bytes.len() as u64, bytes: bytes.slice(start..end) })
    }
}

impl<G: ActorGuests> RequestHandler for RpcServer<G> {
    fn handle(
        self: Arc<Self>,
        from: NodeId,
        request: Request,
        deadline: Instant,
    ) -> BoxFuture<'static, Response> {
        if self.removed.contains(from) && !matches!(request, Request::CheckAdmission) {
            let refused = Response::Refused("the sender was removed from the cluster".into());
            return std::future::ready(refused).boxed();
        }
        if from != self.consensus.node_id() && self.lacks_principal(&request) {
            let reason =
                "the type now needs a token, and the forwarding node has an earlier manifest";
            return std::future::ready(Response::Refused(reason.into())).boxed();
        }
        // One future for each kind of request. A common one would be as large as the largest of
        // them, and be allocated for each command.
        match request {
            Request::CheckAdmission => {
                let response = Response::Admission(!self.removed.contains(from));
                std::future::ready(response).boxed()
            }
            Request::WithTraceStates { states, request } => {
                states.into_iter().for_each(|(trace, state)| trace_state::insert(trace, state));
                match decode_request(&request) {
                    Ok((request, _)) => self.handle(from, request, deadline),
                    Err(reason) => std::future::ready(Response::Refused(reason)).boxed(),
                }
            }
            Request::Command(command) => async move {
                Response::Command(self.entities.command(command.into(), deadline).await)
            }
            .boxed(),
            Request::PipelinedMessages(commands) => async move {
                Response::Command(
                    self.entities
                        .handle_pipeline(commands.into_iter().map(Into::into).collect(), deadline)
                        .await,
                )
            }
            .boxed(),
            Request::Query(query) => {
                async move { Response::Query(self.entities.query(query, deadline).await) }.boxed()
            }
            Request::Events { address, from, to, count_max } => async move {
                let range = RangeInclusive::new(from, to);
                Response::Events(self.entities.events(address, range, to_usize(count_max)).await)
            }
            .boxed(),
            Request::DeferredCommand { address, request_id, wait_ms } => async move {
                let command = self.entities.deferred_command(address, request_id, wait_ms);
                Response::DeferredCommand(command.await)
            }
            .boxed(),
            Request::Feed(query) => {
                async move { Response::Feed(self.entities.feed(query).await) }.boxed()
            }
            Request::Trace { partitions, ids, count_max } => async move {
                let traced = self.entities.traced(partitions, ids, to_usize(count_max));
                Response::Trace(traced.await)
            }
            .boxed(),
            Request::Snapshot(address) => {
                async move { Response::Snapshot(self.entities.snapshot(address).await) }.boxed()
            }
            Request::TakeSnapshot(address) => {
                async move { Response::SnapshotTaken(self.entities.take_snapshot(address).await) }
                    .boxed()
            }
            Request::DiscardSnapshot(address) => async move {
                Response::SnapshotDiscarded(self.entities.discard_snapshot(address).await)
            }
            .boxed(),
            Request::TimerFailures(address) => async move {
                Response::TimerFailures(self.entities.partitions.timer_failures(address).await)
            }
            .boxed(),
            Request::EntityStatus(address) => {
                async move { Response::EntityStatus(self.entities.entity_status(address).await) }
                    .boxed()
            }
            Request::Timers(address) => {
                async move { Response::Timers(self.entities.timers(address).await) }.boxed()
            }
            Request::CancelTimer(address, name) => async move {
                Response::TimerCancelled(self.entities.cancel_timer(address, name).await)
            }
            .boxed(),
            Request::DeadLetters { partitions, of, count_max } => async move {
                let letters = self.entities.dead_letters(partitions, of, to_usize(count_max));
                Response::DeadLetters(letters.await)
            }
            .boxed(),
            Request::Subscriptions { partitions } => async move {
                let types = self.catalog.types();
                Response::Subscriptions(self.entities.subscriptions(partitions, &types).await)
            }
            .boxed(),
            Request::ResolveDeadLetter { from, id, is_retried } => async move {
                let resolved = self.entities.resolve_dead_letter(from, id, is_retried);
                Response::DeadLetterResolved(resolved.await)
            }
            .boxed(),
            Request::Entities { partitions, entity_type, after, count_max } => async move {
                let count_max = to_usize(count_max);
                let entities = self.entities.entities(partitions, entity_type, after, count_max);
                Response::Entities(entities.await)
            }
            .boxed(),
            Request::LeaseEvents { group, count_max } => {
                let events = self.leases.lease(&group, to_usize(count_max));
                std::future::ready(Response::LeasedEvents(events)).boxed()
            }
            Request::Acknowledge { group, acknowledgements } => {
                let count = self.leases.acknowledge(&group, acknowledgements);
                std::future::ready(Response::Acknowledged(count)).boxed()
            }
            Request::PlacementStep(step) => async move {
                Response::PlacementStep(Arc::clone(&self.executor).execute(step).await)
            }
            .boxed(),
            Request::ChangeType(change) => {
                async move { Response::TypeChanged(self.type_changes.make(from, change).await) }
                    .boxed()
            }
            Request::ChangeView(change) => {
                async move { Response::ViewChanged(self.view_changes.make(change).await) }.boxed()
            }
            Request::Drain { node, force } => {
                async move { Response::Drain(self.drain.start(node, force).await) }.boxed()
            }
            Request::CancelDrain { node } => {
                async move { Response::Drain(self.drain.cancel(node).await) }.boxed()
            }
            Request::RemoveNodes(nodes) => {
                async move { Response::NodesRemoved(self.recovery.remove_nodes(nodes).await) }
                    .boxed()
            }
            Request::TargetPlacements => {
                let response = Response::TargetPlacements(self.controller.target_placements());
                std::future::ready(response).boxed()
            }
            Request::Component { component, offset } => {
                async move { Response::Component(self.component_part(component, offset).await) }
                    .boxed()
            }
            Request::StoreComponent(component) => async move {
                let stored = self.type_sync.ensure_component(component, Some(from));
                Response::ComponentStored(stored.await)
            }
            .boxed(),
            Request::SyncTypes { through } => async move {
                Response::TypesSynced(self.type_sync.wait_until_synced(through).await.is_ok())
            }
            .boxed(),
            Request::GroupStatuses => {
                async move { Response::GroupStatuses(self.group_statuses().await) }.boxed()
            }
            Request::FormatLevel => {
                std::future::ready(Response::FormatLevel(self.level.report())).boxed()
            }
            Request::RetainLog { copied_through } => {
                self.consensus.retain_log_for_backup(copied_through);
                std::future::ready(Response::LogRetained(())).boxed()
            }
            Request::BeginCut { id } => {
                std::future::ready(Response::Paused(self.pause.begin(id))).boxed()
            }
            Request::EndCut { id } => {
                std::future::ready(Response::Paused(self.pause.end(id))).boxed()
            }
            Request::Commits => {
                async move { Response::Commits(self.entities.commits().await) }.boxed()
            }
            Request::ReadReplica(partition, read) => {
                Arc::clone(&self.replicas).read(partition, read).map(Response::ReplicaData).boxed()
            }
            Request::NodeHealth => {
                std::future::ready(Response::NodeHealth(self.health.health())).boxed()
            }
            Request::NodeDetails => {
                let response = Response::NodeDetails(self.health.health(), self.details.report());
                std::future::ready(response).boxed()
            }
            Request::ViewCopy(request) => async move {
                Response::ViewCopy(match self.views.get() {
                    Some(views) => views.copy_part(from, request).await,
                    None => stead_views::CopyPart::Absent,
                })
            }
            .boxed(),
            Request::SubscriptionProblems => {
                let problems = self.entities.partitions.subscription_problems();
                std::future::ready(Response::SubscriptionProblems(problems)).boxed()
            }
            Request::NodeCounters => {
                std::future::ready(Response::NodeCounters((self.counters)())).boxed()
            }
            Request::RejectMessagesOf(nodes) => {
                self.removed.extend(nodes);
                std::future::ready(Response::MessagesRejected(())).boxed()
            }
            Request::ForceSingleVoter { partition, lost, above } => async move {
                let forced = self.consensus.force_single_voter(partition, lost, above).await;
                Response::GroupRecovered(forced.map(drop).map_err(|error| error.to_string()))
            }
            .boxed(),
            Request::BootstrapGroup { partition } => async move {
                let members = [self.consensus.node_id()];
                let created = self.consensus.bootstrap(partition, members).await;
                Response::GroupRecovered(created.map_err(|error| error.to_string()))
            }
            .boxed(),
        }
    }
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

//! The requests between nodes. Each file has one request with its tag, its first format level, its reply and its
//! handler. `docs/internals/compatibility.md` says how to add one.

pub mod acknowledge;
pub mod begin_cut;
pub mod bootstrap_group;
pub mod cancel_drain;
pub mod cancel_timer;
pub mod change_type;
pub mod change_view;
pub mod check_admission;
pub mod collections;
pub mod command;
pub mod commits;
pub mod component;
pub mod dead_letters;
pub mod deferred_command;
pub mod delete_producer;
pub mod discard_snapshot;
pub mod drain;
pub mod end_cut;
pub mod entities;
pub mod entity_status;
pub mod events;
pub mod feed;
pub mod feed_with_drops;
pub mod force_single_voter;
pub mod format_level;
pub mod group_statuses;
pub mod lease_events;
pub mod local_query;
pub mod node_counters;
pub mod node_details;
pub mod node_health;
pub mod node_region;
pub mod pipelined_messages;
pub mod placement_step;
pub mod prefer_regions;
pub mod producers;
pub mod query;
pub mod read_index;
pub mod read_replica;
pub mod reject_messages_of;
pub mod remove_nodes;
pub mod resolve_dead_letter;
pub mod retain_log;
pub mod retain_standby_log;
pub mod run;
pub mod snapshot;
mod standby;
pub mod store_component;
pub mod subscription_problems;
pub mod subscriptions;
pub mod sync_types;
pub mod take_snapshot;
pub mod target_placements;
#[cfg(test)]
mod tests;
pub mod timer_failures;
pub mod timers;
pub mod trace;
pub mod view_copy;

use std::sync::{Arc, OnceLock};

use stead_backup::ReplicaReader;
use stead_collections::Collections;
use stead_delivery::{DeliveryPause, EventLeases};
use stead_node::{ActorGuests, TypeCatalog};
use stead_views::Views;

use crate::{
    entity_server::EntityServer,
    local_reads::replica::LocalReplicas,
    membership::{liveness::LivenessTable, node_blocklist::NodeBlocklist},
    metadata::{
        log::MetadataLog, node_decisions::NodeDecisionLog, type_changes::TypeChanges,
        type_sync::TypeSync, view_changes::ViewChanges,
    },
    operations::{node_details::OwnDetails, node_health::HealthReporter},
    own_groups::OwnGroups,
    placement::{
        controller::PlacementController, drain::Drain, executor::StepExecutor,
        prerequisites::LeaderPrerequisites, region_sync::RegionSync,
    },
    rpc::{client::RpcClient, server::RpcServer},
    standby::{Standby, messages::StandbyRequest},
};

/// The parts of a node that serve requests.
pub(crate) struct Handlers<G: ActorGuests> {
    pub entities: Arc<EntityServer<G>>,
    pub local_replicas: Arc<LocalReplicas<G>>,
    pub groups: Arc<OwnGroups>,
    pub catalog: Arc<dyn TypeCatalog>,
    pub type_sync: Arc<TypeSync>,
    pub type_changes: Arc<TypeChanges>,
    pub view_changes: Arc<ViewChanges>,
    /// Set when the node has opened its views.
    pub views: Arc<OnceLock<Arc<Views>>>,
    /// Set when the node has opened its collections.
    pub collections: Arc<OnceLock<Arc<Collections>>>,
    pub prerequisites: Arc<LeaderPrerequisites>,
    pub health: Arc<HealthReporter>,
    pub details: Arc<(Arc<HealthReporter>, Arc<OwnDetails>)>,
    pub counters: Arc<dyn Fn() -> stead_api::NodeCounters + Send + Sync>,
    pub level: Arc<dyn Fn() -> format_level::LevelReport + Send + Sync>,
    pub executor: Arc<StepExecutor>,
    pub controller: Arc<PlacementController>,
    pub drain: Arc<Drain>,
    pub regions: Arc<RegionSync>,
    pub own_region: Arc<(LivenessTable, RpcClient)>,
    pub removals: Arc<(MetadataLog, Arc<NodeDecisionLog>)>,
    pub removed: Arc<NodeBlocklist>,
    pub leases: Arc<EventLeases>,
    pub pause: Arc<DeliveryPause>,
    pub replicas: Arc<ReplicaReader>,
    pub standby: Arc<Standby>,
}

/// Lists each request with the part that serves it.
macro_rules! requests {
    ($($request:ty => $part:ident,)*) => {
        impl<G: ActorGuests> Handlers<G> {
            pub fn add_to(&self, server: &mut RpcServer) {
                $(server.add::<$request>(&self.$part);)*
            }
        }

        #[cfg(test)]
        fn golden_lines() -> Vec<String> {
            [$(tests::golden_lines::<$request>()),*].concat()
        }
    };
}

requests! {
    command::Command => entities,
    pipelined_messages::PipelinedMessages => entities,
    query::Query => entities,
    events::Events => entities,
    deferred_command::DeferredCommand => entities,
    feed::Feed => entities,
    trace::Trace => entities,
    snapshot::Snapshot => entities,
    take_snapshot::TakeSnapshot => entities,
    entity_status::EntityStatus => entities,
    timers::Timers => entities,
    cancel_timer::CancelTimer => entities,
    dead_letters::DeadLetters => entities,
    subscriptions::Subscriptions => entities,
    resolve_dead_letter::ResolveDeadLetter => entities,
    entities::Entities => entities,
    placement_step::PlacementStep => executor,
    change_type::ChangeType => type_changes,
    change_view::ChangeView => view_changes,
    drain::Drain => drain,
    cancel_drain::CancelDrain => drain,
    remove_nodes::RemoveNodes => removals,
    target_placements::TargetPlacements => controller,
    component::Component => catalog,
    store_component::StoreComponent => type_sync,
    sync_types::SyncTypes => prerequisites,
    group_statuses::GroupStatuses => groups,
    node_health::NodeHealth => health,
    check_admission::CheckAdmission => removed,
    reject_messages_of::RejectMessagesOf => removed,
    force_single_voter::ForceSingleVoter => groups,
    bootstrap_group::BootstrapGroup => groups,
    node_counters::NodeCounters => counters,
    lease_events::LeaseEvents => leases,
    acknowledge::Acknowledge => leases,
    format_level::FormatLevel => level,
    retain_log::RetainLog => groups,
    begin_cut::BeginCut => pause,
    end_cut::EndCut => pause,
    commits::Commits => groups,
    read_replica::ReadReplica => replicas,
    node_details::NodeDetails => details,
    view_copy::ViewCopy => views,
    subscription_problems::SubscriptionProblems => entities,
    discard_snapshot::DiscardSnapshot => entities,
    timer_failures::TimerFailures => entities,
    collections::Collections => collections,
    local_query::LocalQuery => local_replicas,
    read_index::ReadIndex => local_replicas,
    node_region::NodeRegion => own_region,
    prefer_regions::PreferRegions => regions,
    StandbyRequest => standby,
    retain_standby_log::RetainStandbyLog => groups,
    run::Run => entities,
    producers::Producers => entities,
    delete_producer::DeleteProducer => entities,
    feed_with_drops::FeedWithDrops => entities,
}

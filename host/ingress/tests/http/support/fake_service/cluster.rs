//! Status and changes of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::BoxFuture;
use stead_api::{
    BackupRequest, BackupResponse, CallError, ClusterChangeError, ClusterService, ClusterStatus,
    CreatedCluster, DrainResponse, NodeCounters, NodeStatus, QuorumRecoveryReport,
    QuorumRecoveryRequest, StatusService,
};
use stead_model::{NodeId, Region, RoundTrip, TimestampMs};

use super::FakeService;

impl StatusService for FakeService {
    fn node_status(&self) -> NodeStatus {
        let ready = *self.0.ready.lock().unwrap();
        NodeStatus {
            node: "0".repeat(32),
            version: "0.1.0".into(),
            ready,
            problems: if ready { vec![] } else { vec!["the disk is full".into()] },
            started_at: TimestampMs(1),
            recovery_ms: 0,
            recovery_entries: 0,
            partitions: 64,
            types: 1,
            active_entities: 0,
            queued_requests: 0,
            pending_messages: 0,
            guest_memory_bytes: 0,
            journal_bytes: 0,
            commands: 0,
            queries: 0,
            events: 0,
            rejections: 0,
            faults: 0,
            activations: 0,
            replayed_events: 0,
            snapshots: 0,
            log_entries: 2,
            log_fsyncs: 0,
            cpu_time_us: 0,
            ..NodeStatus::default()
        }
    }

    fn counters(&self) -> BoxFuture<'_, BTreeMap<String, Option<NodeCounters>>> {
        Box::pin(async move {
            let counters = NodeCounters { log_entries: 2, ..NodeCounters::default() };
            BTreeMap::from([(self.node_status().node, Some(counters))])
        })
    }

    fn cluster_status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { ClusterStatus::default() })
    }

    fn awaits_replicas(&self) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }
}

impl ClusterService for FakeService {
    fn create_cluster(&self) -> BoxFuture<'_, Result<CreatedCluster, ClusterChangeError>> {
        Box::pin(async { Err(ClusterChangeError::not_clustered()) })
    }

    fn drain(
        &self,
        _: NodeId,
        _: bool,
    ) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn undrain(&self, _: NodeId) -> BoxFuture<'_, Result<DrainResponse, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn prefer_regions(&self, _: Vec<Region>) -> BoxFuture<'_, Result<(), ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn round_trip(&self) -> RoundTrip {
        RoundTrip::default()
    }

    fn recover_quorum(
        &self,
        _: QuorumRecoveryRequest,
    ) -> BoxFuture<'_, Result<QuorumRecoveryReport, ClusterChangeError>> {
        Box::pin(async move { Err(ClusterChangeError::not_clustered()) })
    }

    fn set_blocked_nodes(&self, _: BTreeSet<NodeId>) -> Result<(), ClusterChangeError> {
        Err(ClusterChangeError::not_clustered())
    }

    fn backup(&self, _: BackupRequest) -> BoxFuture<'_, Result<BackupResponse, CallError>> {
        Box::pin(async { Err(CallError::unavailable("this node has no journal")) })
    }
}

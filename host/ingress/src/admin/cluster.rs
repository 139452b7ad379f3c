//! The status of the cluster, and changes that operators make to it.

use std::collections::{BTreeMap, BTreeSet};

use axum::{
    Json,
    extract::{Request, State},
};
use http::StatusCode;
use serde::Deserialize;
use stead_api::{
    ClusterStatus, CreatedCluster, DrainResponse, NodeCounters, QuorumRecoveryReport,
    QuorumRecoveryRequest,
};
use stead_model::NodeId;

use super::{
    AdminState,
    extract::{AdminResult, PathNode, read_json},
};
use crate::service_errors;

/// `GET /cluster`: the cluster's status, as this node sees it.
pub async fn status(State(admin): State<AdminState>) -> Json<ClusterStatus> {
    Json(admin.service.cluster_status().await)
}

/// `GET /cluster/counters`: the counters of all alive nodes, also without a cluster.
pub async fn counters(
    State(admin): State<AdminState>,
) -> Json<BTreeMap<String, Option<NodeCounters>>> {
    Json(admin.service.counters().await)
}

/// Options of a drain.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Drain {
    /// Drain even if too few nodes remain for the target number of replicas.
    #[serde(default)]
    force: bool,
}

/// `PUT /cluster/nodes/{node}/drain`: starts to drain a node.
pub async fn drain(
    State(admin): State<AdminState>,
    PathNode(node): PathNode,
    request: Request,
) -> AdminResult<Json<DrainResponse>> {
    let Drain { force } = read_json(&admin, request).await?;
    admin.service.drain(node, force).await.map(Json).map_err(service_errors::cluster_change_problem)
}

/// `DELETE /cluster/nodes/{node}/drain`: cancels a drain.
pub async fn undrain(
    State(admin): State<AdminState>,
    PathNode(node): PathNode,
) -> AdminResult<Json<DrainResponse>> {
    admin.service.undrain(node).await.map(Json).map_err(service_errors::cluster_change_problem)
}

/// `POST /cluster/recover`: removes nodes that are lost for good and restores lost quorums, or
/// reports what that would do.
pub async fn recover(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<Json<QuorumRecoveryReport>> {
    let wanted: QuorumRecoveryRequest = read_json(&admin, request).await?;
    admin
        .service
        .recover_quorum(wanted)
        .await
        .map(Json)
        .map_err(service_errors::cluster_change_problem)
}

/// The nodes to block.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BlockedNodes {
    nodes: BTreeSet<NodeId>,
}

/// `PUT /chaos/blocked-nodes`: blocks all traffic with these nodes, and no others. Refused
/// unless the node was started with fault injection.
pub async fn set_blocked_nodes(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<StatusCode> {
    let BlockedNodes { nodes } = read_json(&admin, request).await?;
    admin.service.set_blocked_nodes(nodes).map_err(service_errors::cluster_change_problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// `PUT /cluster`.
pub async fn create(State(admin): State<AdminState>) -> AdminResult<Json<CreatedCluster>> {
    admin.service.create_cluster().await.map(Json).map_err(service_errors::cluster_change_problem)
}

//! The status of the cluster, and changes that operators make to it.

use std::collections::{BTreeMap, BTreeSet};

use axum::{
    Json,
    extract::{Request, State},
};
use http::StatusCode;
use serde::{Deserialize, Serialize};
use stead_api::{
    ClusterStatus, CreatedCluster, DrainResponse, NodeCounters, PreferredRegions,
    QuorumRecoveryReport, QuorumRecoveryRequest,
};
use stead_model::NodeId;
use utoipa::ToSchema;

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, PathNode, read_json},
};
use crate::{routes::routes, service_errors::cluster_change_problem};

pub fn routes() -> AdminRoutes {
    routes![status, create, counters, drain, undrain, prefer_regions, recover, set_blocked_nodes]
}

/// The cluster's status, as this node sees it.
#[utoipa::path(get, path = "/cluster", responses((status = 200, body = ClusterStatus)))]
pub async fn status(State(admin): State<AdminState>) -> Json<ClusterStatus> {
    Json(admin.service.cluster_status().await)
}

/// A node's counters, or `null` if the node doesn't respond.
#[derive(Serialize, ToSchema)]
pub struct Counters(Option<NodeCounters>);

/// The counters of all alive nodes, also without a cluster.
#[utoipa::path(get, path = "/cluster/counters", responses((status = 200, body = BTreeMap<String, Counters>)))]
pub async fn counters(State(admin): State<AdminState>) -> Json<BTreeMap<String, Counters>> {
    let nodes = admin.service.counters().await.into_iter();
    Json(nodes.map(|(node, counters)| (node, Counters(counters))).collect())
}

/// Options of a drain.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Drain {
    /// Drain even if too few nodes remain for the target number of replicas.
    #[serde(default)]
    force: bool,
}

/// Starts to drain a node.
#[utoipa::path(put, path = "/cluster/nodes/{node}/drain",
    request_body = Drain, responses((status = 200, body = DrainResponse)))]
pub async fn drain(
    State(admin): State<AdminState>,
    PathNode(node): PathNode,
    request: Request,
) -> AdminResult<Json<DrainResponse>> {
    let Drain { force } = read_json(&admin, request).await?;
    admin.service.drain(node, force).await.map(Json).map_err(cluster_change_problem)
}

/// Cancels a drain.
#[utoipa::path(delete, path = "/cluster/nodes/{node}/drain", responses((status = 200, body = DrainResponse)))]
pub async fn undrain(
    State(admin): State<AdminState>,
    PathNode(node): PathNode,
) -> AdminResult<Json<DrainResponse>> {
    admin.service.undrain(node).await.map(Json).map_err(cluster_change_problem)
}

/// Sets the regions whose nodes should lead. The leaderships move afterwards.
#[utoipa::path(put, path = "/cluster/preferred-regions",
    request_body = PreferredRegions, responses((status = 200, body = PreferredRegions)))]
pub async fn prefer_regions(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<Json<PreferredRegions>> {
    let preferred: PreferredRegions = read_json(&admin, request).await?;
    admin
        .service
        .prefer_regions(preferred.regions.clone())
        .await
        .map_err(cluster_change_problem)?;
    Ok(Json(preferred))
}

/// Removes nodes that are lost for good and restores lost quorums, or
/// reports what that would do.
#[utoipa::path(post, path = "/cluster/recover",
    request_body = QuorumRecoveryRequest, responses((status = 200, body = QuorumRecoveryReport)))]
pub async fn recover(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<Json<QuorumRecoveryReport>> {
    let wanted: QuorumRecoveryRequest = read_json(&admin, request).await?;
    admin.service.recover_quorum(wanted).await.map(Json).map_err(cluster_change_problem)
}

/// The nodes to block.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BlockedNodes {
    #[schema(value_type = Vec<String>)]
    nodes: BTreeSet<NodeId>,
}

/// Blocks all traffic with these nodes, and no others. Refused
/// unless the node was started with fault injection.
#[utoipa::path(put, path = "/chaos/blocked-nodes", request_body = BlockedNodes, responses((status = 204)))]
pub async fn set_blocked_nodes(
    State(admin): State<AdminState>,
    request: Request,
) -> AdminResult<StatusCode> {
    let BlockedNodes { nodes } = read_json(&admin, request).await?;
    admin.service.set_blocked_nodes(nodes).map_err(cluster_change_problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lets new nodes create the cluster.
#[utoipa::path(put, path = "/cluster", responses((status = 200, body = CreatedCluster)))]
pub async fn create(State(admin): State<AdminState>) -> AdminResult<Json<CreatedCluster>> {
    admin.service.create_cluster().await.map(Json).map_err(cluster_change_problem)
}

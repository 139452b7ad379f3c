//! Finds a node of the cluster by the name that the user gave.

use stead_api::{ClusterNode, ClusterStatus};
use stead_client::Request;
use stead_local::{LocalCluster, default_directory};
use stead_terminal::{CliError, ExitCode, short_id};

use crate::client_flags::Session;

/// Fetches the status of the cluster.
///
/// # Errors
/// Also if the node is in no cluster.
pub async fn fetch_cluster_status(session: &Session) -> Result<ClusterStatus, CliError> {
    let action = "fetching the cluster status";
    let status: ClusterStatus =
        session.admin.send(action, Request::get("/cluster")).await?.json(action)?;
    if status.cluster.is_none() {
        return Err(CliError::failed("the node is not in a cluster, or has not joined it yet")
            .hint("--admin sets the URL of a node in a cluster"));
    }
    Ok(status)
}

/// Finds a node by the start of its id, by one of its addresses, or by its number in
/// `stead up`.
pub fn find_node<'a>(status: &'a ClusterStatus, name: &str) -> Result<&'a ClusterNode, CliError> {
    let local_cluster = LocalCluster::load(&default_directory()).ok().flatten();
    let local_id = local_cluster.and_then(|cluster| cluster.node_by_number(name)?.id.clone());
    if let Some(node) = status.nodes.iter().find(|node| Some(&node.node) == local_id.as_ref()) {
        return Ok(node);
    }
    let matches = |node: &&ClusterNode| {
        node.peer_address.as_deref() == Some(name)
            || node.ingress_address.as_deref() == Some(name)
            || (!name.is_empty() && node.node.starts_with(&name.to_ascii_lowercase()))
    };
    let found: Vec<&ClusterNode> = status.nodes.iter().filter(matches).collect();
    match found.as_slice() {
        [node] => Ok(node),
        [] => {
            let known: Vec<&str> = status.nodes.iter().map(|node| short_id(&node.node)).collect();
            let error = CliError::new(ExitCode::NotFound, format!("unknown node {name:?}"))
                .hint(format!("known: {}", known.join(", ")));
            let unseen = status.nodes.iter().filter(|node| node.peer_address.is_none());
            let unseen: Vec<&str> = unseen.map(|node| short_id(&node.node)).collect();
            if unseen.is_empty() || !name.contains(':') {
                return Err(error);
            }
            Err(error.hint(format!(
                "the node has not seen {} since it started, so it has no address; use the id",
                unseen.join(", ")
            )))
        }
        several => {
            let ids: Vec<&str> = several.iter().map(|node| node.node.as_str()).collect();
            Err(CliError::usage(format!("{name:?} matches {} nodes", several.len()))
                .hint(format!("use more digits of the id: {}", ids.join(", "))))
        }
    }
}

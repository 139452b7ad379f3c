//! `stead chaos partition` and `heal`: network partitions. Each node drops the messages of the
//! nodes that it is cut off from.

use std::collections::BTreeSet;

use http::Method;
use serde_json::json;
use stead_client::Request;
use stead_local::{LocalCluster, LocalNode, ProcessState};
use stead_terminal::{CliError, ExitCode, list_nodes};

use super::{
    ChaosReport,
    target::{REGION, find_node},
};

/// Cut nodes or regions off from all other nodes.
///
/// `stead chaos heal` reconnects them.
#[derive(Debug, clap::Args)]
pub struct Partition {
    /// Nodes to cut off from all others, or `region` and its name; they still reach each other
    #[arg(value_name = "NODE | region NAME", required = true)]
    nodes: Vec<String>,
}

/// Cuts nodes off from all others.
pub async fn partition(cluster: &LocalCluster, args: &Partition) -> Result<ChaosReport, CliError> {
    let isolated = select(cluster, &args.nodes)?;
    let (inside, outside): (Vec<&LocalNode>, Vec<&LocalNode>) =
        cluster.nodes.iter().partition(|node| isolated.contains(&node.name));
    if outside.is_empty() {
        return Err(CliError::usage("at least one node must remain on the other side"));
    }
    // Both sides drop messages: a node that can send but not receive is another fault.
    let cuts = inside
        .iter()
        .map(|node| block_nodes(node, &outside))
        .chain(outside.iter().map(|node| block_nodes(node, &inside)));
    let results = futures::future::join_all(cuts).await;
    if let Some(error) = results.into_iter().find_map(Result::err) {
        return Err(error.hint("some nodes may be cut off; `stead chaos heal` reconnects them"));
    }
    let text = format!(
        "cut off {} from {}; `stead chaos heal` reconnects them",
        list_nodes(inside.iter().map(|node| node.name.as_str())),
        list_nodes(outside.iter().map(|node| node.name.as_str()))
    );
    Ok(ChaosReport { nodes: isolated.into_iter().collect(), text })
}

/// The numbers of the nodes that the words select.
fn select(cluster: &LocalCluster, words: &[String]) -> Result<BTreeSet<String>, CliError> {
    let (mut selected, mut words) = (Vec::new(), words.iter());
    while let Some(word) = words.next() {
        if word != REGION {
            selected.push(find_node(cluster, word)?);
            continue;
        }
        let name = words.next().ok_or_else(|| {
            CliError::usage("expected the name of a region after `region`")
                .hint("example: `stead chaos partition region eu`")
        })?;
        selected.extend(cluster.nodes_in(cluster.find_region(name)?));
    }
    Ok(selected.into_iter().map(|node| node.name.clone()).collect())
}

/// Reconnects all nodes.
pub async fn heal(cluster: &LocalCluster) -> Result<ChaosReport, CliError> {
    let results =
        futures::future::join_all(cluster.nodes.iter().map(|node| block_nodes(node, &[])));
    results.await.into_iter().collect::<Result<Vec<()>, _>>()?;
    let nodes = cluster.nodes.iter().map(|node| node.name.clone()).collect();
    Ok(ChaosReport { nodes, text: "all nodes are connected again".into() })
}

/// Has a node drop the messages of `others`, and of no other node. Skips nodes that have
/// exited: a node is connected to all others when it starts.
async fn block_nodes(node: &LocalNode, others: &[&LocalNode]) -> Result<(), CliError> {
    match node.state() {
        ProcessState::Exited => return Ok(()),
        ProcessState::Paused => {
            return Err(CliError::new(
                ExitCode::Unavailable,
                format!("{} is paused", node.label()),
            )
            .hint("`stead chaos resume` resumes it"));
        }
        ProcessState::Running => {}
    }
    let action = format!("cutting off {}", node.label());
    let ids: Vec<&str> = others.iter().filter_map(|other| other.id.as_deref()).collect();
    let request = Request::new(Method::PUT, "/chaos/blocked-nodes").json(&json!({"nodes": ids}));
    node.admin_client().send(&action, request).await.map(drop)
}

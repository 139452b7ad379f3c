//! Selects the nodes for a fault.

use stead_api::ClusterStatus;
use stead_client::Request;
use stead_local::{LocalCluster, LocalNode, ProcessState};
use stead_model::{PartitionCount, Region};
use stead_terminal::{CliError, ExitCode};

use crate::arguments;

const LEADER_OF: &str = "leader-of";
/// The word before the name of a region.
pub const REGION: &str = "region";

/// The nodes for a fault.
#[derive(Debug, clap::Args)]
pub struct Target {
    /// The node, `leader-of` and an entity, or `region` and its name
    #[arg(value_name = "NODE | leader-of TYPE/ID | region NAME", required = true, num_args = 1..=2)]
    words: Vec<String>,
}

/// What a target has selected.
pub enum Selection<'a> {
    Node(&'a LocalNode),
    Region(&'a Region),
}

impl Target {
    /// Finds the selected node or region.
    pub async fn resolve<'a>(&self, cluster: &'a LocalCluster) -> Result<Selection<'a>, CliError> {
        match self.words.as_slice() {
            [word, address] if word == LEADER_OF => {
                find_leader(cluster, address).await.map(Selection::Node)
            }
            [word, name] if word == REGION => cluster.find_region(name).map(Selection::Region),
            [name] if name != LEADER_OF && name != REGION => {
                find_node(cluster, name).map(Selection::Node)
            }
            _ => Err(CliError::usage("expected NODE or leader-of TYPE/ID, or region NAME").hint(
                "examples: `stead chaos kill 2`, `stead chaos kill leader-of cart/42`, \
                 `stead chaos kill region eu`",
            )),
        }
    }
}

/// Finds a node. The name of a region is refused, because it could also be the start of an id.
pub fn find_node<'a>(cluster: &'a LocalCluster, name: &str) -> Result<&'a LocalNode, CliError> {
    if cluster.node_by_number(name).is_none() && cluster.find_region(name).is_ok() {
        return Err(CliError::usage(format!("{name} is a region, not a node"))
            .hint(format!("`{REGION} {name}` selects all its nodes")));
    }
    cluster.find_node(name)
}

async fn find_leader<'a>(
    cluster: &'a LocalCluster,
    address: &str,
) -> Result<&'a LocalNode, CliError> {
    let address = arguments::address(address).map_err(CliError::usage)?;
    let count = PartitionCount::new(cluster.partitions)
        .map_err(|error| CliError::failed(error.to_string()))?;
    let partition = count.partition_of(&address);
    let status = fetch_status(cluster).await?;
    let leader = status
        .partitions
        .iter()
        .find(|known| known.partition == partition.get())
        .and_then(|known| known.leader.as_deref());
    let leader = leader.ok_or_else(|| {
        let message = format!("partition {partition}, which has {address}, has no leader");
        CliError::new(ExitCode::Unavailable, message)
            .hint("retry in a moment; `stead cluster status` shows the reason")
    })?;
    cluster.find_node(leader)
}

/// Fetches the cluster status from the first node that responds.
async fn fetch_status(cluster: &LocalCluster) -> Result<ClusterStatus, CliError> {
    let action = "fetching the cluster status";
    let mut last_error =
        CliError::new(ExitCode::Unreachable, "no node of the local cluster is running").hint(
            "`stead chaos restart NODE` starts a node, `stead chaos resume NODE` resumes one",
        );
    for node in cluster.nodes.iter().filter(|node| node.state() == ProcessState::Running) {
        match node.admin_client().send(action, Request::get("/cluster")).await {
            Ok(response) => return response.json(action),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

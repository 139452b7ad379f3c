//! The file that describes the local cluster. `stead up` writes it; other commands read it to
//! find the nodes.

use std::{
    collections::BTreeSet,
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use stead_model::Region;
use stead_terminal::CliError;

use crate::{
    delays::Delays,
    node::LocalNode,
    ports,
    process::{Process, ProcessState},
};

/// The environment variable that sets the cluster's directory.
const DIRECTORY_VARIABLE: &str = "STEAD_UP_DIR";
const DIRECTORY_DEFAULT: &str = ".stead-up";
const FILE: &str = "cluster.json";

/// The local cluster, as described in its file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LocalCluster {
    /// The number of partitions. Fixed when the cluster is created.
    pub partitions: u16,
    /// The first port of the first node, if the user has chosen it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_port: Option<u16>,
    /// The nodes, by number.
    pub nodes: Vec<LocalNode>,
    /// The delays between regions, if there are any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delays: Option<Delays>,
    /// The `stead up` process that runs the nodes.
    pub supervisor: Option<Process>,
    /// Whether all partitions have had all replicas since the supervisor started.
    pub ready: bool,
}

/// The directory of the local cluster if no flag sets it.
pub fn default_directory() -> PathBuf {
    std::env::var_os(DIRECTORY_VARIABLE).map_or_else(|| DIRECTORY_DEFAULT.into(), PathBuf::from)
}

/// Finds a running node of the local cluster in the default directory. Returns `None` if no
/// cluster runs there and `STEAD_UP_DIR` is not set.
///
/// # Errors
/// If the cluster runs, but none of its nodes. Falling back to another node on this machine
/// would reach another cluster.
pub fn discover_node() -> Result<Option<LocalNode>, CliError> {
    let directory = default_directory();
    let cluster = match std::env::var_os(DIRECTORY_VARIABLE) {
        Some(_) => LocalCluster::load_running(&directory)?,
        None => match LocalCluster::load(&directory) {
            Ok(Some(cluster)) if cluster.is_supervised() => cluster,
            Ok(_) | Err(_) => return Ok(None),
        },
    };
    match cluster.nodes.into_iter().find(|node| node.state() == ProcessState::Running) {
        Some(node) => Ok(Some(node)),
        None => Err(CliError::failed(format!(
            "no node of the local cluster in {} is running",
            directory.display()
        ))
        .hint("`stead chaos restart NODE` starts a node, `stead chaos resume NODE` resumes one")
        .hint("--admin or STEAD_ADMIN sets the URL of a node in another cluster")),
    }
}

impl LocalCluster {
    /// Creates a cluster without nodes.
    pub fn new(partitions: u16) -> Self {
        Self {
            partitions,
            first_port: None,
            nodes: Vec::new(),
            delays: None,
            supervisor: None,
            ready: false,
        }
    }

    /// Reads the file, if there is one.
    pub fn load(directory: &Path) -> Result<Option<Self>, CliError> {
        let path = directory.join(FILE);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(CliError::file("read", &path, &error)),
        };
        serde_json::from_slice(&bytes).map(Some).map_err(|error| {
            CliError::failed(format!("could not parse {}: {error}", path.display()))
                .hint("another version of `stead up` may have written it")
                .hint("to start over, delete the directory; that deletes the cluster's data")
        })
    }

    /// Reads the file of a cluster that must be running.
    pub fn load_running(directory: &Path) -> Result<Self, CliError> {
        match Self::load(directory)? {
            Some(cluster) if cluster.is_supervised() => Ok(cluster),
            Some(_) | None => {
                let directory = directory.display();
                Err(CliError::failed(format!("no local cluster is running in {directory}"))
                    .hint("`stead up` starts one; --data or STEAD_UP_DIR sets another directory"))
            }
        }
    }

    /// Whether the `stead up` process still runs.
    fn is_supervised(&self) -> bool {
        self.supervisor.is_some_and(|process| process.state() != ProcessState::Exited)
    }

    /// Replaces the file atomically.
    pub fn save(&self, directory: &Path) -> Result<(), CliError> {
        let (path, temporary) = (directory.join(FILE), directory.join(format!("{FILE}.new")));
        let mut bytes = serde_json::to_vec_pretty(self).expect("all map keys are strings");
        bytes.push(b'\n');
        fs::write(&temporary, bytes)
            .and_then(|()| fs::rename(&temporary, &path))
            .map_err(|error| CliError::file("write", &path, &error))
    }

    /// Adds a node. Unless the user has chosen the ports, it gets ports that are free now. Returns the
    /// addresses that it would have preferred.
    pub fn add_node(&mut self) -> Result<Vec<SocketAddr>, CliError> {
        let first_port = self.first_port.unwrap_or(ports::FIRST_PORT_DEFAULT);
        let preferred = ports::preferred_addresses(first_port, self.nodes.len())?;
        let mut addresses = preferred;
        let mut used: Vec<_> = self.nodes.iter().flat_map(LocalNode::addresses).collect();
        for address in addresses.iter_mut().filter(|_| self.first_port.is_none()) {
            *address = ports::free_address(*address, &used)?;
            used.push(*address);
        }
        let [ingress, admin, peers] = addresses;
        let name = (self.nodes.len() + 1).to_string();
        self.nodes.push(LocalNode {
            name,
            id: None,
            region: None,
            ingress,
            admin,
            peers,
            process: None,
        });
        Ok(preferred.into_iter().filter(|address| !addresses.contains(address)).collect())
    }

    /// Moves all nodes to the ports from this one on.
    pub fn set_first_port(&mut self, first_port: u16) -> Result<(), CliError> {
        self.first_port = Some(first_port);
        for (index, node) in self.nodes.iter_mut().enumerate() {
            [node.ingress, node.admin, node.peers] = ports::preferred_addresses(first_port, index)?;
        }
        Ok(())
    }

    /// The regions that have nodes.
    pub fn regions(&self) -> BTreeSet<&Region> {
        self.nodes.iter().filter_map(|node| node.region.as_ref()).collect()
    }

    /// The nodes of a region.
    pub fn nodes_in<'a>(&'a self, region: &'a Region) -> impl Iterator<Item = &'a LocalNode> {
        self.nodes.iter().filter(move |node| node.region.as_ref() == Some(region))
    }

    /// Finds a region by its name.
    pub fn find_region(&self, name: &str) -> Result<&Region, CliError> {
        let regions = self.regions();
        regions.iter().copied().find(|region| region.as_str() == name).ok_or_else(|| {
            let known: Vec<&str> = regions.iter().map(|region| region.as_str()).collect();
            let hint = match known.is_empty() {
                true => "it has no regions; `stead up --regions eu,us,asia` sets some".to_owned(),
                false => format!("its regions are {}", known.join(", ")),
            };
            CliError::usage(format!("the local cluster has no region {name:?}")).hint(hint)
        })
    }

    /// The node with this number.
    pub fn node_by_number(&self, number: &str) -> Option<&LocalNode> {
        self.nodes.iter().find(|node| node.name == number)
    }

    /// Finds a node by its number, the start of its id, or one of its addresses.
    pub fn find_node(&self, name: &str) -> Result<&LocalNode, CliError> {
        if let Some(node) = self.node_by_number(name) {
            return Ok(node);
        }
        let matches = |node: &&LocalNode| {
            let id = node.id.as_deref().unwrap_or_default();
            name.len() >= 2 && id.starts_with(&name.to_ascii_lowercase())
                || node.addresses().iter().any(|at| at.to_string() == name)
        };
        let found: Vec<&LocalNode> = self.nodes.iter().filter(matches).collect();
        let problem = match found.as_slice() {
            [node] => return Ok(node),
            [] => "no node of the local cluster matches",
            _ => "several nodes of the local cluster match",
        };
        let known: Vec<String> = self.nodes.iter().map(LocalNode::label).collect();
        Err(CliError::usage(format!("{problem} {name:?}"))
            .hint(format!("its nodes are {}", known.join(", "))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster_of(ids: &[&str]) -> LocalCluster {
        let mut cluster = LocalCluster::new(8);
        for id in ids {
            cluster.add_node().expect("a free port");
            if let Some(node) = cluster.nodes.last_mut() {
                node.id = Some(id.repeat(8));
            }
        }
        cluster
    }

    #[test]
    fn saved_cluster_is_loaded_unchanged() {
        let directory = tempfile::tempdir().expect("a directory");
        assert_eq!(LocalCluster::load(directory.path()).expect("read"), None);
        let cluster = cluster_of(&["ab12"]);
        cluster.save(directory.path()).expect("written");
        assert_eq!(LocalCluster::load(directory.path()).expect("read"), Some(cluster));
        assert!(LocalCluster::load_running(directory.path()).is_err(), "no `stead up` runs");
        fs::write(directory.path().join(FILE), b"{").expect("written");
        assert!(LocalCluster::load(directory.path()).is_err());
    }

    #[test]
    fn file_of_an_earlier_version_is_loaded() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = r#"{"partitions": 12, "supervisor": null, "ready": false, "nodes": [
            {"name": "1", "id": null, "process": null,
             "ingress": "127.0.0.1:8080", "admin": "127.0.0.1:8081", "peers": "127.0.0.1:8082"}]}"#;
        fs::write(directory.path().join(FILE), file).expect("written");
        let cluster = LocalCluster::load(directory.path()).expect("read").expect("a cluster");
        assert_eq!((cluster.nodes.len(), cluster.regions().len(), &cluster.delays), (1, 0, &None));
    }

    #[test]
    fn node_is_found_by_number_id_or_address() {
        let cluster = cluster_of(&["ab12", "ab34", "cd56"]);
        let find = |name: &str| cluster.find_node(name).map(|node| node.name.as_str()).ok();
        assert_eq!(find("2"), Some("2"));
        assert_eq!(find("AB12"), Some("1"));
        assert_eq!(find("ab"), None, "two ids start with ab");
        assert_eq!(find(&cluster.nodes[2].admin.to_string()), Some("3"));
        assert_eq!(find("4"), None);
    }
}

//! The files with a node's cluster, and with its acceptor state during the bootstrap.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_bootstrap::AcceptorState;
use stead_model::ClusterId;

use crate::durable_file;

const CLUSTER_FILE: &str = "cluster.json";
const ACCEPTOR_FILE: &str = "bootstrap.json";

/// The cluster of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct ClusterFile {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// This node creates the cluster, and may not have created all Raft groups yet.
    pub is_creating: bool,
}

/// A file can't be read or written.
#[derive(Debug, thiserror::Error)]
#[error("{path} can't be read or written: {reason}")]
pub struct ClusterFileError {
    path: PathBuf,
    reason: String,
}

impl ClusterFile {
    /// Reads the file; `None` if the node was in no cluster yet.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn load(directory: &Path) -> Result<Option<Self>, ClusterFileError> {
        load(directory, CLUSTER_FILE)
    }

    /// Replaces the file durably.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn store(self, directory: &Path) -> Result<(), ClusterFileError> {
        store(&self, directory, CLUSTER_FILE)
    }
}

/// Reads the acceptor state of the bootstrap protocol.
///
/// # Errors
/// If the file can't be read.
pub fn load_acceptor(directory: &Path) -> Result<AcceptorState, ClusterFileError> {
    Ok(load(directory, ACCEPTOR_FILE)?.unwrap_or_default())
}

/// Replaces the acceptor state durably.
///
/// # Errors
/// If the file can't be written. Then no message may be sent.
pub fn store_acceptor(state: &AcceptorState, directory: &Path) -> Result<(), ClusterFileError> {
    store(state, directory, ACCEPTOR_FILE)
}

fn load<T: DeserializeOwned>(directory: &Path, file: &str) -> Result<Option<T>, ClusterFileError> {
    let path = directory.join(file);
    let bytes = match durable_file::read(&path) {
        Ok(Some(bytes)) => bytes,
        Ok(None) => return Ok(None),
        Err(error) => return Err(ClusterFileError { path, reason: error.to_string() }),
    };
    serde_json::from_slice(&bytes)
        .map(Some)
        .map_err(|error| ClusterFileError { path, reason: error.to_string() })
}

fn store(value: &impl Serialize, directory: &Path, file: &str) -> Result<(), ClusterFileError> {
    let path = directory.join(file);
    let bytes = serde_json::to_vec(value).expect("plain values can be encoded");
    let written = durable_file::replace(&path, &bytes);
    written.map_err(|error| ClusterFileError { path, reason: error.to_string() })
}

#[cfg(test)]
mod tests {
    use stead_bootstrap::{Ballot, NewCluster};
    use stead_model::NodeId;

    use super::*;

    #[test]
    fn cluster_file_is_read_as_written() {
        let directory = tempfile::tempdir().expect("a directory");
        assert_eq!(ClusterFile::load(directory.path()).expect("read"), None);
        for is_creating in [true, false] {
            let file = ClusterFile { cluster: ClusterId(7), is_creating };
            file.store(directory.path()).expect("stored");
            assert_eq!(ClusterFile::load(directory.path()).expect("read"), Some(file));
        }
        std::fs::write(directory.path().join(CLUSTER_FILE), b"{").expect("written");
        let error = ClusterFile::load(directory.path()).expect_err("the file is damaged");
        assert!(error.to_string().contains(CLUSTER_FILE), "{error}");
    }

    #[test]
    fn acceptor_state_is_read_as_written() {
        let directory = tempfile::tempdir().expect("a directory");
        assert_eq!(load_acceptor(directory.path()).expect("read"), AcceptorState::default());
        let ballot = |round, node| Ballot { round, node: NodeId(node) };
        let value = NewCluster { id: ClusterId(3), creator: NodeId(4) };
        let state = AcceptorState { promised: ballot(2, 1), accepted: Some((ballot(1, 2), value)) };
        store_acceptor(&state, directory.path()).expect("stored");
        assert_eq!(load_acceptor(directory.path()).expect("read"), state);
        let ballot = |round, node: u128| format!(r#"{{"round":{round},"node":"{node:032x}"}}"#);
        let golden = format!(
            r#"{{"promised":{},"accepted":[{},{{"id":"{:032x}","creator":"{:032x}"}}]}}"#,
            ballot(2, 1),
            ballot(1, 2),
            3,
            4
        );
        let written = std::fs::read_to_string(directory.path().join(ACCEPTOR_FILE));
        assert_eq!(written.expect("read"), golden);
    }
}

//! What a node stores about its role. A node whose cluster has always been the primary stores nothing.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use stead_consensus::{ClusterMode, RaftTransport};
use stead_model::TimestampMs;

use super::role::{Positions, Role};
use crate::durable_file;

/// Keeps one value. Both methods may block.
pub trait RoleStorage: Send + Sync + 'static {
    /// Returns the value; `None` if none was stored.
    ///
    /// # Errors
    /// If it can't be read.
    fn load(&self) -> Result<Option<Vec<u8>>, RoleStorageError>;

    /// Replaces the value, atomically and durably.
    ///
    /// # Errors
    /// If it can't be written. Then either value may be stored.
    fn store(&self, bytes: &[u8]) -> Result<(), RoleStorageError>;
}

/// The role can't be read or written.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the cluster's role can't be read or written: {0}")]
pub struct RoleStorageError(pub String);

/// Since `FormatLevel::REGIONS`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct StoredRole {
    pub role: Role,
    pub progress: Progress,
}

/// How far a following node is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Progress {
    /// Its committed entries are no consistent cut.
    #[default]
    NoCut,
    /// The same, because it copies from the primary for its whole cluster.
    Relaying,
    /// These entries are committed, even if the journal doesn't say so yet. They include each command that the
    /// primary acknowledged before this time.
    Cut(Positions, TimestampMs),
}

impl StoredRole {
    pub fn load(storage: &dyn RoleStorage) -> Result<Option<Self>, RoleStorageError> {
        let decode = |bytes: Vec<u8>| serde_json::from_slice(&bytes);
        storage.load()?.map(decode).transpose().map_err(|error| RoleStorageError(error.to_string()))
    }

    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain values can be encoded")
    }
}

/// How a node of a cluster opens its groups. With a stored role, the role decides whether they run.
///
/// # Errors
/// If the role can't be read.
pub fn cluster_mode(
    storage: &dyn RoleStorage,
    transport: Arc<dyn RaftTransport>,
) -> Result<ClusterMode, RoleStorageError> {
    Ok(match StoredRole::load(storage)? {
        Some(_) => ClusterMode::Suspended(transport),
        None => ClusterMode::Clustered(transport),
    })
}

/// The file with the role, in a node's data directory.
pub(crate) struct RoleFile(PathBuf);

impl RoleFile {
    pub fn of(directory: &Path) -> Self {
        Self(directory.join("role.json"))
    }

    fn error(&self, error: &io::Error) -> RoleStorageError {
        RoleStorageError(format!("{}: {error}", self.0.display()))
    }
}

impl RoleStorage for RoleFile {
    fn load(&self) -> Result<Option<Vec<u8>>, RoleStorageError> {
        durable_file::read(&self.0).map_err(|error| self.error(&error))
    }

    fn store(&self, bytes: &[u8]) -> Result<(), RoleStorageError> {
        durable_file::replace(&self.0, bytes).map_err(|error| self.error(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_roles_are_read_and_written_unchanged() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = RoleFile::of(directory.path());
        assert_eq!(StoredRole::load(&file).expect("readable"), None);
        for line in include_str!("../../golden/roles.jsonl").lines() {
            file.store(line.as_bytes()).expect("written");
            let stored = StoredRole::load(&file).expect(line).expect("a role");
            assert_eq!(String::from_utf8_lossy(&stored.encode()), line);
        }
        file.store(b"{").expect("written");
        assert!(StoredRole::load(&file).is_err(), "a damaged role must not make a primary");
    }
}

//! Creates the data directory of a new cluster's first node from a backup.
//!
//! The restored data gets a directory of its own within `node.data`. So it appears with one rename, and can be written
//! beside a running node that still waits for a cluster. A pod's directory is reachable only while its node runs.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use stead_cluster::{ClusterFile, ClusterFileError, InitialReplication};
use stead_collections::{BackupLoader, RedbStorage, StorageError};
use stead_consensus::RestoredJournal;
use stead_journal::{EntryDecodeError, JournalError, JournalOptions, RealDisk, decode_entry};
use stead_model::{ClusterId, PartitionId};
use stead_node::{Clock, ComponentStore, ComponentStoreError};

const COMPLETE: &str = "restored";
const PARTIAL: &str = "restored.partial";

/// A restore in progress. All methods block. A node refuses to start in the directory until [`Self::finish`] has succeeded.
pub struct Restore {
    /// The new journal.
    pub journal: RestoredJournal,
    /// The new node's components.
    pub components: ComponentStore,
    collections: Option<BackupLoader>,
    data: PathBuf,
    _lock: fs::File,
}

/// Why a restore failed. No existing data was changed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The directory is in use.
    #[error(
        "{0} has the data of a node, or another restore is running; a restore needs an empty directory, or a new node that waits for a cluster"
    )]
    HasData(PathBuf),
    /// The waiting node has joined a cluster before its restart.
    #[error(
        "the node is in a cluster, and also has restored data in {0}; delete that directory, or set node.data to it"
    )]
    Ambiguous(PathBuf),
    /// The node would start without the data that its operator expects.
    #[error("a restore is incomplete; repeat `stead restore`, or delete {0} to start without data")]
    Incomplete(PathBuf),
    /// A directory can't be written.
    #[error("the data directory can't be written: {0}")]
    Io(#[from] io::Error),
    /// The journal can't be written, or refuses the data.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// An entry is damaged.
    #[error(transparent)]
    Entry(#[from] EntryDecodeError),
    /// A component can't be written.
    #[error(transparent)]
    Component(#[from] ComponentStoreError),
    /// The collections are damaged, or can't be written.
    #[error(transparent)]
    Collections(#[from] StorageError),
    /// The cluster's id can't be read or written.
    #[error(transparent)]
    ClusterFile(#[from] ClusterFileError),
}

/// The directory that a node with this `node.data` uses.
///
/// # Errors
/// If the node has two sets of data, or only an incomplete restore.
pub(crate) fn data_directory(data: &Path) -> Result<PathBuf, RestoreError> {
    match data.join(COMPLETE) {
        _ if data.join(PARTIAL).exists() && !has_data(data)? => {
            Err(RestoreError::Incomplete(data.join(PARTIAL)))
        }
        restored if !restored.exists() => Ok(data.to_owned()),
        restored if has_data(data)? => Err(RestoreError::Ambiguous(restored)),
        restored => Ok(restored),
    }
}

impl Restore {
    /// Removes the remains of an interrupted restore, and begins anew.
    pub fn begin(data: &Path, options: JournalOptions) -> Result<Self, RestoreError> {
        fs::create_dir_all(data)?;
        let (lock, partial) = (fs::File::open(data)?, data.join(PARTIAL));
        if lock.try_lock().is_err() || has_data(data)? || data.join(COMPLETE).exists() {
            return Err(RestoreError::HasData(data.to_owned()));
        }
        if partial.exists() {
            fs::remove_dir_all(&partial)?;
        }
        Ok(Self {
            components: ComponentStore::open(&partial.join("components"))?,
            journal: RestoredJournal::create(
                Arc::new(RealDisk::open(&partial.join("journal"))?),
                options,
            )?,
            collections: None,
            data: data.to_owned(),
            _lock: lock,
        })
    }

    /// Applies encoded entries to a partition.
    pub fn apply(&self, partition: PartitionId, encoded: &[Bytes]) -> Result<(), RestoreError> {
        let entries: Result<Vec<_>, _> =
            encoded.iter().map(|entry| decode_entry(entry).map(Arc::new)).collect();
        Ok(self.journal.apply(partition, &entries?)?)
    }

    /// Adds the next part of the collections.
    pub fn add_to_collections(&mut self, part: &[u8]) -> Result<(), RestoreError> {
        Ok(self.collections.get_or_insert_default().push(part)?)
    }

    /// Completes the restore. A cluster gets a new id, so that nodes of the old cluster can't join it.
    pub fn finish(self, is_clustered: bool) -> Result<(), RestoreError> {
        let partial = self.data.join(PARTIAL);
        let now = Clock::system().now();
        self.journal.finish(now)?;
        if let Some(collections) = self.collections {
            collections.finish(Box::new(RedbStorage::open(&partial)), now.get())?;
        }
        if is_clustered {
            InitialReplication::of(&partial).mark_pending()?;
            ClusterFile {
                cluster: ClusterId(rand::random_range(1..=u128::MAX)),
                is_creating: false,
            }
            .store(&partial)?;
        }
        fs::File::open(&partial)?.sync_all()?;
        fs::rename(partial, self.data.join(COMPLETE))?;
        Ok(fs::File::open(&self.data)?.sync_all()?)
    }
}

fn has_data(data: &Path) -> Result<bool, RestoreError> {
    let ran_alone = data.join("journal").exists() && !InitialReplication::of(data).is_pending();
    Ok(ran_alone || ClusterFile::load(data)?.is_some())
}

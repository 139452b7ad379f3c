//! A restore point, and the paths of its objects.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use stead_model::{ComponentHash, EntryId, FormatLevel, PartitionId, TimestampMs};

use crate::{collections_copy::CollectionsCopy, error::BackupError, repository::Repository};

/// A complete backup: the state of a cluster at a consistent cut.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RestorePoint {
    /// The format level that a program needs for a restore.
    pub level: FormatLevel,
    /// The id of the cluster.
    pub cluster: String,
    /// The backup has each command that was acknowledged before this time.
    pub time: TimestampMs,
    /// All objects of this point have the key with this id.
    pub(crate) key_id: Option<u64>,
    /// The components.
    pub components: BTreeSet<ComponentHash>,
    /// The partitions, including the metadata partition.
    pub partitions: BTreeMap<PartitionId, PartitionCopy>,
    /// The collections, if the cluster has any. Otherwise the encoded point ends before this field.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "unless_ended")]
    pub collections: Option<CollectionsCopy>,
}

/// A copy of a store, and the log entries after it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PartitionCopy {
    /// A new copy of the store begins a new generation. The names of later generations sort after this name.
    pub(crate) generation: String,
    /// The last entry in the store.
    pub(crate) base: EntryId,
    /// The last entry in the log.
    pub(crate) last: EntryId,
    pub(crate) store: ObjectTotals,
    pub(crate) log: ObjectTotals,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct ObjectTotals {
    pub count: u64,
    pub bytes: u64,
}

impl RestorePoint {
    /// The times of all restore points.
    pub async fn list(repository: &Repository) -> Result<BTreeSet<TimestampMs>, BackupError> {
        Ok(repository
            .list("points")
            .await?
            .iter()
            .filter_map(|name| name.parse().ok().map(TimestampMs))
            .collect())
    }

    /// Reads the latest restore point that is not later than `until`.
    pub async fn latest(
        repository: &Repository,
        until: Option<TimestampMs>,
    ) -> Result<Self, BackupError> {
        let time = Self::list(repository)
            .await?
            .into_iter()
            .rfind(|time| until.is_none_or(|until| *time <= until));
        repository.get(&Self::path(time.ok_or(BackupError::NoRestorePoint)?)).await
    }

    pub(crate) fn path(time: TimestampMs) -> String {
        format!("points/{}", time.get())
    }
}

impl PartitionCopy {
    /// The paths of the store's chunks, in order.
    pub fn chunk_paths(&self, partition: PartitionId) -> impl Iterator<Item = String> {
        (0..self.store.count).map(move |index| self.chunk_path(partition, index))
    }

    /// The paths of the log's objects, in order.
    pub async fn log_paths(
        &self,
        repository: &Repository,
        partition: PartitionId,
    ) -> Result<Vec<String>, BackupError> {
        let directory = format!("{}/log", self.directory(partition));
        repository.chain(&directory, &entry_name(self.base), &entry_name(self.last)).await
    }

    /// Whether all objects exist. They are not read.
    pub(crate) async fn is_complete(
        &self,
        repository: &Repository,
        partition: PartitionId,
    ) -> Result<bool, BackupError> {
        let chunks = repository.list(&format!("{}/store", self.directory(partition))).await?;
        match self.log_paths(repository, partition).await {
            Err(BackupError::LogGap(_)) => Ok(false),
            log => log.map(|_| chunks.len() as u64 == self.store.count),
        }
    }

    pub(crate) fn chunk_path(&self, partition: PartitionId, index: u64) -> String {
        format!("{}/store/{index}", self.directory(partition))
    }

    /// The path of the object that continues the log up to `last`.
    pub(crate) fn next_log_path(&self, partition: PartitionId, last: EntryId) -> String {
        format!("{}/log/{}-{}", self.directory(partition), entry_name(last), entry_name(self.last))
    }

    fn directory(&self, partition: PartitionId) -> String {
        format!("{}/{}", partition_directory(partition), self.generation)
    }
}

impl ObjectTotals {
    pub fn add(&mut self, bytes: u64) {
        self.count += 1;
        self.bytes += bytes;
    }
}

/// The path of a component.
#[must_use]
pub fn component_path(hash: ComponentHash) -> String {
    format!("components/{hash}")
}

pub(crate) fn partition_directory(partition: PartitionId) -> String {
    format!("partitions/{partition}")
}

/// The object's checksum is correct, so an error can only be the end of the object.
fn unless_ended<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<CollectionsCopy>, D::Error> {
    Ok(Option::deserialize(deserializer).unwrap_or(None))
}

fn entry_name(entry: EntryId) -> String {
    format!("{}.{}", entry.term, entry.index)
}

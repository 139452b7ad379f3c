//! The collections in a backup: a chain of parts, whose content only nodes understand.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use stead_model::TimestampMs;

use crate::{error::BackupError, repository::Repository};

pub(crate) const DIRECTORY: &str = "collections";
/// What the first part names as its predecessor.
const START: &str = "start";

/// A copy of all collections, and their later updates.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CollectionsCopy {
    /// A new copy begins a new generation. The names of later generations sort after this name.
    pub(crate) generation: String,
    /// The name of the last part.
    last: String,
    pub(crate) count: u64,
    /// Where a node continues.
    pub(crate) position: Bytes,
}

impl CollectionsCopy {
    /// Begins a generation for the restore point with this time.
    pub(crate) fn new(time: TimestampMs, attempt: usize) -> Self {
        let generation = format!("{:015}-{attempt}", time.get());
        Self { generation, last: START.into(), count: 0, position: Bytes::new() }
    }

    /// The paths of the parts, in order.
    pub async fn paths(&self, repository: &Repository) -> Result<Vec<String>, BackupError> {
        repository.chain(&self.directory(), START, &self.last).await
    }

    /// Writes the next part for the restore point with this time.
    pub(crate) async fn append(
        &mut self,
        repository: &Repository,
        time: TimestampMs,
        content: &Bytes,
    ) -> Result<(), BackupError> {
        let name = format!("{}.{}", time.get(), self.count);
        repository.put(&format!("{}/{name}-{}", self.directory(), self.last), content).await?;
        (self.last, self.count) = (name, self.count + 1);
        Ok(())
    }

    fn directory(&self) -> String {
        format!("{DIRECTORY}/{}", self.generation)
    }
}

//! The disk of a copy: ordered rows, which are changed atomically.

use std::ops::Range;

use stead_crdt::{State, VersionVector};

/// The key of a row.
pub type Row = (u8, u64, u64);

/// Durable rows. All methods may block.
pub trait Storage: Send + 'static {
    /// Reads a row.
    fn get(&self, row: Row) -> Result<Option<Vec<u8>>, StorageError>;

    /// Makes all changes durable, or none. After an error, it is unknown which.
    fn commit(&mut self, commit: Commit) -> Result<(), StorageError>;

    /// Saves for the operator what is lost when the copy is replaced.
    fn keep_unsent(&mut self, unsent: &UnsentUpdates<'_>) -> Result<(), StorageError>;
}

/// Changes of rows. No row is in both lists.
#[derive(Debug, Default)]
pub struct Commit {
    /// The rows to write.
    pub puts: Vec<(Row, Vec<u8>)>,
    /// The rows to remove.
    pub removals: Vec<Range<Row>>,
}

/// The updates of a copy that was absent for too long, and that the cluster may lack.
pub struct UnsentUpdates<'a> {
    /// The copy.
    pub state: &'a State,
    /// Its updates that a majority had.
    pub confirmed: &'a VersionVector,
    /// The node's time.
    pub now_ms: u64,
}

/// Why a copy can't be read or written. The node serves no collections until it starts again.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StorageError {
    /// The disk or the database has failed.
    #[error(
        "the file of the collections can't be read or written: {0}; correct that, and restart the node"
    )]
    Io(String),
    /// A row is missing or changed.
    #[error(
        "the collections are damaged: {0}; stop the node and move collections.redb out of its data directory, \
         and it loads the copy of another node"
    )]
    Damaged(String),
    /// A part of a backup is missing or changed.
    #[error("the collections in the backup are damaged or incomplete; restore an earlier backup")]
    DamagedBackup,
}

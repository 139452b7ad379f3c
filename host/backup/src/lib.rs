//! Backups of a cluster, in a directory or in S3-compatible object storage.
//!
//! Nodes determine a cut and read their replicas; `stead backup` writes what they return.
//!
//! A partition's backup is a copy of its store, followed by its log entries. A [`RestorePoint`] says where each partition's
//! log ends. It is written last, so an interrupted backup damages nothing.
//!
//! | object | content |
//! |---|---|
//! | `points/TIME` | a restore point |
//! | `components/HASH` | a component |
//! | `partitions/PARTITION/GENERATION/store/NUMBER` | a chunk of the store |
//! | `partitions/PARTITION/GENERATION/log/LAST-PREVIOUS` | the entries after one entry, up to another |
//! | `collections/GENERATION/NAME-PREVIOUS` | a part of the collections, or of their later updates |
#![forbid(unsafe_code)]

mod collections_copy;
mod cut;
mod error;
mod replica_reader;
mod repository;
mod restore_point;
mod retention;
mod writer;

pub use collections_copy::CollectionsCopy;
pub use cut::{CutNodes, determine_cut};
pub use error::BackupError;
pub use replica_reader::{READ_BYTES, ReplicaReader};
pub use repository::Repository;
pub use restore_point::{PartitionCopy, RestorePoint, component_path};
pub use retention::delete_points_before;
pub use writer::{BackupSource, BackupWriter};

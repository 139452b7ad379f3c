//! One node's copy of all collections: its storage, its replication, and its cleanup.
//!
//! The copy is in memory. One task, the committer, changes it: it applies the waiting updates of callers and the deltas of
//! other nodes, writes them to the [`Storage`] with one fsync, and only then publishes the new state. Readers and other
//! nodes see only published states. Raft is needed for nothing but the roster.
//!
//! The crate reaches disk, network and clock through [`Storage`] and [`ClusterAccess`], so the simulation runs all of it.
#![forbid(unsafe_code)]

mod backup;
mod blocking;
mod calls;
mod cluster_access;
mod committer;
mod coordinator;
mod delta_log;
mod follow;
mod messages;
mod options;
mod peers;
mod permissions;
mod redb_storage;
mod replica;
mod replication;
mod role;
mod standby;
mod status;
mod storage;
mod store;
mod sweeper;
mod tasks;
mod transfer;

pub use backup::BackupLoader;
pub use calls::Requirements;
pub use cluster_access::ClusterAccess;
pub use messages::{Message, Reply};
pub use options::{CollectionOptions, PlantedBug};
pub use redb_storage::RedbStorage;
pub use replica::Collections;
pub use role::Role;
pub use stead_crdt::{EffectPosition, Roster, Write, WriteOrigin};
pub use storage::{Commit, Row, Storage, StorageError, UnsentUpdates};

//! The node's journal: one log for all partitions, and one store for each partition.
//!
//! An [`Entry`](stead_model::Entry) is appended to the *log*. All partitions of the node share
//! the log, so that one fsync serves many entries. An entry is durable when its fsync has
//! returned.
//!
//! A committed entry is then applied to its partition's *store*, a redb file. A *checkpoint*
//! makes a store durable, and happens only from time to time: after a crash, entries that a
//! store lacks are replayed from the log. Log segments are deleted once all stores have
//! checkpointed their entries. What a failed store lacks is retained in compacted segments.

#![forbid(unsafe_code)]

pub mod disk;
mod disk_space;
mod entry_codec;
mod error;
mod executor;
mod format;
mod journal;
mod log;
mod options;
mod store;

pub use disk::{Disk, RealDisk};
pub use entry_codec::{EntryDecodeError, decode_entry, encode_entry};
pub use error::JournalError;
#[cfg(feature = "simulation")]
pub use executor::{BackgroundTask, Executor, StepResult};
pub use journal::{Journal, JournalStatus, LogState, PartitionLog, RecoveryReport};
pub use log::WriteCallback;
pub use options::{JournalObserver, JournalOptions, PlantedBug};
pub use store::{
    AppliedMembership, CausingCommand, EntityRecord, FeedEvent, FeedFilter, FeedLimits, FeedPage,
    ImportedStore, RecordedReply, StoreExport, StoreImport, StoreReader, StoreRow,
    StoredDeadLetter, StoredEffect, StoredEvent, StoredProducer, StoredSnapshot, StoredTimer,
    TracedEffect, TracedOutcome,
};
#[cfg(feature = "simulation")]
pub use store::{GENERATED_REPLIES_RETAINED, SKEWED_REPLY_RETENTION_MS};

//! Records of requests, by which a repeated update counts once.
//!
//! An update with an idempotency key, or from an effect, adds a record to a hidden collection. A node that has the record
//! skips the update. Two nodes that can't reach each other may both apply it. Their records then meet under one key, and
//! show that the updates are duplicates.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use stead_model::{EffectId, EntryId, PartitionId};
use xxhash_rust::xxh3::xxh3_128;

/// The hidden collection of the records. No manifest can have such a name.
pub(crate) const REQUESTS: &str = "$requests";
/// The hidden collection that says, for each partition, up to where its effects are completed.
pub(crate) const COMPLETIONS: &str = "$completions";

/// Where an update comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOrigin {
    /// A caller without an idempotency key.
    Anonymous,
    /// A caller with an idempotency key.
    Caller {
        /// The idempotency key.
        key: Box<str>,
        /// How long a repetition is recognized.
        retention_ms: u64,
    },
    /// An entity's effect.
    Effect(EffectPosition),
}

/// The place of an effect in its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EffectPosition {
    /// The partition.
    pub partition: PartitionId,
    /// The effect.
    pub id: EffectId,
    /// No leader will send an effect before this entry again.
    pub completed_before: EntryId,
    /// Whether an earlier leader may have sent the effect.
    pub is_inherited: bool,
}

/// What a request has updated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestRecord {
    /// Reveals another update under the same idempotency key.
    pub digest: u64,
    pub collection: Arc<str>,
    pub key: Arc<str>,
    pub field: Option<Arc<str>>,
    pub increment: Option<i64>,
    /// The latest time among the entries that the update has replaced; 0 if there were none.
    pub replaced_time: u64,
    pub effect: Option<EffectRecord>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EffectRecord {
    pub partition: u16,
    /// The term and index of the effect's log entry.
    pub entry: (u64, u64),
}

/// How far a partition's effects are completed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Completion {
    /// The term and index of the log entry before which all effects are completed.
    pub before: (u64, u64),
    /// Whether the leader of that term says so, and not a later one.
    pub is_from_same_term: bool,
}

impl WriteOrigin {
    /// The key of the request's record.
    pub(crate) fn record_key(&self, collection: &str, key: &str) -> Option<Arc<str>> {
        let text = match self {
            Self::Anonymous => return None,
            // Neither a name nor a key has a control character.
            Self::Caller { key: request, .. } => format!("{collection}\0{key}\0{request}"),
            Self::Effect(EffectPosition { partition, id, .. }) => format!("{partition}-{id}"),
        };
        Some(format!("{:032x}", xxh3_128(text.as_bytes())).into())
    }
}

impl EffectPosition {
    pub(crate) fn record(self) -> EffectRecord {
        let (partition, entry) = (self.partition.get(), entry_numbers(self.id.entry));
        EffectRecord { partition, entry }
    }

    pub(crate) fn completion(self) -> Completion {
        let is_from_same_term =
            !self.is_inherited && self.completed_before.term == self.id.entry.term;
        Completion { before: entry_numbers(self.completed_before), is_from_same_term }
    }
}

impl Completion {
    /// Whether the effect's first leader has completed it. Otherwise an absent node may have a duplicate.
    pub fn excludes_duplicates(self, effect: EffectRecord) -> bool {
        self.is_from_same_term && effect.entry.0 == self.before.0 && effect.entry < self.before
    }
}

impl RequestRecord {
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + 64 + self.key.len() + self.field.as_deref().map_or(0, str::len)
    }
}

fn entry_numbers(entry: EntryId) -> (u64, u64) {
    (entry.term.get(), entry.index.get())
}

//! The encoding of rows in a partition's store.

use serde::{Deserialize, Serialize};
use stead_model::Rejection;

use super::{
    Bytes, Bytes16, Extension,
    cause::{CauseRecord, TraceRecord},
    ids::AddressRecord,
};

/// The row that describes the store as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateRow {
    pub(crate) node: Bytes16,
    pub(crate) partition: u16,
    pub(crate) partitions: u16,
    /// The term and index of the last applied entry.
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) next_ordinal: u64,
    pub(crate) next_purge: u64,
    /// The next log entry whose outcomes are checked for deletion.
    pub(crate) next_check: u64,
    /// How many outcomes can be checked now.
    pub(crate) due_checks: u64,
}

/// The partition's membership, from the last applied entry that changed it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MembershipRow<'a> {
    pub(crate) term: u64,
    pub(crate) index: u64,
    /// As consensus encoded it.
    #[serde(borrow)]
    pub(crate) members: Bytes<'a>,
}

/// An entity. The row isn't rewritten for every outcome: the entity's last sequence number is that
/// of its last stored event, or `last_sequence` if that is higher.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntityRow {
    pub(crate) ordinal: u64,
    pub(crate) last_sequence: u64,
    pub(crate) deleted_through: u64,
    pub(crate) first_stored: u64,
    pub(crate) deletions: Extension<Deletions>,
}

/// The marked deletions of an entity.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Deletions {
    /// The log entry of the last deletion.
    pub(crate) index: u64,
    /// How many effects that entry has up to the deletion, including those of the deleting outcome.
    pub(crate) effects: u32,
    /// How many of the deletions were purges.
    pub(crate) purges: u64,
    /// Listings omit the entity: it has had no event or effect since its deletion, or since a rejection created its row.
    pub(crate) is_absent: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EventRow<'a> {
    /// The index of the log entry.
    pub(crate) entry: u64,
    pub(crate) at: u64,
    pub(crate) version: u32,
    pub(crate) name: &'a str,
    #[serde(borrow)]
    pub(crate) body: Bytes<'a>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotRow<'a> {
    pub(crate) at: u64,
    pub(crate) version: u32,
    #[serde(borrow)]
    pub(crate) state: Bytes<'a>,
}

/// The outcomes of a log entry.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OutcomesRow<'a> {
    pub(crate) term: u64,
    pub(crate) at: u64,
    /// Whether the entry is the first one of its term. Such a row stays, without outcomes.
    pub(crate) begins_term: bool,
    #[serde(borrow)]
    pub(crate) outcomes: Vec<OutcomeRow<'a>>,
    /// Ordered by outcome. A row with marks is never deleted.
    pub(crate) marks: Extension<Vec<DeletionMark>>,
}

/// An outcome whose deletion the feed shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeletionMark {
    /// The position among the entry's outcomes, from 0.
    pub(crate) outcome: u32,
    /// The version of the type that has deleted the entity.
    pub(crate) version: u32,
}

/// An outcome, without the content of its events and effects.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OutcomeRow<'a> {
    /// The entity's ordinal.
    pub(crate) ordinal: u64,
    #[serde(borrow)]
    pub(crate) address: AddressRecord<'a>,
    #[serde(borrow)]
    pub(crate) cause: CauseRecord<'a>,
    pub(crate) first_sequence: u64,
    pub(crate) events: u32,
    /// The number of the first effect within the entry.
    pub(crate) first_effect: u32,
    pub(crate) effects: u32,
    /// The code of the rejection, if the entity rejected a message.
    pub(crate) rejection: Option<Box<str>>,
}

/// A reply that is recorded for retries.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplyRow<'a> {
    /// The entity's ordinal.
    pub(crate) ordinal: u64,
    pub(crate) digest: Bytes16,
    pub(crate) sequence: u64,
    pub(crate) expires: u64,
    #[serde(borrow)]
    pub(crate) reply: Bytes<'a>,
    pub(crate) details: Extension<ReplyDetails>,
}

/// What else is known about the answer to a caller.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplyDetails {
    /// The reply is a sealed [`RejectionRecord`].
    pub(crate) is_rejection: bool,
    /// The entity's purges so far. After a further one, the answer is forgotten.
    pub(crate) purges: u64,
}

/// A rejection, in log entries and stores.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RejectionRecord<'a> {
    status: u16,
    code: &'a str,
    message: &'a str,
    #[serde(borrow)]
    details: Option<Bytes<'a>>,
}

impl<'a> From<&'a Rejection> for RejectionRecord<'a> {
    fn from(Rejection { status, code, message, details }: &'a Rejection) -> Self {
        Self { status: *status, code, message, details: details.as_deref().map(Bytes) }
    }
}

impl From<RejectionRecord<'_>> for Rejection {
    fn from(RejectionRecord { status, code, message, details }: RejectionRecord<'_>) -> Self {
        let details = details.map(|details| details.0.to_vec());
        Self { status, code: code.into(), message: message.into(), details }
    }
}

/// An effect that isn't completed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EffectRow<'a> {
    /// The entity that requested it.
    #[serde(borrow)]
    pub(crate) from: AddressRecord<'a>,
    pub(crate) trace: TraceRecord,
    pub(crate) kind: &'a str,
    #[serde(borrow)]
    pub(crate) body: Bytes<'a>,
    /// Set for a message that an event causes through a subscription.
    pub(crate) subscription: Option<&'a str>,
}

/// A message whose receiver kept failing.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DeadLetterRow<'a> {
    pub(crate) at: u64,
    pub(crate) reason: &'a str,
    /// The sealed row of the effect, under the same key.
    #[serde(borrow)]
    pub(crate) effect: Bytes<'a>,
}

/// An event queue whose events are parked. Their numbers are `first..end`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BlockedQueueRow {
    pub(crate) first: u64,
    pub(crate) end: u64,
    /// The effect whose completion requeues the next events. `None` while the queue has a dead letter.
    pub(crate) last_requeued: Option<(u64, u64, u32)>,
}

/// A timer of an entity.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TimerRow<'a> {
    #[serde(borrow)]
    pub(crate) address: AddressRecord<'a>,
    /// `None` if each command starts a trace.
    pub(crate) trace: Option<TraceRecord>,
    pub(crate) due: u64,
    /// The interval in milliseconds; 0 if the timer doesn't repeat.
    pub(crate) every: u64,
    /// The cron expression; empty if the timer has none.
    pub(crate) cron: &'a str,
    /// The effect that set the timer.
    pub(crate) set_by: (u64, u64, u32),
    pub(crate) command: &'a str,
    #[serde(borrow)]
    pub(crate) body: Bytes<'a>,
}

/// A range of dropped events that aren't deleted yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PurgeRow {
    pub(crate) ordinal: u64,
    pub(crate) from: u64,
    pub(crate) through: u64,
}

/// The checksums of a store's blocks. They are in a file beside the store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BlockChecksumsRow<'a> {
    /// redb's commit slots when the checksums were saved.
    #[serde(borrow)]
    pub(crate) slots: Bytes<'a>,
    /// Four bytes for each block, little-endian; zero if unknown.
    #[serde(borrow)]
    pub(crate) checksums: Bytes<'a>,
}

//! Runs of commands, of which batches consist, and producers.

use std::{collections::VecDeque, time::Instant};

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use stead_model::{
    Address, Command, PartitionId, ProducerName, ProducerSequence, RequestId, SequenceNumber,
    TimestampMs,
};
use utoipa::ToSchema;

use crate::CallError;

/// Handles many commands in order, and manages their producers.
pub trait BatchService {
    /// The partition of an entity.
    fn partition_of(&self, address: &Address) -> PartitionId;

    /// Handles the first commands of a run, at least one, and removes them from it. Returns their results. Only the
    /// last one can be another error than a rejection. Responds within the deadline.
    fn run<'a>(&'a self, run: &'a mut Run, deadline: Instant) -> BoxFuture<'a, Vec<RunResult>>;

    /// Returns the first producers after a name, in the order of their names.
    fn producers(
        &self,
        after: Option<ProducerName>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<ProducerStatus>, CallError>>;

    /// Makes all partitions forget a producer. Returns whether any of them knew it.
    fn delete_producer(&self, name: ProducerName) -> BoxFuture<'_, Result<bool, CallError>>;
}

/// Commands that one partition handles in order. A command isn't handled unless each earlier one has a reply or a
/// rejection, or is a duplicate.
#[derive(Debug, Default)]
pub struct Run {
    /// The commands without a result. Each has the origin `Run` or `Producer`.
    pub commands: VecDeque<Command>,
    /// How many of the first commands an earlier attempt may have executed.
    pub uncertain: usize,
}

impl Run {
    /// Removes the first command without another attempt. Returns its error: the refusal, unless an earlier attempt may
    /// have executed the command.
    pub fn refuse_first(&mut self, refusal: CallError) -> CallError {
        match self.pop_uncertain() {
            Some(request) => CallError::OutcomeUnknown { request, reason: refusal.to_string() },
            None => refusal,
        }
    }

    /// Removes the first command. Returns its request id if an earlier attempt may have executed it.
    pub fn pop_uncertain(&mut self) -> Option<RequestId> {
        let first = self.commands.pop_front()?;
        self.uncertain = self.uncertain.checked_sub(1)?;
        Some(first.request_id)
    }
}

/// The result of a command in a run.
pub type RunResult = Result<RunReply, CallError>;

/// The answer to a command in a run, once it is committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunReply {
    /// The entity has accepted the command.
    Reply {
        /// The reply.
        body: Vec<u8>,
        /// The entity's last sequence number after the command.
        sequence: SequenceNumber,
        /// Whether this is the recorded reply to an earlier call with the same request id.
        replayed: bool,
    },
    /// The partition has handled the producer's number before.
    Duplicate,
}

/// A producer, as some or all partitions know it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct ProducerStatus {
    /// The name. That of an authenticated caller ends with `@` and a hash of the caller's identity.
    #[schema(value_type = String)]
    pub name: ProducerName,
    /// The highest number in any partition: a number, or an array of two.
    #[schema(value_type = Value)]
    pub sequence: ProducerSequence,
    /// How many partitions know the producer.
    pub partitions: u16,
    /// When its first command was handled.
    #[schema(value_type = u64)]
    pub created_at: TimestampMs,
    /// When its number last rose.
    #[schema(value_type = u64)]
    pub updated_at: TimestampMs,
}

impl ProducerStatus {
    /// Joins the statuses of different partitions. Returns the first producers by name.
    #[must_use]
    pub fn merge(mut statuses: Vec<Self>, count_max: usize) -> Vec<Self> {
        statuses.sort_by(|a, b| a.name.cmp(&b.name));
        statuses.dedup_by(|other, kept| {
            let is_same = other.name == kept.name;
            if is_same {
                kept.sequence = kept.sequence.max(other.sequence);
                kept.partitions = kept.partitions.saturating_add(other.partitions);
                kept.created_at = kept.created_at.min(other.created_at);
                kept.updated_at = kept.updated_at.max(other.updated_at);
            }
            is_same
        });
        statuses.truncate(count_max);
        statuses
    }
}

//! Proposals: what a leader appends to a partition's log.

use std::fmt;

use parking_lot::Mutex;
use stead_model::{Item, LogIndex, PartitionId, Term, TimestampMs};

use crate::ProposalError;

/// The items of one log entry.
#[derive(Clone, PartialEq, Eq)]
pub struct Batch {
    /// When the batch was created, by the leader's clock.
    pub appended_at: TimestampMs,
    /// The items, in order.
    pub items: Vec<Item>,
}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} items", self.items.len())
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A request to append a batch to a partition's log.
pub struct Proposal {
    /// The partition.
    pub partition: PartitionId,
    /// The term in which this node must lead the partition.
    pub term: Term,
    /// The batch.
    pub batch: Batch,
    /// Called once, with the index of the committed entry or with an error. Must not block, because
    /// it runs on the consensus thread. Proposals of one partition and term are committed in order,
    /// and their callbacks are called in the same order.
    pub done: Box<dyn FnOnce(Result<LogIndex, ProposalError>) + Send>,
}

/// The proposals that a leader holds back while it transfers its leadership.
#[derive(Default)]
pub(crate) struct HeldProposals(Mutex<Option<Vec<Proposal>>>);

impl HeldProposals {
    /// Begins to hold proposals. Returns false if they are held already.
    pub(crate) fn start(&self) -> bool {
        let mut held = self.0.lock();
        if held.is_some() {
            return false;
        }
        *held = Some(Vec::new());
        true
    }

    /// Holds a proposal during a leadership transfer. Otherwise returns it.
    pub(crate) fn hold(&self, proposal: Proposal) -> Option<Proposal> {
        match &mut *self.0.lock() {
            Some(held) => {
                held.push(proposal);
                None
            }
            None => Some(proposal),
        }
    }

    /// Ends the hold, and returns the held proposals in order.
    pub(crate) fn release(&self) -> Vec<Proposal> {
        self.0.lock().take().unwrap_or_default()
    }
}

//! What the engine and the processor ask their caller to do.

use stead_model::{Item, Term, TimestampMs};

use crate::{BatchNumber, ConfirmationId, Delivery, Response};

/// An action for the caller of the engine or the processor. `C` identifies who sent a
/// request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action<C> {
    /// Send a response.
    Respond {
        /// Who sent the request.
        caller: C,
        /// The response.
        response: Response,
    },
    /// Append a batch to the partition's log, as one entry.
    Append {
        /// The term in which this node must be the leader.
        term: Term,
        /// The batch's number, higher than those of all batches before.
        batch: BatchNumber,
        /// When the batch was closed, by the leader's clock.
        appended_at: TimestampMs,
        /// The contents of the entry.
        items: Vec<Item>,
    },
    /// Apply committed entries to the store soon: requests wait for it.
    ApplyWithoutDelay,
    /// Apply committed entries to the store within some milliseconds: subscriptions wait for their events.
    ApplyForSubscriptions,
    /// Send a request for an effect. The processor gets the result.
    Send(Delivery),
    /// Ask a quorum whether this node still leads the partition. Only the processor asks.
    ConfirmLeadership(ConfirmationId),
}

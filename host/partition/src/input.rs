//! The inputs of an engine.

use std::collections::VecDeque;

use stead_model::{Command, EntityRequest, TimestampMs};

use crate::{AppendError, BatchNumber, ServiceChange};

/// An input of the engine. `C` identifies who sent a request.
#[derive(Debug, Clone)]
pub enum Input<Component, C> {
    /// A request arrived.
    Request(RequestEnvelope<C>),
    /// Commands arrived that are handled in order, each with its caller. The first command that gets neither a reply
    /// nor a rejection ends the run, and the later callers are dropped.
    Run {
        /// The commands.
        commands: VecDeque<(Command, C)>,
        /// The deadline of all commands.
        deadline: TimestampMs,
    },
    /// Batches are committed.
    Committed {
        /// The last committed batch.
        through: BatchNumber,
    },
    /// Batches are applied to the store.
    Applied {
        /// The last applied batch.
        through: BatchNumber,
    },
    /// Batches were not appended.
    AppendFailed {
        /// The first of them. All later batches failed, too.
        from: BatchNumber,
        /// Why.
        error: AppendError,
    },
    /// Types were deployed or undeployed, or the node stops.
    Change(ServiceChange<Component>),
}

/// A request with its deadline and its caller.
#[derive(Debug, Clone)]
pub struct RequestEnvelope<C, R = EntityRequest> {
    /// The request.
    pub request: R,
    /// A request that the entity has not started by then is refused.
    pub deadline: TimestampMs,
    /// Who gets the response.
    pub caller: C,
}

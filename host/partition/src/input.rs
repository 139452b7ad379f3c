//! The inputs of an engine.

use stead_model::{EntityRequest, TimestampMs};

use crate::{AppendError, BatchNumber, ServiceChange};

/// An input of the engine. `C` identifies who sent a request.
#[derive(Debug, Clone)]
pub enum Input<Component, C> {
    /// A request arrived.
    Request(RequestEnvelope<C>),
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

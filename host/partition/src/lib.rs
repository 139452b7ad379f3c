//! The engine of one partition, sans I/O: requests in, log entries and responses out.
//!
//! [`PartitionProcessor`] is what a node runs for each of its partitions. While this node
//! leads the partition, the processor has an [`Engine`], which decides everything about
//! the partition's entities: which are in memory, what each command does, what is appended
//! to the log, and when a response may be sent. Inputs and the time go in, [`Action`]s come
//! out. The engine calls two traits in between: [`Guests`] runs entities, [`StoreReader`]
//! reads the partition's store.
//!
//! A command is handled on the newest state, committed or not (*speculation*), and its
//! outcome joins the open *batch*. At the end of a turn the batch is appended as one log
//! entry. A response waits for the batch whose state it shows, and is sent when that batch
//! is *committed*.
//!
//! An entity in memory is a cache of the journal. The engine can drop it at any moment:
//! after a trap, a failed append or a deployment. It is replayed once the store has
//! *applied* all batches that changed the entity.
//!
//! A [`LocalQuery`] goes to a second engine, on leaders and followers alike. That engine
//! only reads the store.

#![forbid(unsafe_code)]

mod action;
mod batch;
mod config;
mod counters;
mod delivery;
mod deployment;
mod engine;
mod guests;
mod input;
mod local_queries;
mod outbox;
mod pacer;
mod processor;
mod read_index;
mod response;
mod retry_delay;
mod store;
mod subscription_problem;
mod subscriptions;
mod timeout_budget;
mod timer_queue;

pub use action::Action;
pub use batch::{AppendError, BatchNumber};
pub use config::{EngineConfig, PlantedBug};
pub use counters::Counters;
pub use delivery::{Delivery, SendError, SendResult, ServiceDelivery};
pub use deployment::{Deployment, ServiceChange};
pub use engine::{Engine, EngineContext, Leader, Operation, RUN_BYTES_MAX};
pub use guests::{GuestFault, Guests};
pub use input::{Input, RequestEnvelope};
pub use local_queries::LocalQuery;
pub use outbox::OutboxLimits;
pub use processor::{AppendResult, Context, Inputs, PartitionProcessor, Request};
pub use read_index::ConfirmationId;
pub use response::{ActivationStatus, CircuitScope, IncidentNumber, ReplyOrigin, Response};
pub use store::{
    DueTimer, EntityRecord, FeedEvent, FeedPage, PendingEffect, RecordedReply, StoreFault,
    StoreReader, StoredSnapshot,
};
pub use subscription_problem::{ProblemKind, SubscriptionProblem};
pub use subscriptions::SUBSCRIBED_BYTES_MAX;
pub use timeout_budget::TimeoutBudget;

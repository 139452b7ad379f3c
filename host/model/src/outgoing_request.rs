//! What the outbox needs to know about a request, whatever its destination is.

use std::sync::Arc;

use crate::Address;

/// A request to one [destination](crate::destinations). `is_event` says whether a subscription sends it.
pub trait Outgoing {
    /// Who gets the request. The requests of one entity to one receiver are sent in order.
    fn receiver(&self, is_event: bool) -> Receiver;

    /// How the request is sent.
    fn policy(&self, is_event: bool) -> SendPolicy;

    /// The receiver as a text, such as its address or the URL.
    fn receiver_text(&self) -> String;

    /// What the receiver is asked to do, such as the name of the command or the HTTP method.
    fn operation(&self) -> &str;

    /// The approximate memory that the request takes, without its context.
    fn memory_bytes(&self) -> usize;

    /// The sender's command that gets the response, if the sender wants it.
    fn respond_with(&self) -> Option<&Arc<str>> {
        None
    }

    /// A JSON value of the sender that the response repeats.
    fn context(&self) -> Option<&str> {
        None
    }
}

/// Who gets an outgoing request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Receiver {
    /// An entity.
    Entity(Address),
    /// A collection, or something outside the cluster.
    Service {
        /// The kind of the effect.
        kind: &'static str,
        /// Tells the receivers of one kind apart. `None` if the subscription has only one.
        name: Option<Arc<str>>,
    },
}

/// How the outbox sends the requests to a receiver.
#[derive(Debug, Clone, Copy)]
pub struct SendPolicy {
    /// The most requests that one partition sends at the same time to a service, or to the entities of a partition.
    pub sending_max: usize,
    /// How long a request is repeated while its receiver fails.
    pub retry: RetryPolicy,
    /// Whether a rejection that no response returns to the sender makes the request a dead letter.
    pub keeps_rejected: bool,
}

/// When the outbox gives up a request whose receiver keeps failing.
#[derive(Debug, Clone, Copy)]
pub enum RetryPolicy {
    /// After so many attempts. The request becomes a dead letter.
    Attempts(u32),
    /// After so many milliseconds. The result is the rejection `request-failed`.
    ForMs(u64),
}

impl SendPolicy {
    /// The policy of messages and responses. The attempts take about 13 seconds.
    pub const COMMAND: Self =
        Self { sending_max: 64, retry: RetryPolicy::Attempts(8), keeps_rejected: false };
}

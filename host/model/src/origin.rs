//! Where a command comes from.

use serde::{Deserialize, Serialize};

use crate::{Address, EntryId, MessageId, ProducerName};

/// Where a command comes from, with what the engine must know of that source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// A client of the HTTP API, which waits for the result.
    Client(Attempt),
    /// A client that doesn't wait: the command is recorded now, and returns as [`Self::Deferred`].
    DeferringClient(Attempt),
    /// A client, in a run: commands that a partition handles in order. Each answer is recorded, so that a retry can't
    /// handle a command after its successors.
    Run(Attempt),
    /// A producer, in a run. The request id has the sequence number.
    Producer(ProducerName),
    /// The receiver itself, by its timer with this name.
    Timer(Box<str>),
    /// An entity, by a message.
    Message(Address, MessageOrder),
    /// A subscription, for an event of this entity. Unlike a message, it is subject to back-pressure.
    Subscription(Address, MessageOrder),
    /// The response to a message or HTTP request of the receiver.
    Response(MessageOrder),
    /// The receiver's outbox, for a client that deferred the command.
    Deferred(MessageOrder),
}

/// Whether a client's request may have been executed before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Attempt {
    /// The request id was generated for this attempt, so no outcome can be recorded under it.
    First,
    /// An outcome may be recorded under the request id.
    MaybeRepeated,
}

/// The place of a command among those that one outbox sends.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MessageOrder {
    /// All effects of its stream in log entries before this one are completed, so their replies aren't needed any more.
    pub completed_before: EntryId,
    /// The predecessor of a pipelined message. The entity refuses the command unless it has accepted the predecessor.
    /// Boxed to keep other commands small.
    pub predecessor: Option<Box<MessageId>>,
}

/// Who sent a command, as guests and the journal know it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sender {
    /// A client of the HTTP API.
    Client,
    /// An entity, by a message.
    Entity(Address),
    /// The receiver itself, by its timer with this name.
    Timer(Box<str>),
    /// The response to a message or HTTP request of this entity.
    Response,
}

impl Origin {
    /// The sender that guests see and the journal records.
    #[must_use]
    pub fn sender(&self) -> Sender {
        match self {
            Self::Client(_)
            | Self::DeferringClient(_)
            | Self::Run(_)
            | Self::Producer(_)
            | Self::Deferred(_) => Sender::Client,
            Self::Timer(name) => Sender::Timer(name.clone()),
            Self::Message(from, _) | Self::Subscription(from, _) => Sender::Entity(from.clone()),
            Self::Response(_) => Sender::Response,
        }
    }

    /// Whether no outcome can be recorded under the command's request id. Timers and outboxes never know that,
    /// because a former leader may have sent the command, too.
    #[must_use]
    pub fn is_first_attempt(&self) -> bool {
        matches!(
            self,
            Self::Client(Attempt::First)
                | Self::DeferringClient(Attempt::First)
                | Self::Run(Attempt::First)
        )
    }

    /// Notes that an earlier attempt may have been executed.
    pub fn mark_repeated(&mut self) {
        if let Self::Client(attempt) | Self::DeferringClient(attempt) | Self::Run(attempt) = self {
            *attempt = Attempt::MaybeRepeated;
        }
    }

    /// The command's place, if an outbox has sent it.
    #[must_use]
    pub fn order(&self) -> Option<&MessageOrder> {
        match self {
            Self::Client(_)
            | Self::DeferringClient(_)
            | Self::Run(_)
            | Self::Producer(_)
            | Self::Timer(_) => None,
            Self::Message(_, order)
            | Self::Subscription(_, order)
            | Self::Response(order)
            | Self::Deferred(order) => Some(order),
        }
    }

    /// The message that the entity must have accepted before this one.
    #[must_use]
    pub fn predecessor(&self) -> Option<&MessageId> {
        self.order()?.predecessor.as_deref()
    }

    /// Sets or clears the predecessor.
    ///
    /// # Panics
    /// If no outbox has sent the command.
    pub fn set_predecessor(&mut self, predecessor: Option<MessageId>) {
        match self {
            Self::Client(_)
            | Self::DeferringClient(_)
            | Self::Run(_)
            | Self::Producer(_)
            | Self::Timer(_) => {
                panic!("only the commands of an outbox are pipelined")
            }
            Self::Message(_, order)
            | Self::Subscription(_, order)
            | Self::Response(order)
            | Self::Deferred(order) => order.predecessor = predecessor.map(Box::new),
        }
    }
}

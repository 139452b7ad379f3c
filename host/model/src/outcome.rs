//! The results of commands: events, replies and rejections.

use serde::{Deserialize, Serialize};

use crate::Effect;

/// A fact recorded by an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The event kind, as the component describes it.
    pub name: String,
    /// The data, in the content type of the event kind.
    pub body: Vec<u8>,
}

impl Event {
    /// The name under which feeds have a deletion. No event of an entity can have it.
    pub const DELETED: &str = "@deleted";

    /// What feeds have for a deletion. It has no sequence number of its own, and repeats the entity's last one.
    #[must_use]
    pub fn deletion() -> Self {
        Self { name: Self::DELETED.into(), body: b"{}".into() }
    }

    /// The event's size for limits and the snapshot policy, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.name.len() + self.body.len()
    }
}

/// Whether an outcome deletes the entity.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lifecycle {
    /// The entity continues.
    #[default]
    Continues,
    /// The entity is deleted. Its events can still be read, but no longer make up its state.
    DeletedKeepingEvents,
    /// The entity is deleted together with its events and snapshots.
    DeletedPurgingEvents,
}

impl Lifecycle {
    /// Whether the entity is deleted.
    #[must_use]
    pub fn is_deleted(self) -> bool {
        match self {
            Self::Continues => false,
            Self::DeletedKeepingEvents | Self::DeletedPurgingEvents => true,
        }
    }
}

/// Everything that a command produced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outcome {
    /// The events, in order.
    pub events: Vec<Event>,
    /// The reply to the caller.
    pub reply: Vec<u8>,
    /// Whether the command deletes the entity.
    pub lifecycle: Lifecycle,
    /// The effects to carry out after the commit.
    pub effects: Vec<Effect>,
}

/// A domain error. A rejected command records no event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    /// The HTTP status, 400 to 499.
    pub status: u16,
    /// A stable name of the error, for programs.
    pub code: String,
    /// A sentence for people.
    pub message: String,
    /// Further details for programs, as JSON.
    pub details: Option<Vec<u8>>,
}

impl Rejection {
    /// What a retry gets if a purge has forgotten the first answer.
    #[must_use]
    pub fn forgotten_answer() -> Self {
        let message =
            "The command was answered before. The answer was forgotten when the entity was purged.";
        Self { status: 410, code: "entity-purged".into(), message: message.into(), details: None }
    }

    /// Whether this stands for a [forgotten answer](Self::forgotten_answer).
    #[must_use]
    pub fn is_forgotten_answer(&self) -> bool {
        self.status == 410 && self.code == "entity-purged"
    }

    /// The size of the texts and details, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.code.len() + self.message.len() + self.details.as_ref().map_or(0, Vec::len)
    }
}

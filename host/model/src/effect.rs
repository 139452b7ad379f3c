//! Effects: what an entity asks the host to do after its outcome is committed.

use std::{fmt, str::FromStr, sync::Arc};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    AddressError, EntryId, PartitionId, address::is_kebab_name, ids::parse_numbered_entry,
};

/// The longest name of a command, in bytes.
const COMMAND_BYTES_MAX: usize = 64;

/// Something that the host does for an entity once the outcome is durable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The kind of effect.
    pub kind: String,
    /// The kind's parameters.
    pub body: Vec<u8>,
}

/// Why the body of an effect is invalid.
#[derive(Debug, thiserror::Error)]
pub enum EffectError {
    /// The body is not the expected JSON.
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    /// `to` is not an address.
    #[error("to: {0}")]
    Address(#[from] AddressError),
    /// The name of a command is invalid.
    #[error(
        "{field}: a command's name has 1 to {COMMAND_BYTES_MAX} lower-case letters, digits and \
         hyphens"
    )]
    Command {
        /// The field.
        field: &'static str,
    },
    /// `body-base64` is invalid.
    #[error("body-base64: {0}")]
    Base64(#[from] base64::DecodeError),
    /// A part of an HTTP request is invalid.
    #[error("{field}: {reason}")]
    Http {
        /// The field.
        field: &'static str,
        /// What is wrong.
        reason: String,
    },
    /// The name of a collection is invalid.
    #[error("collection: a name has 1 to 64 lower-case letters, digits and hyphens")]
    CollectionName,
    /// The name of a timer is invalid.
    #[error("name: a timer's name has 1 to 128 bytes and no control characters")]
    TimerName,
    /// It isn't clear when a timer is due.
    #[error(
        "a timer needs either cron, or at least one of at-ms, after-ms and every-ms; at-ms excludes \
         after-ms"
    )]
    TimerDue,
    /// The interval of a timer is zero.
    #[error("every-ms must not be 0")]
    TimerInterval,
    /// The cron expression of a timer is invalid.
    #[error("cron: {0}")]
    Cron(String),
}

/// Checks the name of a command in a field.
pub(crate) fn command_name(field: &'static str, name: String) -> Result<Arc<str>, EffectError> {
    match is_kebab_name(&name, COMMAND_BYTES_MAX) {
        true => Ok(name.into()),
        false => Err(EffectError::Command { field }),
    }
}

/// The argument of a command: the text of a JSON value, or bytes in base64.
pub(crate) fn argument(
    json: Option<&RawValue>,
    base64: Option<String>,
) -> Result<Bytes, EffectError> {
    Ok(match (base64, json) {
        (Some(text), _) => STANDARD.decode(text)?.into(),
        (None, Some(json)) => Bytes::copy_from_slice(json.get().as_bytes()),
        (None, None) => Bytes::new(),
    })
}

/// Identifies an effect within its partition. Later effects have higher ids.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct EffectId {
    /// The log entry with the outcome. Its term distinguishes it from an entry with the same index that
    /// was lost with a quorum.
    pub entry: EntryId,
    /// The effect's position in the entry, from 0.
    pub number: u32,
}

impl EffectId {
    /// The number of an entry's first requeued effect. It is above the numbers of the entry's other effects.
    pub const FIRST_REQUEUED: u32 = 1 << 31;

    /// Whether the store has created the effect from a dead letter or a parked event.
    #[must_use]
    pub fn is_requeued(self) -> bool {
        self.number >= Self::FIRST_REQUEUED
    }
}

impl fmt::Display for EffectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.entry.term, self.entry.index, self.number)
    }
}

/// The text is not the id of an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the id of a message has the form TERM-INDEX-NUMBER, as in 3-512-0")]
pub struct EffectIdError;

impl FromStr for EffectId {
    type Err = EffectIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (entry, number) = parse_numbered_entry(text).ok_or(EffectIdError)?;
        Ok(Self { entry, number })
    }
}

/// The commands that a partition sends to another one, or to itself, for its effects. They count as
/// two streams: messages, and the responses to them that return to the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageStream {
    /// The partition whose effects cause the commands.
    pub partition: PartitionId,
    /// Whether the commands return the responses to messages.
    pub is_response: bool,
}

/// Identifies a command that was sent for an effect. It is never used for another command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MessageId {
    /// The stream.
    pub stream: MessageStream,
    /// The effect.
    pub effect: EffectId,
}

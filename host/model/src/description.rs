//! A component's description of its commands, queries, events and effects.

use serde::{Deserialize, Serialize};

/// The most commands, queries and event kinds that a component may describe, in total.
pub const DESCRIBED_NAMES_MAX: usize = 1024;
/// The longest name of a command, query or event kind, in bytes.
pub const DESCRIBED_NAME_BYTES_MAX: usize = 64;
/// The longest text in a description, in bytes.
pub const DESCRIBED_TEXT_BYTES_MAX: usize = 256 * 1024;

/// A command or a query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Operation {
    /// The name in requests and URLs.
    pub name: String,
    /// What the operation does, in a sentence.
    pub summary: String,
    /// The content type of the argument; empty if there is none.
    pub request_type: String,
    /// The JSON Schema of the argument.
    #[serde(with = "schema_text")]
    pub request_schema: Option<String>,
    /// The content type of the reply.
    pub reply_type: String,
    /// The JSON Schema of the reply.
    #[serde(with = "schema_text")]
    pub reply_schema: Option<String>,
}

/// A kind of event that an entity may record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct EventKind {
    /// The name in the journal.
    pub name: String,
    /// What happened, in a sentence.
    pub summary: String,
    /// The content type of the event's data.
    pub content_type: String,
    /// The JSON Schema of the event's data.
    #[serde(with = "schema_text")]
    pub schema: Option<String>,
}

/// What a component offers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Description {
    /// The type's purpose, in a sentence.
    pub summary: String,
    /// The language and the SDK of the component.
    pub sdk: String,
    /// The type's commands.
    pub commands: Vec<Operation>,
    /// The type's queries.
    pub queries: Vec<Operation>,
    /// The events that the type's entities record.
    pub events: Vec<EventKind>,
    /// The effects that the type's entities request.
    pub effects: Vec<String>,
    /// The JSON Schema of the snapshots.
    #[serde(with = "schema_text")]
    pub state_schema: Option<String>,
}

impl Description {
    /// Finds a command by name.
    #[must_use]
    pub fn command(&self, name: &str) -> Option<&Operation> {
        self.commands.iter().find(|operation| operation.name == name)
    }

    /// Finds a query by name.
    #[must_use]
    pub fn query(&self, name: &str) -> Option<&Operation> {
        self.queries.iter().find(|operation| operation.name == name)
    }

    /// Whether the description has an event kind of this name.
    #[must_use]
    pub fn has_event(&self, name: &str) -> bool {
        self.events.iter().any(|event| event.name == name)
    }

    /// Whether the type's feed can have an event with this name.
    pub(crate) fn has_feed_event(&self, name: &str) -> bool {
        name == crate::Event::DELETED || self.has_event(name)
    }

    /// Checks names, texts and counts against their limits, and that no name is used twice.
    ///
    /// # Errors
    /// The first violation.
    pub fn check(&self) -> Result<(), DescriptionError> {
        let count = self.commands.len() + self.queries.len() + self.events.len();
        if count > DESCRIBED_NAMES_MAX || self.effects.len() > DESCRIBED_NAMES_MAX {
            return Err(DescriptionError::TooManyNames(count.max(self.effects.len())));
        }
        let operations = self.commands.iter().chain(&self.queries);
        check_names("command or query", operations.map(|operation| operation.name.as_str()))?;
        check_names("event", self.events.iter().map(|event| event.name.as_str()))?;
        check_names("effect", self.effects.iter().map(String::as_str))?;
        match self.texts().map(String::len).find(|&bytes| bytes > DESCRIBED_TEXT_BYTES_MAX) {
            Some(bytes) => Err(DescriptionError::TextTooLong(bytes)),
            None => Ok(()),
        }
    }

    fn texts(&self) -> impl Iterator<Item = &String> {
        let operations = self.commands.iter().chain(&self.queries).flat_map(|operation| {
            let schemas = operation.request_schema.iter().chain(&operation.reply_schema);
            [&operation.summary, &operation.request_type, &operation.reply_type]
                .into_iter()
                .chain(schemas)
        });
        let events = self.events.iter().flat_map(|event| {
            [&event.summary, &event.content_type].into_iter().chain(&event.schema)
        });
        operations.chain(events).chain([&self.summary, &self.sdk]).chain(&self.state_schema)
    }
}

/// Why a description is not accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DescriptionError {
    /// The component describes too many names.
    #[error("it describes {0} names; the limit is {DESCRIBED_NAMES_MAX}")]
    TooManyNames(usize),
    /// A name is empty, too long, or has invalid characters.
    #[error(
        "{name:?} is not a valid name of a {kind}: it must have 1 to {DESCRIBED_NAME_BYTES_MAX} lower-case letters, digits and hyphens, and start with a letter"
    )]
    InvalidName {
        /// What the name is for.
        kind: &'static str,
        /// The name, shortened.
        name: String,
    },
    /// A name is described twice.
    #[error("it describes the {kind} {name:?} twice")]
    DuplicateName {
        /// What the name is for.
        kind: &'static str,
        /// The name.
        name: String,
    },
    /// A text or schema is too long.
    #[error("a text in its description has {0} bytes; the limit is {DESCRIBED_TEXT_BYTES_MAX}")]
    TextTooLong(usize),
}

/// Serializes a schema, which is stored as the text that the component returned. JSON gets the
/// schema itself, so that programs can use it. Text that isn't JSON becomes a string.
mod schema_text {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use serde_json::Value;

    pub(super) fn serialize<S: Serializer>(
        text: &Option<String>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let value = text
            .as_ref()
            .map(|text| serde_json::from_str(text).unwrap_or_else(|_| Value::String(text.clone())));
        value.serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<String>, D::Error> {
        Ok(match Value::deserialize(deserializer)? {
            Value::Null => None,
            Value::String(text) => Some(text),
            value => Some(value.to_string()),
        })
    }
}

fn check_names<'a>(
    kind: &'static str,
    names: impl Iterator<Item = &'a str>,
) -> Result<(), DescriptionError> {
    let mut seen = std::collections::BTreeSet::new();
    for name in names {
        if !crate::address::is_kebab_name(name, DESCRIBED_NAME_BYTES_MAX) {
            let name = name.chars().take(80).collect();
            return Err(DescriptionError::InvalidName { kind, name });
        }
        if !seen.insert(name) {
            return Err(DescriptionError::DuplicateName { kind, name: name.to_owned() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn schema_is_json_in_json_and_parses_back() {
        let event = |schema: Option<&str>| EventKind {
            name: "added".into(),
            summary: "It was added.".into(),
            content_type: "application/json".into(),
            schema: schema.map(Into::into),
        };
        for (text, expected) in [
            (Some(r#"{"type":"object"}"#), json!({"type": "object"})),
            (Some("no { json"), json!("no { json")),
            (None, Value::Null),
        ] {
            let json = serde_json::to_value(event(text)).expect("JSON");
            assert_eq!(json["schema"], expected);
            assert_eq!(json["content-type"], "application/json");
            let parsed: EventKind = serde_json::from_value(json).expect("an event kind");
            assert_eq!(parsed, event(text));
        }
    }
}

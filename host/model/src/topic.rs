//! Topics: entity types whose code is part of the host.
//!
//! A topic has one entity for each key. Such an entity has no state, and records each publication as an event. So
//! everything that reads the events of a type can read a topic.

use serde_json::Value;

use crate::{Description, Event, EventKind, Operation, Outcome, Rejection};

/// What is deployed in place of a WebAssembly component to create a topic.
pub const COMPONENT: &[u8] = b"stead:topic";
/// The only command.
pub const PUBLISH: &str = "publish";
/// The only event.
pub const PUBLISHED: &str = "published";
/// The key of publications that name none.
pub const DEFAULT_KEY: &str = "default";

/// The deepest nesting of a publication. Readers have limits of their own, and get it inside other objects.
const DEPTH_MAX: usize = 64;
const JSON: &str = "application/json";

/// The description of all topics.
#[must_use]
pub fn description() -> Description {
    let publish = Operation {
        name: PUBLISH.into(),
        summary: "Publishes a JSON value.".into(),
        request_type: JSON.into(),
        request_schema: None,
        reply_type: String::new(),
        reply_schema: None,
    };
    let published = EventKind {
        name: PUBLISHED.into(),
        summary: "A JSON value was published.".into(),
        content_type: JSON.into(),
        schema: None,
    };
    Description {
        summary: "A topic.".into(),
        sdk: "built-in".into(),
        commands: vec![publish],
        events: vec![published],
        ..Description::default()
    }
}

/// Handles the command.
///
/// # Errors
/// If the body is not JSON, or has more than `bytes_max` bytes.
pub fn publish(body: &[u8], bytes_max: usize) -> Result<Outcome, Rejection> {
    let rejection = |status, code: &str, message| Rejection {
        status,
        code: code.into(),
        message,
        details: None,
    };
    if body.len() > bytes_max {
        return Err(rejection(
            413,
            "body-too-large",
            format!("A publication may have {bytes_max} bytes."),
        ));
    }
    // Messages don't distinguish `null` from a missing body.
    let body = if body.is_empty() { b"null" } else { body };
    // The whole value is parsed, as views do. That refuses unpaired surrogates and numbers out of range.
    let value: Value = serde_json::from_slice(body).map_err(|error| {
        rejection(400, "malformed-body", format!("A publication must be JSON: {error}."))
    })?;
    if depth(&value) > DEPTH_MAX {
        return Err(rejection(
            400,
            "malformed-body",
            format!("A publication may have {DEPTH_MAX} levels of nesting."),
        ));
    }
    let event = Event { name: PUBLISHED.into(), body: body.to_vec() };
    Ok(Outcome { events: vec![event], ..Outcome::default() })
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Any publisher could stop a view with such values.
    #[test]
    fn json_that_readers_cannot_parse_is_rejected() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        for body in [r#""\ud83d""#, "1e999", &nested(65), &nested(5_000)] {
            assert!(publish(body.as_bytes(), 1 << 20).is_err(), "{body}");
        }
        assert!(publish(nested(64).as_bytes(), 1 << 20).is_ok());
    }

    #[test]
    fn only_json_within_the_limit_is_recorded() {
        let check = |body: &str| {
            publish(body.as_bytes(), 4)
                .map(|outcome| outcome.events[0].body.clone())
                .map_err(|rejection| rejection.status)
        };
        assert_eq!(
            ["[1 ]", "", "{", "12345"].map(check),
            [Ok("[1 ]".into()), Ok("null".into()), Err(400), Err(413)]
        );
    }
}

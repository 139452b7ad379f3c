//! Finds the changes between two versions of a type that break callers or replay.
//!
//! Each comparison has a writer and a reader. A change is compatible if the reader accepts all that the writer can
//! produce. The old version writes arguments and events, and reads replies.

use std::collections::BTreeMap;

use serde_json::Value;
use stead_model::{Description, EventKind, Operation};

use crate::{Bounds, Content, Endpoint, Interface, Object, Shape};

/// The changes that break callers of the old version, a sentence for each.
#[must_use]
pub fn find_caller_conflicts(old: Interface<'_>, new: Interface<'_>) -> Vec<String> {
    let mut changes = Vec::new();
    if old.manifest.authentication.is_some() && new.manifest.authentication.is_none() {
        changes.push("authentication was removed, so anyone could call the type".into());
    }
    for before in old.all_endpoints() {
        let (kind, name) =
            (if before.is_command { "command" } else { "query" }, &before.operation.name);
        let is_same = |after: &Endpoint<'_>| {
            after.operation.name == *name && after.is_command == before.is_command
        };
        let Some(after) = new.all_endpoints().find(is_same) else {
            changes.push(format!("the {kind} {name} was removed"));
            continue;
        };
        if new.is_internal(after) && !old.is_internal(before) {
            changes.push(format!("the {kind} {name} has become internal"));
        }
        let conflicts = [
            BodyRole::Argument.compare_content(&before.argument(), &after.argument(), "argument"),
            BodyRole::Reply.compare_content(&after.reply(), &before.reply(), "reply"),
        ];
        changes.extend(
            conflicts
                .into_iter()
                .flatten()
                .map(|conflict| format!("the {kind} {name}: {conflict}")),
        );
    }
    for route in old.manifest.routes.iter().filter(|route| !new.manifest.routes.contains(route)) {
        let method = format!("{:?}", route.method).to_uppercase();
        changes.push(format!("the route {method} {} was removed or changed", route.path));
    }
    let hidden = old.manifest.public_events.difference(&new.manifest.public_events);
    changes.extend(hidden.map(|name| format!("the event {name} is no longer public")));
    changes
}

/// Why a program that reads the events of one version may fail at those of the next.
#[must_use]
pub fn conflict_with_readers(old: &EventKind, new: &EventKind) -> Option<String> {
    BodyRole::Reply.compare_content(&Content::of_event(new), &Content::of_event(old), "body")
}

/// Why a command may refuse an event that a subscription sends as its argument.
#[must_use]
pub fn conflict_with_command(event: &EventKind, operation: &Operation) -> Option<String> {
    let argument = Endpoint { operation, is_command: true }.argument();
    BodyRole::Subscribed.compare_content(&Content::of_event(event), &argument, "event")
}

/// The events that a version can replay.
pub struct ReadableEvents(BTreeMap<String, Content>);

impl ReadableEvents {
    /// The events of a version.
    #[must_use]
    pub fn new(description: &Description) -> Self {
        Self(
            description
                .events
                .iter()
                .map(|kind| (kind.name.clone(), Content::of_event(kind)))
                .collect(),
        )
    }

    /// Whether a kind of event has the same structure in this version.
    #[must_use]
    pub fn has_unchanged(&self, kind: &EventKind) -> bool {
        self.0.get(&kind.name) == Some(&Content::of_event(kind))
    }

    /// Why events of an older kind may be unreadable. `None` if all are readable.
    #[must_use]
    pub fn conflict_with_kind(&self, kind: &EventKind) -> Option<String> {
        self.conflict(&kind.name, &Content::of_event(kind))
    }

    /// Why a stored event is unreadable. `body` is `None` unless the event has JSON data.
    #[must_use]
    pub fn conflict_with_event(&self, name: &str, body: Option<&Value>) -> Option<String> {
        self.conflict(
            name,
            &body.map_or(Content::Empty, |body| Content::Json(Shape::of_value(body))),
        )
    }

    fn conflict(&self, name: &str, written: &Content) -> Option<String> {
        let Some(read) = self.0.get(name) else {
            return Some(format!("the event {name} was removed"));
        };
        BodyRole::Event
            .compare_content(written, read, "body")
            .map(|conflict| format!("the event {name}: {conflict}"))
    }
}

/// What is compared. Each method returns the first conflict.
#[derive(Clone, Copy, PartialEq)]
enum BodyRole {
    Argument,
    Reply,
    Event,
    /// An event that is the argument of another type's command.
    Subscribed,
}

impl BodyRole {
    fn compare_content(self, written: &Content, read: &Content, path: &str) -> Option<String> {
        let no_fields = Shape::Object(Object { fields: BTreeMap::new(), is_closed: true });
        match (written, read) {
            _ if written == read => None,
            (_, Content::Empty) if matches!(self, Self::Reply | Self::Event) => None,
            (_, Content::Bytes(_)) if self == Self::Subscribed => None,
            (Content::Json(written), Content::Json(read)) => {
                self.compare_shape(written, read, path)
            }
            (Content::Json(written), Content::Empty) => {
                self.compare_shape(written, &no_fields, path)
            }
            (Content::Empty, _) if self == Self::Reply => Some(format!("{path} was removed")),
            (Content::Empty, Content::Json(read)) => self.compare_shape(&no_fields, read, path),
            (Content::Empty, _) => None,
            _ => Some(format!("{path} has another content type")),
        }
    }

    fn compare_shape(self, written: &Shape, read: &Shape, path: &str) -> Option<String> {
        let is_accepted = match (written, read) {
            (_, Shape::Any) => true,
            // Without a schema, as for a topic, nothing is known about the event.
            (Shape::Any | Shape::Map(_), _) if self == Self::Subscribed => true,
            (Shape::Union(all), _) => {
                return all.iter().find_map(|one| self.compare_shape(one, read, path));
            }
            (_, Shape::Union(any)) => {
                let conflicts: Option<Vec<_>> =
                    any.iter().map(|one| self.compare_shape(written, one, path)).collect();
                // The longest conflict is the one that is deepest in the value.
                return conflicts?.into_iter().max_by_key(String::len);
            }
            (Shape::Integer(written), Shape::Integer(read) | Shape::Number(read))
            | (Shape::Number(written), Shape::Number(read))
            | (Shape::String(written), Shape::String(read)) => {
                return self.compare_bounds(*written, *read, path);
            }
            (Shape::Literal(text), Shape::String(read)) => {
                return self.compare_bounds(
                    Bounds::exactly(text.chars().count() as f64),
                    *read,
                    path,
                );
            }
            (Shape::List(written, length), Shape::List(read, limit)) => {
                let items = || {
                    self.compare_shape(written, read, &format!("{path}[]"))
                        .filter(|_| length.max > 0.0)
                };
                return self.compare_bounds(*length, *limit, path).or_else(items);
            }
            (Shape::Map(written), Shape::Map(read)) => {
                return self.compare_shape(written, read, &format!("{path}.*"));
            }
            (Shape::Object(written), Shape::Map(read)) => {
                return written.fields.values().find_map(|field| {
                    self.compare_shape(&field.shape, read, &format!("{path}.*"))
                });
            }
            (Shape::Object(written), Shape::Object(read)) => {
                return self.compare_object(written, read, path);
            }
            _ => written == read,
        };
        let verb = match self {
            Self::Reply => "can now be",
            Self::Argument | Self::Event => "can no longer be",
            Self::Subscribed => "can be",
        };
        (!is_accepted).then(|| format!("{path} {verb} {}", describe(written)))
    }

    /// Callers don't check the bounds of replies. The bounds of a subscriber usually differ only because its language does.
    fn compare_bounds(self, written: Bounds, read: Bounds, path: &str) -> Option<String> {
        (matches!(self, Self::Argument | Self::Event) && !read.contains(written))
            .then(|| format!("{path} has narrower limits: {} to {}", read.min, read.max))
    }

    fn compare_object(self, written: &Object, read: &Object, path: &str) -> Option<String> {
        for (name, wanted) in &read.fields {
            let given = written.fields.get(name);
            // The schema of an event describes what is recorded. A replay also accepts missing fields.
            let has_fallback = matches!(self, Self::Event | Self::Subscribed)
                && (wanted.has_default || wanted.shape.alternatives().contains(&Shape::Null));
            if wanted.is_required && !has_fallback && !given.is_some_and(|given| given.is_required)
            {
                let change = match self {
                    Self::Reply => "can now be missing",
                    Self::Argument | Self::Event => "is now required",
                    Self::Subscribed => "can be missing",
                };
                return Some(format!("{path}.{name} {change}"));
            }
            let conflict = given.and_then(|given| {
                self.compare_shape(&given.shape, &wanted.shape, &format!("{path}.{name}"))
            });
            if conflict.is_some() {
                return conflict;
            }
        }
        let unknown = written.fields.keys().find(|name| !read.fields.contains_key(*name))?;
        let change = match self {
            Self::Argument => "was removed",
            Self::Subscribed => "is unknown to the command",
            Self::Reply | Self::Event => return None,
        };
        read.is_closed.then(|| format!("{path}.{unknown} {change}"))
    }
}

fn describe(shape: &Shape) -> String {
    let text = match shape {
        Shape::Any | Shape::Union(_) => "any value",
        Shape::Null => "null",
        Shape::Boolean => "a boolean",
        Shape::Integer(_) => "an integer",
        Shape::Number(_) => "a fraction",
        Shape::String(_) => "any string",
        Shape::Literal(text) => return format!("{:?}", text.chars().take(40).collect::<String>()),
        Shape::List(..) => "a list",
        Shape::Map(_) | Shape::Object(_) => "an object",
    };
    text.into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An object with these fields. A question mark makes a field optional.
    fn object(fields: &[(&str, Value)]) -> Shape {
        let required: Vec<_> =
            fields.iter().map(|(name, _)| name).filter(|name| !name.ends_with('?')).collect();
        let properties: Value = fields
            .iter()
            .map(|(name, schema)| (name.trim_end_matches('?'), schema.clone()))
            .collect();
        let schema = json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false});
        Shape::parse(Some(&schema.to_string()))
    }

    /// `expected` has the conflicts if the change is in an argument, a reply and an event.
    #[track_caller]
    fn check(old: &[(&str, Value)], new: &[(&str, Value)], expected: [&str; 3]) {
        let (old, new) = (object(old), object(new));
        let found = [
            BodyRole::Argument.compare_shape(&old, &new, ""),
            BodyRole::Reply.compare_shape(&new, &old, ""),
            BodyRole::Event.compare_shape(&old, &new, ""),
        ];
        assert_eq!(found.map(Option::unwrap_or_default), expected);
    }

    #[test]
    fn changes_of_fields_are_judged_by_their_reader() {
        let of = |name: &str| json!({"type": name});
        check(&[], &[("a?", of("string"))], ["", "", ""]);
        check(&[], &[("a", of("string"))], [".a is now required", "", ".a is now required"]);
        check(
            &[],
            &[("a", json!({"type": "integer", "default": 1}))],
            [".a is now required", "", ""],
        );
        check(&[("a", of("string"))], &[], [".a was removed", ".a can now be missing", ""]);
        check(
            &[("a", of("integer"))],
            &[("a", of("number"))],
            ["", ".a can now be a fraction", ""],
        );
        let narrower = ".a has narrower limits: 0 to 4294967295";
        check(
            &[("a", of("integer"))],
            &[("a", json!({"type": "integer", "format": "uint32"}))],
            [narrower, "", narrower],
        );
        let list = |values: Value| json!({"type": "array", "items": {"enum": values}});
        let lost = ".a[] can no longer be \"x\"";
        check(
            &[("a", list(json!(["x", "y"])))],
            &[("a", list(json!(["y", "z"])))],
            [lost, ".a[] can now be \"z\"", lost],
        );
    }

    #[test]
    fn stored_events_are_compared_with_the_new_schema() {
        let shape =
            object(&[("a", json!({"type": "array", "items": {"type": "integer", "maximum": 9}}))]);
        let events = ReadableEvents([("added".to_owned(), Content::Json(shape))].into());
        for (body, is_readable) in [
            (json!({"a": []}), true),
            (json!({"a": [9], "b": 1}), true),
            (json!({"a": [1, 10]}), false),
            (json!({}), false),
        ] {
            assert_eq!(
                events.conflict_with_event("added", Some(&body)).is_none(),
                is_readable,
                "{body}"
            );
        }
        assert!(events.conflict_with_event("other", None).is_some());
    }
}

//! Looks fields up in the schemas of events.

use stead_model::EventKind;

use crate::{Content, Object, Shape};

/// The shapes that a field of an event may have. None if the event lacks the field. Dots in `path` lead into nested objects.
#[must_use]
pub fn find(kind: &EventKind, path: &str) -> Vec<Shape> {
    match Content::of_event(kind) {
        Content::Json(shape) => find_in(&shape, path).into_iter().cloned().collect(),
        Content::Empty | Content::Bytes(_) => Vec::new(),
    }
}

/// The names of an event's outermost fields.
#[must_use]
pub fn names(kind: &EventKind) -> Vec<String> {
    let Content::Json(shape) = Content::of_event(kind) else { return Vec::new() };
    let objects = shape.alternatives().iter().filter_map(|shape| match shape {
        Shape::Object(object) => Some(object),
        _ => None,
    });
    objects.flat_map(|object| object.fields.keys().cloned()).collect()
}

fn find_in<'a>(shape: &'a Shape, path: &str) -> Vec<&'a Shape> {
    let nested = path.split_once('.');
    let found = shape.alternatives().iter().flat_map(|shape| match (shape, nested) {
        (Shape::Any, _) => vec![shape],
        (Shape::Map(value), None) => value.alternatives().iter().collect(),
        (Shape::Map(value), Some((_, rest))) => {
            value.alternatives().iter().chain(find_in(value, rest)).collect()
        }
        (Shape::Object(Object { fields, .. }), _) => match (fields.get(path), nested) {
            (Some(field), _) => field.shape.alternatives().iter().collect(),
            (None, Some((outer, rest))) => {
                fields.get(outer).map(|field| find_in(&field.shape, rest)).unwrap_or_default()
            }
            (None, None) => Vec::new(),
        },
        _ => Vec::new(),
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn field_is_missing_only_if_the_schema_excludes_it() {
        let customer =
            json!({"type": ["object", "null"], "properties": {"id": {"type": "boolean"}}});
        let fields = json!({"customer": customer, "a.b": {"type": "null"}, "extra": {}, "tags": {"type": "object"}});
        let kind = EventKind {
            name: "placed".into(),
            summary: String::new(),
            content_type: "application/json".into(),
            schema: Some(json!({"type": "object", "properties": fields}).to_string()),
        };
        assert_eq!(find(&kind, "customer.id"), [Shape::Boolean]);
        for path in ["a.b", "extra.any.depth", "tags.any"] {
            assert!(!find(&kind, path).is_empty(), "{path}");
        }
        for path in ["Customer", "id", "customer.name", "customer.id.more"] {
            assert_eq!(find(&kind, path), [], "{path}");
        }
        assert_eq!(find(&EventKind { schema: None, ..kind }, "any"), [Shape::Any]);
    }
}

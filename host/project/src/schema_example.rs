//! Example values for JSON Schemas.

use serde_json::{Map, Value, json};

/// Bounds the recursion: schemas can refer to themselves.
const DEPTH_MAX: usize = 8;

/// A value that fits a schema, or `null` if the schema uses unsupported keywords.
pub fn schema_example(schema: &Value) -> Value {
    example(schema, schema, 0)
}

fn example(schema: &Value, root: &Value, depth: usize) -> Value {
    let Some(object) = schema.as_object().filter(|_| depth < DEPTH_MAX) else { return Value::Null };
    if let Some(value) = literal_example(object) {
        return value;
    }
    if let Some(target) = object.get("$ref").and_then(Value::as_str) {
        let target = target.strip_prefix('#').and_then(|pointer| root.pointer(pointer));
        return target.map_or(Value::Null, |target| example(target, root, depth + 1));
    }
    for choice in ["anyOf", "oneOf", "allOf"] {
        if let Some(choices) = object.get(choice).and_then(Value::as_array) {
            let mut examples = choices.iter().map(|choice| example(choice, root, depth + 1));
            return examples.find(|value| !value.is_null()).unwrap_or(Value::Null);
        }
    }
    match kind(object) {
        Some("object") => object_example(object, root, depth),
        Some("array") => match object.get("items").map(|items| example(items, root, depth + 1)) {
            Some(item) if !item.is_null() => json!([item]),
            _ => json!([]),
        },
        Some("integer" | "number") => {
            let minimum =
                object.get("minimum").filter(|minimum| minimum.as_f64().is_some_and(|l| l > 1.0));
            minimum.cloned().unwrap_or_else(|| json!(1))
        }
        Some("boolean") => json!(true),
        Some("string") => json!(string_example(object)),
        _ => Value::Null,
    }
}

/// A value that the schema itself contains.
fn literal_example(schema: &Map<String, Value>) -> Option<Value> {
    let first = |list: &str| schema.get(list).and_then(Value::as_array)?.first().cloned();
    first("examples").or_else(|| schema.get("const").cloned()).or_else(|| first("enum"))
}

/// The schema's type. If there are several, the first that is not `null`.
fn kind(schema: &Map<String, Value>) -> Option<&str> {
    match schema.get("type") {
        Some(Value::String(kind)) => Some(kind),
        Some(Value::Array(kinds)) => {
            kinds.iter().filter_map(Value::as_str).find(|kind| *kind != "null")
        }
        _ if schema.contains_key("properties") => Some("object"),
        _ => None,
    }
}

/// An object with all required properties, or with all properties if none is required.
fn object_example(schema: &Map<String, Value>, root: &Value, depth: usize) -> Value {
    let Some(properties) = schema.get("properties").and_then(Value::as_object) else {
        return json!({});
    };
    let required: Vec<&str> = schema
        .get("required")
        .and_then(Value::as_array)
        .map(|names| names.iter().filter_map(Value::as_str).collect())
        .unwrap_or_default();
    let included = properties
        .iter()
        .filter(|(name, _)| required.is_empty() || required.contains(&name.as_str()));
    included
        .map(|(name, property)| {
            let value = property.get("default").cloned();
            (name.clone(), value.unwrap_or_else(|| example(property, root, depth + 1)))
        })
        .collect::<Map<String, Value>>()
        .into()
}

fn string_example(schema: &Map<String, Value>) -> String {
    match schema.get("format").and_then(Value::as_str) {
        Some("date-time") => "2026-01-31T12:00:00Z".into(),
        Some("date") => "2026-01-31".into(),
        Some("uuid") => "00000000-0000-4000-8000-000000000000".into(),
        _ => {
            let minimum = schema.get("minLength").and_then(Value::as_u64).unwrap_or(0);
            let text = "text";
            text.repeat(usize::try_from(minimum.min(256)).unwrap_or(0).div_ceil(text.len()).max(1))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(schema: Value, expected: Value) {
        assert_eq!(schema_example(&schema), expected, "{schema}");
    }

    #[test]
    fn examples_fit_their_schemas() {
        check(
            json!({"type": "object", "required": ["sku", "n"], "properties": {
                "sku": {"type": "string", "minLength": 5}, "n": {"type": "integer", "minimum": 3},
                "note": {"type": "string"}}}),
            json!({"sku": "texttext", "n": 3}),
        );
        check(
            json!({"type": "object", "properties": {"by": {"type": "integer", "minimum": 0}}}),
            json!({"by": 1}),
        );
        check(
            json!({"type": "object", "properties": {"by": {"type": "integer", "default": 7}}}),
            json!({"by": 7}),
        );
        check(json!({"type": ["integer", "null"]}), json!(1));
        check(json!({"enum": ["red", "green"]}), json!("red"));
        check(json!({"type": "array", "items": {"const": 5}}), json!([5]));
        check(json!({"anyOf": [{"type": "null"}, {"type": "boolean"}]}), json!(true));
        check(json!({"$ref": "#/$defs/A", "$defs": {"A": {"type": "string"}}}), json!("text"));
        check(json!({"$ref": "#/$defs/missing"}), Value::Null);
        check(json!(true), Value::Null);
    }

    #[test]
    fn schema_that_refers_to_itself_gives_null() {
        check(json!({"$ref": "#"}), Value::Null);
    }
}

//! Example values for JSON Schemas.

use serde_json::{Value, json};

use crate::{Schema, schema::COMBINATIONS};

/// Bounds the recursion: schemas can refer to themselves.
const DEPTH_MAX: usize = 8;

/// A value that fits a schema, or `null` if the schema uses unsupported keywords.
#[must_use]
pub fn schema_example(schema: &Value) -> Value {
    example(Schema::new(schema, DEPTH_MAX))
}

fn example(schema: Schema<'_>) -> Value {
    let first = |keyword| schema.list(keyword)?.first();
    if let Some(value) = first("examples").or(schema.get("const")).or(first("enum")) {
        return value.clone();
    }
    if let Some(target) = schema.target() {
        return example(target);
    }
    if let Some(parts) = COMBINATIONS.into_iter().find_map(|keyword| schema.parts(keyword)) {
        return parts.map(example).find(|value| !value.is_null()).unwrap_or_default();
    }
    let is_implied_object = schema.get("type").is_none() && schema.get("properties").is_some();
    match schema.type_names().find(|name| *name != "null").or(is_implied_object.then_some("object"))
    {
        Some("object") => object_example(schema),
        Some("array") => {
            schema.child("items").map(example).into_iter().filter(|item| !item.is_null()).collect()
        }
        Some("integer" | "number") => {
            let minimum =
                schema.get("minimum").filter(|minimum| minimum.as_f64().is_some_and(|l| l > 1.0));
            minimum.cloned().unwrap_or_else(|| json!(1))
        }
        Some("boolean") => json!(true),
        Some("string") => json!(string_example(schema)),
        _ => Value::Null,
    }
}

/// An object with all required properties, or with all properties if none is required.
fn object_example(schema: Schema<'_>) -> Value {
    let required = schema.list("required").unwrap_or_default();
    let properties = schema.properties().into_iter().flatten();
    properties
        .filter(|(name, _)| required.is_empty() || required.iter().any(|listed| listed == *name))
        .map(|(name, property)| {
            (name, property.value.get("default").cloned().unwrap_or_else(|| example(property)))
        })
        .collect()
}

fn string_example(schema: Schema<'_>) -> String {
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

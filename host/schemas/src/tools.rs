//! Describes commands and queries as tools of the Model Context Protocol.

use serde_json::{Map, Value, json};

use crate::{Content, Endpoint, Interface, definitions::Definitions};

/// Separates the type from the operation in a tool's name. Neither name can contain it.
pub const SEPARATOR: char = '_';

/// The tools of a type.
pub fn list(interface: Interface<'_>) -> impl Iterator<Item = Value> {
    interface.endpoints().map(move |endpoint| {
        json!({
            "name": format!("{}{SEPARATOR}{}", interface.name(), endpoint.operation.name),
            "description": format!("{} ({}: {})", endpoint.operation.summary, interface.name(), interface.description.summary),
            "inputSchema": input_schema(interface, endpoint),
            "annotations": {"readOnlyHint": !endpoint.is_command},
        })
    })
}

/// Repeats the target beside a reference. Common clients don't resolve references, and then send an object as a string.
fn with_target(reference: Value, definitions: &Definitions) -> Value {
    let mut schema = reference.clone();
    definitions.inline(&mut schema);
    if let (Value::Object(members), Value::Object(reference)) = (&mut schema, reference) {
        members.extend(reference);
    }
    schema
}

fn input_schema(interface: Interface<'_>, endpoint: Endpoint<'_>) -> Value {
    let text = |description: &str| json!({"type": "string", "description": description});
    let (mut definitions, argument) = (Definitions::new("#/$defs/"), endpoint.argument());
    let mut properties =
        Map::from_iter([("id".into(), text(&format!("The id of the {}.", interface.name())))]);
    let schema = match &argument {
        Content::Empty => None,
        Content::Json(_) => {
            let reference =
                definitions.add("argument", endpoint.operation.request_schema.as_deref());
            Some(with_target(reference, &definitions))
        }
        Content::Bytes(media_type) => {
            Some(text(&format!("The argument ({media_type}), in base64.")))
        }
    };
    properties.extend(schema.map(|schema| ("argument".into(), schema)));
    if endpoint.is_command {
        properties
            .insert("idempotency_key".into(), text("Calls with the same key take effect once."));
    }
    let required = if argument.is_optional() { json!(["id"]) } else { json!(["id", "argument"]) };
    json!({
        "type": "object",
        "properties": properties,
        "required": required,
        "additionalProperties": false,
        "$defs": definitions.schemas,
    })
}

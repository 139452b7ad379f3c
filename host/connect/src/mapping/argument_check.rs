//! Compares the fields that a mapping sends with the schema of a command, for `--check`.

use serde_json::Value;

/// What the file tells about the argument of a command.
pub enum Argument<'a> {
    /// `fields` has these names, and whether each is always a string.
    Mapped(Vec<(&'a str, bool)>),
    /// The record's data is sent whole. It has at least these fields, since templates use them.
    Whole(Vec<&'a str>),
}

impl Argument<'_> {
    /// Why the command can't take the argument, by the type's OpenAPI document. A schema without fields takes any.
    pub fn mismatch(&self, document: &Value, entity_type: &str, command: &str) -> Option<String> {
        let operation =
            document.get("paths")?.get(format!("/entities/{entity_type}/{{id}}/{command}"))?;
        let mut schema = operation.pointer("/post/requestBody/content/application~1json/schema")?;
        if let Some(reference) = schema.get("$ref").and_then(Value::as_str) {
            schema = document.pointer(reference.strip_prefix('#')?)?;
        }
        let properties = schema.get("properties")?.as_object()?;
        let is_closed = schema.get("additionalProperties") == Some(&Value::Bool(false));
        let names = match self {
            Self::Mapped(fields) => fields.iter().map(|(name, _)| *name).collect(),
            Self::Whole(names) => names.clone(),
        };
        let unknown = names.iter().find(|name| is_closed && !properties.contains_key(**name));
        let required = schema.get("required").and_then(Value::as_array).into_iter().flatten();
        let missing = required.filter_map(Value::as_str).find(|name| !names.contains(name));
        let known = properties.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        match (self, unknown, missing) {
            (Self::Mapped(_), Some(name), _) => {
                Some(format!("{command} has no field `{name}`; its fields: {known}"))
            }
            (Self::Mapped(_), None, Some(name)) => {
                Some(format!("{command} needs the field `{name}`, which `fields` lacks"))
            }
            (Self::Whole(_), Some(name), _) => Some(format!(
                "the records have the field `{name}`, which {command} doesn't take; select its fields with `fields`: {known}"
            )),
            (Self::Mapped(fields), None, None) => fields.iter().find_map(|(name, is_text)| {
                let types = properties.get(*name)?.get("type")?.to_string();
                (*is_text && !types.contains("string")).then(|| {
                    format!("`{name}` is a string, and {command} takes {types}; only a lone \"{{field}}\" keeps its type")
                })
            }),
            (Self::Whole(_), None, _) => None,
        }
    }
}

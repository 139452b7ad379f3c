//! Embeds schemas in a larger document, where their references need other targets.

use serde_json::{Map, Value, json};

/// The named schemas of a document.
pub struct Definitions {
    /// What precedes a name in a reference.
    prefix: &'static str,
    pub schemas: Map<String, Value>,
}

impl Definitions {
    pub fn new(prefix: &'static str) -> Self {
        Self { prefix, schemas: Map::new() }
    }

    /// Adds a schema and its own definitions. Returns a reference to the schema.
    pub fn add(&mut self, name: &str, text: Option<&str>) -> Value {
        let mut schema =
            Value::Object(serde_json::from_str(text.unwrap_or_default()).unwrap_or_default());
        self.redirect(&mut schema, name);
        if let Some(Value::Object(own)) =
            schema.as_object_mut().and_then(|schema| schema.remove("$defs"))
        {
            for (key, definition) in own {
                self.insert(definition_name(name, &key), definition);
            }
        }
        self.insert(name.to_owned(), schema);
        json!({"$ref": format!("{}{name}", self.prefix)})
    }

    fn insert(&mut self, name: String, mut schema: Value) {
        if let Some(schema) = schema.as_object_mut() {
            // Generators name classes by the title, which is not unique.
            schema.retain(|key, _| !matches!(key.as_str(), "title" | "$schema" | "$id"));
        }
        self.schemas.insert(name, schema);
    }

    fn redirect(&self, value: &mut Value, name: &str) {
        if let Some(Value::String(target)) = value.get_mut("$ref")
            && let Some(pointer) = target.strip_prefix('#')
        {
            *target = match pointer.strip_prefix("/$defs/") {
                Some(rest) => {
                    let (key, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                    format!("{}{}{rest}", self.prefix, definition_name(name, key))
                }
                None => format!("{}{name}{pointer}", self.prefix),
            };
        }
        match value {
            Value::Object(members) => {
                members.values_mut().for_each(|member| self.redirect(member, name))
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.redirect(item, name)),
            _ => {}
        }
    }
}

fn definition_name(schema: &str, key: &str) -> String {
    format!("{schema}.{}", key.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

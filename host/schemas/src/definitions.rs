//! Embeds schemas in a larger document, where their references need other targets.

use serde_json::{Map, Value, json};

/// When so many bytes of definitions were inlined, further references stay. Inlining can grow a schema exponentially.
const INLINED_BYTES_MAX: usize = 64 << 10;
/// The most definitions that are inlined within each other.
const INLINED_DEPTH_MAX: usize = 16;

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

    /// Replaces references by their targets. Some references stay, such as those of recursive types.
    pub fn inline(&self, schema: &mut Value) {
        self.inline_within(schema, &mut Vec::new(), &mut 0);
    }

    /// `enclosing` has the definitions that contain `value`, and `bytes` the size of all that were inlined.
    fn inline_within<'a>(
        &'a self,
        value: &mut Value,
        enclosing: &mut Vec<&'a str>,
        bytes: &mut usize,
    ) {
        let children: Vec<_> = match value {
            Value::Object(members) => {
                let target = members
                    .get("$ref")
                    .and_then(Value::as_str)
                    .and_then(|target| target.strip_prefix(self.prefix));
                if let Some((name, Value::Object(definition))) =
                    target.and_then(|name| self.schemas.get_key_value(name))
                    && !enclosing.contains(&name.as_str())
                    && enclosing.len() < INLINED_DEPTH_MAX
                    && *bytes < INLINED_BYTES_MAX
                    && can_merge(members, definition)
                {
                    *bytes += json!(definition).to_string().len();
                    members.remove("$ref");
                    for (key, member) in definition {
                        members.entry(key).or_insert_with(|| member.clone());
                    }
                    enclosing.push(name);
                    self.inline_within(value, enclosing, bytes);
                    enclosing.pop();
                    return;
                }
                members.values_mut().collect()
            }
            Value::Array(items) => items.iter_mut().collect(),
            _ => return,
        };
        for child in children {
            self.inline_within(child, enclosing, bytes);
        }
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

/// Whether the keywords beside a reference can join those of its target without changing what is valid.
fn can_merge(reference: &Map<String, Value>, target: &Map<String, Value>) -> bool {
    reference.keys().all(|key| match key.as_str() {
        "$ref" | "description" | "title" | "default" | "examples" | "deprecated" => true,
        "properties" | "patternProperties" | "additionalProperties" | "items" | "prefixItems" => {
            false
        }
        _ => !target.contains_key(key),
    })
}

fn definition_name(schema: &str, key: &str) -> String {
    format!("{schema}.{}", key.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inlined(schema: &Value) -> Value {
        let mut definitions = Definitions::new("#/$defs/");
        let mut root = definitions.add("argument", Some(&schema.to_string()));
        definitions.inline(&mut root);
        root
    }

    #[test]
    fn nested_references_are_inlined() {
        let schema = json!({"$ref": "#/$defs/Order", "$defs": {
            "Order": {"type": "object", "properties": {"to": {"$ref": "#/$defs/Name", "description": "Who."}}},
            "Name": {"type": "string", "description": "A name."},
        }});
        let expected = json!({"type": "object", "properties": {"to": {"type": "string", "description": "Who."}}});
        assert_eq!(inlined(&schema), expected);
    }

    #[test]
    fn recursive_and_conflicting_references_stay() {
        let list = json!({"type": "array", "items": {"$ref": "#"}});
        assert_eq!(inlined(&list), json!({"type": "array", "items": {"$ref": "#/$defs/argument"}}));
        let narrowed = json!({"$ref": "#/$defs/N", "minimum": 1, "$defs": {"N": {"minimum": 5}}});
        assert_eq!(inlined(&narrowed), json!({"$ref": "#/$defs/argument.N", "minimum": 1}));
    }

    #[test]
    fn inlining_has_a_limit() {
        let level = |nth: usize| {
            let next = json!({"$ref": format!("#/$defs/{}", nth + 1)});
            (nth.to_string(), json!({"prefixItems": vec![next; 9]}))
        };
        let schema =
            json!({"$ref": "#/$defs/0", "$defs": (0..12).map(level).collect::<Map<_, _>>()});
        let text = inlined(&schema).to_string();
        assert!(text.contains("$ref") && text.len() < 2 * INLINED_BYTES_MAX);
    }
}

//! Example calls for a deployed type, as `curl` commands.

use serde_json::Value;
use stead_api::DeployedType;
use stead_config::NodeUrl;
use stead_model::Operation;
use stead_schemas::schema_example;

/// The maximum number of commands, and of queries.
const EXAMPLES_MAX: usize = 3;

/// Example calls of a type's first commands and queries.
pub fn example_calls(deployed: &DeployedType, ingress: &NodeUrl) -> Vec<String> {
    let name = &deployed.manifest.entity_type;
    let url = |operation: &Operation| format!("{ingress}/entities/{name}/1/{}", operation.name);
    let internal = &deployed.manifest.internal_commands;
    let commands = deployed.description.commands.iter();
    let commands = commands.filter(|command| !internal.contains(&command.name));
    let commands = commands.take(EXAMPLES_MAX).map(|command| {
        let url = url(command);
        match argument(command) {
            Some(body) => format!(
                "curl -H 'content-type: {}' -d {} {url}",
                command.request_type,
                quote(&body)
            ),
            None => format!("curl -X POST {url}"),
        }
    });
    let queries = deployed.description.queries.iter().take(EXAMPLES_MAX).map(|query| {
        let url = url(query);
        match argument(query) {
            Some(body) if body != "{}" => format!(
                "curl -X GET -H 'content-type: {}' -d {} {url}",
                query.request_type,
                quote(&body)
            ),
            _ => format!("curl {url}"),
        }
    });
    commands.chain(queries).collect()
}

/// An example argument, if the operation takes one.
fn argument(operation: &Operation) -> Option<String> {
    if operation.request_type.is_empty() {
        return None;
    }
    if !operation.request_type.starts_with("application/json") {
        return Some("…".into());
    }
    let schema = operation.request_schema.as_deref()?;
    let schema: Value = serde_json::from_str(schema).ok()?;
    match schema_example(&schema) {
        Value::Null => None,
        value => Some(value.to_string()),
    }
}

/// Quotes text for a shell.
fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn single_quotes_are_escaped_for_the_shell() {
        assert_eq!(quote("{\"a\": \"it's\"}"), r#"'{"a": "it'\''s"}'"#);
    }
}

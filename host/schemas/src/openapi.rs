//! Describes the HTTP endpoints of types and collections as an OpenAPI 3.1 document.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{
    Content, Endpoint, Interface, Shape, collection_paths,
    definitions::Definitions,
    problem::{problem, problem_schema},
};

/// The document for some types. `version` identifies their deployed versions.
#[must_use]
pub fn document(title: &str, version: &str, types: &[Interface<'_>]) -> Value {
    let mut definitions = Definitions::new("#/components/schemas/");
    let mut paths = BTreeMap::<String, Map<String, Value>>::new();
    for route in types.iter().copied().flat_map(routes) {
        let operation = route.operation(&mut definitions);
        paths.entry(route.path).or_default().insert(route.method, operation);
    }
    paths.extend(types.iter().copied().flat_map(collection_paths::paths));
    definitions.schemas.insert("Problem".into(), problem_schema());
    let tags =
        types.iter().map(|of| json!({"name": of.name(), "description": of.description.summary}));
    let token = json!({"type": "http", "scheme": "bearer", "bearerFormat": "JWT"});
    json!({
        "openapi": "3.1.0",
        "info": {"title": title, "version": version},
        "tags": tags.collect::<Value>(),
        "paths": paths,
        "components": {"schemas": definitions.schemas, "securitySchemes": {"token": token}},
    })
}

/// A method and path that lead to a command or query.
struct Route<'a> {
    entity_type: &'a str,
    endpoint: Endpoint<'a>,
    needs_token: bool,
    id: String,
    method: String,
    path: String,
}

/// The standard routes and the custom routes of a type.
fn routes(interface: Interface<'_>) -> Vec<Route<'_>> {
    let (entity_type, mut routes) = (interface.name(), Vec::new());
    for endpoint in interface.endpoints() {
        let name = &endpoint.operation.name;
        let mut add = |id, method, path| {
            routes.push(Route {
                entity_type,
                endpoint,
                needs_token: interface.manifest.authentication.is_some(),
                id,
                method,
                path,
            })
        };
        let method = if endpoint.is_command { "post" } else { "get" };
        add(
            format!("{entity_type}.{name}"),
            method.to_owned(),
            format!("/entities/{entity_type}/{{id}}/{name}"),
        );
        let custom = interface.manifest.routes.iter();
        let custom =
            custom.filter(|route| route.command.as_ref().or(route.query.as_ref()) == Some(name));
        for (number, route) in (1..).zip(custom) {
            let method = format!("{:?}", route.method).to_lowercase();
            add(
                format!("{entity_type}.{name}.route-{number}"),
                method,
                route.path.replace("{*", "{"),
            );
        }
    }
    routes
}

impl Route<'_> {
    fn operation(&self, definitions: &mut Definitions) -> Value {
        let Endpoint { operation, is_command } = self.endpoint;
        let (name, mut argument) = (format!("{}.argument", self.id), self.endpoint.argument());
        let reference = match argument {
            Content::Json(_) => definitions.add(&name, operation.request_schema.as_deref()),
            Content::Empty | Content::Bytes(_) => binary_schema(),
        };
        let mut no_schema = Value::Null;
        let schema = definitions.schemas.get_mut(&name).unwrap_or(&mut no_schema);
        let mut parameters = self.path_parameters(schema, &mut argument);
        let mut members = Map::new();
        match &argument {
            Content::Empty => {}
            Content::Json(shape) if !is_command => {
                parameters.extend(query_parameters(shape, schema, &reference))
            }
            _ => {
                let content = json!({&operation.request_type: {"schema": reference}});
                members.insert(
                    "requestBody".into(),
                    json!({"required": !argument.is_optional(), "content": content}),
                );
            }
        }
        parameters.extend(is_command.then(idempotency_key));
        if self.needs_token {
            members.insert("security".into(), json!([{"token": []}]));
        }
        members.insert("operationId".into(), json!(self.id));
        members.insert("summary".into(), json!(operation.summary));
        members.insert("tags".into(), json!([self.entity_type]));
        members.insert("parameters".into(), json!(parameters));
        members.insert("responses".into(), self.responses(definitions));
        members.into()
    }

    /// The parameters in the path. Those that are fields of the argument are removed from the argument.
    fn path_parameters(&self, schema: &mut Value, argument: &mut Content) -> Vec<Value> {
        let names = self.path.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
        let parameter = |name: &str| {
            let field = (name != "id").then(|| remove_field(schema, argument, name)).flatten();
            let schema = field.unwrap_or_else(|| json!({"type": "string", "minLength": 1}));
            json!({"name": name, "in": "path", "required": true, "schema": schema})
        };
        names.map(parameter).collect()
    }

    fn responses(&self, definitions: &mut Definitions) -> Value {
        let operation = self.endpoint.operation;
        let mut responses = BTreeMap::from([
            ("204", json!({"description": "The reply is empty."})),
            (
                "4XX",
                problem(
                    "The request is malformed, or the entity has rejected it. Nothing was recorded.",
                ),
            ),
            (
                "5XX",
                problem(
                    "The request has failed. A command can be repeated with the same idempotency key.",
                ),
            ),
        ]);
        let name = format!("{}.{}.reply", self.entity_type, operation.name);
        let schema = match self.endpoint.reply() {
            Content::Empty => return json!(responses),
            Content::Json(_) => definitions.add(&name, operation.reply_schema.as_deref()),
            Content::Bytes(_) => binary_schema(),
        };
        let content = json!({&operation.reply_type: {"schema": schema}});
        responses.insert("200", json!({"description": "The reply.", "content": content}));
        json!(responses)
    }
}

/// Removes a field from an argument and its schema. Returns the field's schema.
fn remove_field(schema: &mut Value, argument: &mut Content, name: &str) -> Option<Value> {
    if let Content::Json(Shape::Object(object)) = argument {
        object.fields.remove(name);
    }
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        required.retain(|required| required != name);
    }
    schema.get_mut("properties")?.as_object_mut()?.remove(name)
}

/// One parameter for each field, or `args` for an argument without fields.
fn query_parameters(shape: &Shape, schema: &Value, reference: &Value) -> Vec<Value> {
    let as_json = |name: &str, is_required: bool, schema: &Value| json!({"name": name, "in": "query", "required": is_required, "content": {"application/json": {"schema": schema}}});
    let (Shape::Object(object), Some(properties)) = (shape, schema.get("properties")) else {
        return vec![as_json("args", true, reference)];
    };
    let parameters = object.fields.iter().filter_map(|(name, field)| {
        let schema = properties.get(name)?;
        Some(match field.shape.simplified() {
            Shape::List(..) | Shape::Map(_) | Shape::Object(_) => as_json(name, field.is_required, schema),
            _ => json!({
                    "name": name, "in": "query", "required": field.is_required, "schema": schema,
                    // The ingress reads an empty value as an empty string, or else as `null`.
                    "allowEmptyValue": field.shape.is_nullable() || matches!(field.shape, Shape::String(length) if length.min == 0.0),
                }),
        })
    });
    parameters.collect()
}

fn binary_schema() -> Value {
    json!({"type": "string", "format": "binary"})
}

fn idempotency_key() -> Value {
    json!({
        "name": "Idempotency-Key",
        "in": "header",
        "description": "A command with this key is executed once. A repetition gets the first reply.",
        "schema": {"type": "string"},
    })
}

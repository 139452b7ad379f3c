//! Describes the HTTP endpoints of a collection in OpenAPI. Its schemas follow from the kinds in its manifest.

use serde_json::{Map, Value, json};
use stead_model::{CollectionSettings, CrdtKind};

use crate::{Interface, problem::problem};

/// An operation of a path, without what all operations of a collection have.
struct Operation {
    method: &'static str,
    name: &'static str,
    summary: &'static str,
    parameters: Vec<Value>,
    body: Option<Value>,
    responses: Value,
}

/// The paths with their operations. None, unless the interface is that of a collection.
pub(crate) fn paths(interface: Interface<'_>) -> Vec<(String, Map<String, Value>)> {
    let Some(settings) = &interface.manifest.collection else { return Vec::new() };
    let path = format!("/collections/{}", interface.name());
    let of_key = [
        Some(read(settings)),
        Some(update(settings)),
        interface.takes_put().then(|| set(settings)),
        Some(delete(settings)),
    ];
    let key = json!({"name": "key", "in": "path", "required": true, "schema": name_schema()});
    let of_key = of_key.into_iter().flatten().map(|mut operation| {
        operation.parameters.insert(0, key.clone());
        operation.complete(interface)
    });
    vec![
        (format!("{path}/{{key}}"), of_key.collect()),
        (path, Map::from_iter([list(settings).complete(interface)])),
    ]
}

impl Operation {
    fn complete(self, interface: Interface<'_>) -> (String, Value) {
        let Self { method, name, summary, mut parameters, body, mut responses } = self;
        let consistencies = json!({"type": "string", "enum": ["local", "two", "majority"]});
        parameters.push(query("consistency", "How many nodes take part.", consistencies));
        parameters.push(header(
            "Stead-Context",
            "The header of an earlier response. The node first waits for what that response has seen.",
        ));
        if method != "get" {
            parameters.push(header("Idempotency-Key", "An update with this key counts once."));
        }
        if let Value::Object(responses) = &mut responses {
            responses.insert("4XX".into(), problem("The request is refused. Nothing has changed."));
            let failure = "The request has failed. After 504, an update may take effect; repeat it with the same idempotency key.";
            responses.insert("5XX".into(), problem(failure));
        }
        let mut members = Map::from_iter([
            ("operationId".into(), json!(format!("{}.{name}", interface.name()))),
            ("summary".into(), json!(summary)),
            ("tags".into(), json!([interface.name()])),
            ("parameters".into(), json!(parameters)),
            ("responses".into(), responses),
        ]);
        if let Some(schema) = body {
            let content = json!({"application/json": {"schema": schema}});
            members.insert("requestBody".into(), json!({"required": true, "content": content}));
        }
        if interface.manifest.authentication.is_some() {
            members.insert("security".into(), json!([{"token": []}]));
        }
        (method.into(), members.into())
    }
}

fn read(settings: &CollectionSettings) -> Operation {
    let value = value_schema(settings.kind, settings);
    let content = followed_content(value, "the key and its value, now and after changes");
    Operation {
        method: "get",
        name: "get",
        summary: "Reads a key, or follows it.",
        parameters: Vec::new(),
        body: None,
        responses: json!({
            "200": success("The value.", Some(content)),
            "404": problem("The key doesn't exist: the code is no-key."),
        }),
    }
}

fn list(settings: &CollectionSettings) -> Operation {
    let value = value_schema(settings.kind, settings);
    let key = object(json!({"key": name_schema(), "value": value}), &["key", "value"]);
    let next = json!({"type": ["string", "null"], "description": "The `after` of the next page."});
    let page = json!({"keys": {"type": "array", "items": key}, "next": next});
    let events = "`reset`, each key with its value, `complete`, and then the changes";
    let content = followed_content(object(page, &["keys", "next"]), events);
    let limit = json!({"type": "integer", "minimum": 1, "default": 100});
    Operation {
        method: "get",
        name: "list",
        summary: "Lists keys in order, or follows them.",
        parameters: vec![
            query("prefix", "The beginning of each key.", json!({"type": "string"})),
            query("after", "Only later keys are listed.", json!({"type": "string"})),
            query("limit", "The most keys. Values above 1,000 count as 1,000.", limit),
        ],
        body: None,
        responses: json!({"200": success("A page.", Some(content))}),
    }
}

fn update(settings: &CollectionSettings) -> Operation {
    let mut updates = Vec::new();
    let targets = targets(settings);
    for (field, kind) in &targets {
        for (action, value) in actions(*kind) {
            let mut members = Map::from_iter([(action.into(), value)]);
            members.extend(field.clone().map(|field| ("field".into(), field)));
            let required: Vec<String> = members.keys().cloned().collect();
            members.extend((action != "remove").then(|| ("ttl-ms".into(), ttl_schema())));
            updates.push(object(members.into(), &required));
        }
    }
    let mut deletion = Map::from_iter([("delete".into(), json!({"const": true}))]);
    deletion.extend((settings.kind == CrdtKind::Map).then(|| ("field".into(), name_schema())));
    updates.push(object(deletion.into(), &["delete"]));
    let mut responses = Map::from_iter([("204".into(), stored())]);
    if targets.iter().any(|(_, kind)| *kind == CrdtKind::Counter) {
        let content = json!({"application/json": {"schema": counter_schema()}});
        responses.insert("200".into(), success("The counter after an increment.", Some(content)));
    }
    Operation {
        method: "post",
        name: "update",
        summary: "Updates a key.",
        parameters: Vec::new(),
        body: Some(json!({"anyOf": updates})),
        responses: responses.into(),
    }
}

fn set(settings: &CollectionSettings) -> Operation {
    let actions = targets(settings).into_iter().flat_map(|(_, kind)| actions(kind));
    let values: Vec<_> =
        actions.filter(|(name, _)| *name == "set").map(|(_, value)| value).collect();
    let ttl = query("ttl-ms", "How long the value exists.", ttl_schema());
    Operation {
        method: "put",
        name: "set",
        summary: "Sets a value.",
        parameters: field_parameter(settings, true).into_iter().chain([ttl]).collect(),
        body: Some(json!({"anyOf": values})),
        responses: json!({"204": stored()}),
    }
}

fn delete(settings: &CollectionSettings) -> Operation {
    Operation {
        method: "delete",
        name: "delete",
        summary: "Deletes a key.",
        parameters: Vec::from_iter(field_parameter(settings, false)),
        body: None,
        responses: json!({"204": stored()}),
    }
}

/// What updates can change: the schema of the field, if the key is a map, and the kind.
fn targets(settings: &CollectionSettings) -> Vec<(Option<Value>, CrdtKind)> {
    if settings.kind != CrdtKind::Map {
        return vec![(None, settings.kind)];
    }
    let listed = settings.fields.iter().map(|(name, kind)| (Some(json!({"const": name})), *kind));
    listed.chain(settings.values.map(|kind| (Some(name_schema()), kind))).collect()
}

/// The members by which an update changes a kind, with their schemas.
fn actions(kind: CrdtKind) -> Vec<(&'static str, Value)> {
    match kind {
        CrdtKind::Counter => vec![("increment", counter_schema())],
        CrdtKind::Flag => vec![("set", json!({"type": "boolean"}))],
        CrdtKind::Register | CrdtKind::MultiValueRegister => vec![("set", json!({}))],
        CrdtKind::Set => vec![("add", json!({})), ("remove", json!({}))],
        CrdtKind::Map => Vec::new(),
    }
}

fn value_schema(kind: CrdtKind, settings: &CollectionSettings) -> Value {
    match kind {
        CrdtKind::Counter => counter_schema(),
        CrdtKind::Flag => json!({"type": "boolean"}),
        CrdtKind::Register => json!({}),
        CrdtKind::MultiValueRegister | CrdtKind::Set => {
            json!({"type": "array", "items": {}, "minItems": 1, "uniqueItems": true})
        }
        CrdtKind::Map => {
            let of_field = |kind| value_schema(kind, &CollectionSettings::new(kind));
            let fields = settings.fields.iter().map(|(name, kind)| (name.clone(), of_field(*kind)));
            json!({
                "type": "object",
                "properties": Map::from_iter(fields),
                "additionalProperties": settings.values.map_or(json!(false), of_field),
            })
        }
    }
}

fn counter_schema() -> Value {
    json!({"type": "integer", "format": "int64"})
}

fn name_schema() -> Value {
    json!({"type": "string", "minLength": 1})
}

fn ttl_schema() -> Value {
    json!({"type": "integer", "format": "int64", "minimum": 1, "examples": [3_600_000]})
}

fn object(properties: Value, required: &[impl AsRef<str>]) -> Value {
    let required: Vec<&str> = required.iter().map(AsRef::as_ref).collect();
    json!({"type": "object", "properties": properties, "required": required, "additionalProperties": false})
}

fn field_parameter(settings: &CollectionSettings, is_required: bool) -> Option<Value> {
    (settings.kind == CrdtKind::Map).then(|| {
        let description = "Only this field of the map changes.";
        json!({"name": "field", "in": "query", "required": is_required, "description": description, "schema": name_schema()})
    })
}

fn query(name: &str, description: &str, schema: Value) -> Value {
    json!({"name": name, "in": "query", "description": description, "schema": schema})
}

fn header(name: &str, description: &str) -> Value {
    json!({"name": name, "in": "header", "description": description, "schema": {"type": "string"}})
}

fn followed_content(schema: Value, events: &str) -> Value {
    let stream = json!({"type": "string", "description": format!("Server-sent events: {events}.")});
    json!({"application/json": {"schema": schema}, "text/event-stream": {"schema": stream}})
}

fn stored() -> Value {
    success("The update is stored.", None)
}

fn success(description: &str, content: Option<Value>) -> Value {
    let context =
        json!({"description": "The token for later requests.", "schema": {"type": "string"}});
    let headers = json!({"Stead-Context": context});
    let members = [("description", json!(description)), ("headers", headers)];
    members.into_iter().chain(content.map(|content| ("content", content))).collect()
}

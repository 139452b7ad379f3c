//! Tests that the admin API, its OpenAPI description and its reference page agree.

use std::{collections::BTreeSet, time::Duration};

use serde_json::{Value, json};
use stead_auth::{OperatorToken, Role, Secret};
use stead_ingress::AdminOptions;

use crate::support::{FakeService, Server, cart, collection, get, send};

const METHODS: [&str; 4] = ["GET", "PUT", "POST", "DELETE"];

async fn start(options: AdminOptions) -> (Server, Value) {
    let service = FakeService::new();
    service.set_types(vec![cart(), collection("likes", json!({"kind": "counter"}))]);
    service.record("cart/1", "item-added", b"{}");
    service.record("cart/1", "imported", b"a,b");
    service.put_snapshot("cart/1", b"\0");
    let server = Server::admin(&service, options).await;
    let document = get(server.address, "/openapi.json").await.json();
    (server, document)
}

/// Each method for each described path, with its operation or `null`.
fn operations(document: &Value) -> impl Iterator<Item = (&str, &str, &Value)> {
    document["paths"].as_object().unwrap().iter().flat_map(|(path, item)| {
        METHODS.map(|method| (method, path.as_str(), &item[method.to_lowercase()]))
    })
}

/// A path with values that the fake service knows.
fn example(path: &str) -> String {
    let node = "ab".repeat(16);
    let segments = path.split('/').map(|segment| match segment {
        "{type}" if path.starts_with("/collections/") => "likes",
        "{type}" => "cart",
        "{node}" => &node,
        "{view}" => "rows",
        "{name}" => "remind",
        "{change}" => "pause",
        _ if segment.starts_with('{') => "1",
        _ => segment,
    });
    segments.collect::<Vec<_>>().join("/")
}

/// Checks a value against the keywords that the description uses, and refuses members that it doesn't describe.
fn fits(document: &Value, schema: &Value, value: &Value) -> bool {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let resolve = |schema: &Value| match schema["$ref"].as_str() {
        Some(target) => document.pointer(&target[1..]).expect(target).clone(),
        None => schema.clone(),
    };
    if schema["$ref"].is_string() {
        return fits(document, &resolve(schema), value);
    }
    if schema["oneOf"].is_array() {
        return list("oneOf").any(|case| fits(document, case, value));
    }
    if schema["allOf"].is_array() {
        let mut whole = json!({ "type": "object", "properties": {}, "required": [] });
        for part in list("allOf").map(resolve) {
            whole["properties"]
                .as_object_mut()
                .unwrap()
                .extend(part["properties"].as_object().unwrap().clone());
            whole["required"]
                .as_array_mut()
                .unwrap()
                .extend(part["required"].as_array().cloned().unwrap_or_default());
        }
        return fits(document, &whole, value);
    }
    let member_fits = |(name, member): (&String, &Value)| match schema["properties"]
        .get(name)
        .or(schema.get("additionalProperties"))
    {
        Some(described) => fits(document, described, member),
        None => schema["properties"].is_null(),
    };
    let (kind, content_fits) = match value {
        Value::Null => ("null", true),
        Value::Bool(_) => ("boolean", true),
        Value::Number(number) => (if number.is_f64() { "number" } else { "integer" }, true),
        Value::String(_) => {
            ("string", schema["enum"].is_null() || list("enum").any(|one| one == value))
        }
        Value::Array(items) => {
            ("array", items.iter().all(|item| fits(document, &schema["items"], item)))
        }
        Value::Object(members) => {
            let has_required =
                list("required").all(|name| members.contains_key(name.as_str().unwrap()));
            ("object", has_required && members.iter().all(member_fits))
        }
    };
    content_fits
        && (schema["type"].is_null()
            || schema["type"] == kind
            || list("type").any(|one| one == kind))
}

#[tokio::test]
async fn described_routes_respond_as_described() {
    let (server, document) = start(AdminOptions::default()).await;
    let mut failed = Vec::new();
    for (method, path, operation) in operations(&document) {
        let body = match (method, path) {
            ("PUT", "/types/{type}") => json!({ "component": "07".repeat(32), "manifest": {} }),
            (_, "/types/{type}/rollback") => json!({ "version": 1 }),
            (_, "/views/{view}/query") => json!({ "sql": "select :a", "parameters": { "a": 1 } }),
            (_, "/cluster/recover") => json!({ "lost-nodes": ["ab".repeat(16)] }),
            (_, "/chaos/blocked-nodes") => json!({ "nodes": [] }),
            (_, "/cluster/preferred-regions") => json!({ "regions": ["eu"] }),
            _ => json!({}),
        };
        let schema = &operation["requestBody"]["content"]["application/json"]["schema"];
        assert!(fits(&document, schema, &body), "{method} {path}: {body}");
        let body =
            if operation["requestBody"].is_null() { String::new() } else { body.to_string() };
        let response = send(server.address, method, &example(path), &[], body.as_bytes()).await;
        if operation.is_null() {
            response.problem(405, "method-not-allowed");
            continue;
        }
        let status =
            if response.status < 400 { response.status.to_string() } else { "default".into() };
        let described =
            operation["responses"].get(status).unwrap_or_else(|| panic!("{path}: {response:?}"));
        let Some(media_type) =
            response.header("content-type").and_then(|text| text.split(';').next())
        else {
            assert!(described["content"].is_null(), "{method} {path}");
            continue;
        };
        let schema = &described["content"][media_type]["schema"];
        assert!(schema.is_object(), "{method} {path}: {media_type}");
        if media_type.ends_with("json") {
            assert!(
                fits(&document, schema, &response.json()),
                "{method} {path}: {}",
                response.text()
            );
            assert!(!fits(&document, schema, &json!(7)), "{method} {path} has no type");
        }
        if response.status >= 400 {
            failed.push(response.json()["code"].as_str().unwrap().to_owned());
        }
    }
    // The fake service has no cluster, backups, traces, subscriptions, dead letters or deployed views.
    let codes: BTreeSet<_> = failed.iter().map(String::as_str).collect();
    let expected = [
        "malformed-body",
        "malformed-id",
        "refused",
        "unknown-producer",
        "unknown-subscription",
        "unknown-trace",
        "unknown-view",
    ];
    assert_eq!((failed.len(), codes), (13, expected.into()));
}

#[tokio::test]
async fn reference_page_and_help_list_the_described_routes() {
    let (server, document) = start(AdminOptions::default()).await;
    let described = operations(&document).filter(|(_, _, operation)| !operation.is_null());
    let described: BTreeSet<_> =
        described.map(|(method, path, _)| format!("{method} {path}")).collect();
    let rows = include_str!("../../../../docs/reference/admin-api.md").lines();
    let cells = rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    let documented = cells.filter(|cell| cell.contains(" /")).map(str::to_owned);
    assert_eq!(documented.collect::<BTreeSet<_>>(), described);
    let help = get(server.address, "/").await.problem(404, "unknown-route");
    let known = help["known"].as_array().unwrap().iter().flat_map(|route| {
        let (methods, path) = route.as_str().unwrap().rsplit_once(' ').unwrap();
        methods.split(", ").map(move |method| format!("{method} {path}"))
    });
    assert_eq!(known.collect::<BTreeSet<_>>(), described);
}

#[tokio::test]
async fn routes_need_the_described_roles() {
    let (_, document) = start(AdminOptions::default()).await;
    let secret: Secret = "s".repeat(32).parse().unwrap();
    let token = OperatorToken::new("reader", Role::Read, Duration::from_secs(600)).sign(&secret);
    let options =
        AdminOptions { secret: Some(secret), trusts_loopback: false, ..AdminOptions::default() };
    let server = Server::admin(&FakeService::new(), options).await;
    let authorization = format!("Bearer {token}");
    for (method, path, operation) in operations(&document) {
        let is_read = method == "GET"
            || method == "POST" && matches!(path, "/backup" | "/views/{view}/query");
        let role = match path {
            _ if is_read => "read",
            "/standby/exchange" => "standby",
            _ => "operate",
        };
        assert!(
            operation.is_null() || operation["security"] == json!([{ "token": [role] }]),
            "{method} {path}"
        );
        let path = example(path);
        assert_eq!(
            send(server.address, method, &path, &[], b"").await.status,
            401,
            "{method} {path}"
        );
        let response =
            send(server.address, method, &path, &[("authorization", &authorization)], b"").await;
        assert_eq!(response.status == 403, !is_read, "{method} {path}");
    }
}

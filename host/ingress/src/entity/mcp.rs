//! `POST /mcp`: commands and queries as tools of the Model Context Protocol, over Streamable HTTP without sessions.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};
use stead_schemas::tools;

use super::{
    Ingress,
    headers::IDEMPOTENCY_KEY,
    ingress_body::IngressBody,
    request,
    translation::{self, Call},
    type_entry::{OperationEntry, TypeEntry},
    type_table::TypeTable,
};
use crate::problem::Problem;

/// The path of the endpoint.
pub const PATH: &str = "/mcp";
/// The supported versions of the protocol, newest first.
const VERSIONS: [&str; 2] = ["2025-11-25", "2025-06-18"];

/// The error codes of JSON-RPC.
const METHOD_NOT_FOUND: i32 = -32_601;
const INVALID_PARAMS: i32 = -32_602;

/// A request of JSON-RPC, or a notification if it has no id.
#[derive(Deserialize)]
struct Message {
    id: Option<Value>,
    method: String,
    params: Option<Parameters>,
}

/// The parameters of all supported methods.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Parameters {
    protocol_version: String,
    name: String,
    arguments: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ToolInput {
    id: String,
    argument: Option<Box<RawValue>>,
    idempotency_key: Option<String>,
}

/// Handles one message.
pub async fn handle(
    ingress: &Ingress,
    request: Request<Incoming>,
) -> Result<Response<IngressBody>, Problem> {
    let (head, body) = request.into_parts();

    if head.method != Method::POST {
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", "use POST")
            .allow("POST"));
    }
    let body = ingress
        .body_budget
        .read(&head.headers, body, ingress.options.requests.body_bytes_max)
        .await?;
    let Message { id, method, params } =
        serde_json::from_slice(&body.bytes).map_err(Problem::unparsable_body)?;
    let Some(id) = id else {
        let mut accepted = Response::new(Bytes::new().into());
        *accepted.status_mut() = StatusCode::ACCEPTED;
        return Ok(accepted);
    };
    let table = request::reload_types(ingress, &ingress.type_table.get(ingress.service.types()))?;
    let response =
        match dispatch(ingress, &table, &method, params.unwrap_or_default(), head.headers).await {
            Ok(result) => json!({"jsonrpc": "2.0", "id": id, "result": result}),
            Err((code, message)) => {
                json!({"jsonrpc": "2.0", "id": id, "error": {"code": code, "message": message}})
            }
        };
    Ok(IngressBody::response("application/json", response.to_string()))
}

async fn dispatch(
    ingress: &Ingress,
    table: &TypeTable,
    method: &str,
    parameters: Parameters,
    headers: HeaderMap,
) -> Result<Value, (i32, &'static str)> {
    let mut offered = table.entries().filter(|entry| entry.deployed.manifest.mcp);
    match method {
        "initialize" => Ok(json!({
            "protocolVersion": VERSIONS.into_iter().find(|version| *version == parameters.protocol_version).unwrap_or(VERSIONS[0]),
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "stead", "version": env!("CARGO_PKG_VERSION")},
        })),
        "ping" => Ok(json!({})),
        "tools/list" => Ok(
            json!({"tools": offered.flat_map(|entry| tools::list(entry.interface())).collect::<Value>()}),
        ),
        "tools/call" => {
            let unknown = (INVALID_PARAMS, "there is no such tool");
            let (entity_type, operation) =
                parameters.name.split_once(tools::SEPARATOR).ok_or(unknown)?;
            let entry =
                offered.find(|entry| entry.entity_type.as_str() == entity_type).ok_or(unknown)?;
            let operation = entry.operation(operation).ok_or(unknown)?;
            let input = parameters.arguments.as_deref().map_or("{}", RawValue::get);
            Ok(tool_result(call_tool(ingress, entry, operation, input, headers).await))
        }
        _ => Err((METHOD_NOT_FOUND, "this server has only tools")),
    }
}

async fn call_tool(
    ingress: &Ingress,
    entity_type: &TypeEntry,
    operation: &OperationEntry,
    input: &str,
    mut headers: HeaderMap,
) -> Result<Bytes, Problem> {
    let input: ToolInput = serde_json::from_str(input).map_err(Problem::unparsable_body)?;
    headers.remove(IDEMPOTENCY_KEY);
    if let Some(key) = input.idempotency_key {
        let malformed =
            |_| Problem::bad_request("malformed-idempotency-key", "the key has control characters");
        headers.insert(IDEMPOTENCY_KEY, HeaderValue::try_from(key).map_err(malformed)?);
    }
    let argument = match input.argument.as_deref().map(RawValue::get) {
        None => Vec::new(),
        Some(json) if operation.takes_json || operation.request_type.is_empty() => json.into(),
        Some(json) => {
            let text: String = serde_json::from_str(json).map_err(Problem::unparsable_body)?;
            BASE64.decode(text).map_err(|error| {
                Problem::bad_request("malformed-argument", format!("it is not base64: {error}"))
            })?
        }
    };
    let call = Call { entity_type, id: &input.id, operation: &operation.name, headers, argument };
    Ok(translation::call(ingress, call).await?.into_body())
}

/// A problem is a result, too, so that the model can correct its call.
fn tool_result(reply: Result<Bytes, Problem>) -> Value {
    let is_error = reply.is_err();
    let bytes = reply.unwrap_or_else(|problem| problem.to_json().into());
    let content = match str::from_utf8(&bytes) {
        Ok(text) => json!({"type": "text", "text": if text.is_empty() { "Done." } else { text }}),
        Err(_) => {
            json!({"type": "resource", "resource": {"uri": "urn:stead:reply", "blob": BASE64.encode(&bytes)}})
        }
    };
    json!({"content": [content], "isError": is_error})
}

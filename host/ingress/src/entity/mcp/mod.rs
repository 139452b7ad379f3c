//! `POST /mcp`: commands and queries as tools of the Model Context Protocol, over Streamable HTTP without sessions.

mod authorization;
mod json_rpc;
mod version;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};
use stead_schemas::tools;

pub use self::authorization::resource_metadata;
use self::{
    json_rpc::{ErrorCode, Message, Parameters, RpcError},
    version::Era,
};
use super::{
    Ingress,
    headers::IDEMPOTENCY_KEY,
    ingress_body::IngressBody,
    translation::{self, Call},
    type_entry::{OperationEntry, TypeEntry},
    type_table::{TypeTable, reload_types},
};
use crate::problem::Problem;

/// The path of the endpoint.
pub const PATH: &str = "/mcp";
/// How long clients may cache the list of tools, which a deployment can change at any time.
const CACHE_LIFETIME_MS: u64 = 5_000;

/// Why a request has no result.
enum Failure {
    Rpc(RpcError),
    /// A problem that the client must handle, and not the model.
    Http(Problem),
}

impl From<RpcError> for Failure {
    fn from(error: RpcError) -> Self {
        Self::Rpc(error)
    }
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
    let message = Message::parse(&body.bytes)?;
    let Some(id) = &message.id else {
        let mut accepted = Response::new(Bytes::new().into());
        *accepted.status_mut() = StatusCode::ACCEPTED;
        return Ok(accepted);
    };
    let era = match version::check(&message, &head.headers) {
        Ok(era) => era,
        Err(error) => return Ok(error.response(id, StatusCode::BAD_REQUEST)),
    };
    let table = reload_types(ingress, &ingress.type_table.get(ingress.service.types()))?;
    match dispatch(ingress, &table, era, &message, &head).await {
        Ok(result) => Ok(json_rpc::result_response(id, era.complete(result))),
        Err(Failure::Rpc(error))
            if era == Era::Stateless && error.code == ErrorCode::MethodNotFound =>
        {
            Ok(error.response(id, StatusCode::NOT_FOUND))
        }
        Err(Failure::Rpc(error)) => Ok(error.response(id, StatusCode::OK)),
        Err(Failure::Http(problem)) => Err(problem),
    }
}

fn offered(table: &TypeTable) -> impl Iterator<Item = &TypeEntry> {
    table.entries().filter(|entry| entry.deployed.manifest.mcp)
}

async fn dispatch(
    ingress: &Ingress,
    table: &TypeTable,
    era: Era,
    message: &Message,
    head: &Parts,
) -> Result<Value, Failure> {
    let parameters = &message.parameters;
    match (message.method.as_str(), era) {
        ("initialize", Era::Handshake) => Ok(json!({
            "protocolVersion": version::negotiate(&parameters.protocol_version),
            "capabilities": {"tools": {}},
            "serverInfo": version::server_info(),
        })),
        ("ping", Era::Handshake) => Ok(json!({})),
        ("server/discover", Era::Stateless) => Ok(json!({
            "supportedVersions": version::VERSIONS,
            "capabilities": {"tools": {}},
            "ttlMs": CACHE_LIFETIME_MS,
            "cacheScope": "public",
        })),
        ("tools/list", _) => {
            let tools: Value =
                offered(table).flat_map(|entry| tools::list(entry.interface())).collect();
            Ok(json!({"tools": tools, "ttlMs": CACHE_LIFETIME_MS, "cacheScope": "public"}))
        }
        ("tools/call", _) => {
            let unknown = || RpcError::new(ErrorCode::InvalidParams, "there is no such tool");
            let (entity_type, operation) =
                parameters.name.split_once(tools::SEPARATOR).ok_or_else(unknown)?;
            let entry = offered(table).find(|entry| entry.entity_type.as_str() == entity_type);
            let entry = entry.ok_or_else(unknown)?;
            let operation = entry.operation(operation).ok_or_else(unknown)?;
            authorization::authenticate(ingress, table, entry, head)
                .await
                .map_err(Failure::Http)?;
            let input = parameters.arguments.as_deref().map_or("{}", RawValue::get);
            let headers = with_trace(head.headers.clone(), parameters);
            Ok(tool_result(call_tool(ingress, entry, operation, input, headers).await))
        }
        _ => Err(RpcError::new(ErrorCode::MethodNotFound, "this server has only tools").into()),
    }
}

/// A trace in the message replaces a trace in the headers.
fn with_trace(mut headers: HeaderMap, parameters: &Parameters) -> HeaderMap {
    let value = |name| HeaderValue::from_str(parameters.meta(name)?.as_str()?).ok();
    if let Some(traceparent) = value("traceparent") {
        headers.insert("traceparent", traceparent);
        headers.remove("tracestate");
        if let Some(state) = value("tracestate") {
            headers.insert("tracestate", state);
        }
    }
    headers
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

//! The versions of the protocol, and what each demands of a request.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use http::HeaderMap;
use serde_json::{Value, json};

use super::json_rpc::{ErrorCode, Message, RpcError};

/// The supported versions, newest first.
pub const VERSIONS: [&str; 3] = [STATELESS, HANDSHAKE[0], HANDSHAKE[1]];
const STATELESS: &str = "2026-07-28";
const HANDSHAKE: [&str; 2] = ["2025-11-25", "2025-06-18"];
/// The version of requests that name none. It isn't offered, because it has batches.
const ASSUMED: &str = "2025-03-26";

const VERSION_HEADER: &str = "MCP-Protocol-Version";
const VERSION_KEY: &str = "io.modelcontextprotocol/protocolVersion";
const CAPABILITIES_KEY: &str = "io.modelcontextprotocol/clientCapabilities";

/// How a client names its version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Era {
    /// In the request `initialize`.
    Handshake,
    /// In each request, whose headers also repeat its method and its tool.
    Stateless,
}

impl Era {
    /// Adds what all results of this era have.
    pub fn complete(self, mut result: Value) -> Value {
        if let (Self::Stateless, Some(members)) = (self, result.as_object_mut()) {
            members.insert("resultType".into(), "complete".into());
            members.insert(
                "_meta".into(),
                json!({"io.modelcontextprotocol/serverInfo": server_info()}),
            );
        }
        result
    }
}

/// The name and version of this server.
pub fn server_info() -> Value {
    json!({"name": "stead", "version": env!("CARGO_PKG_VERSION")})
}

/// The version in the result of `initialize`.
pub fn negotiate(requested: &str) -> &'static str {
    HANDSHAKE.into_iter().find(|version| *version == requested).unwrap_or(HANDSHAKE[0])
}

/// Finds the era of a request, and checks that its headers agree with its body.
pub fn check(message: &Message, headers: &HeaderMap) -> Result<Era, RpcError> {
    let parameters = &message.parameters;
    let in_body = parameters.meta(VERSION_KEY).and_then(Value::as_str);
    let in_header = headers.get(VERSION_HEADER).map(|value| value.to_str().unwrap_or_default());
    if let Some(version) = in_body {
        check_header(headers, VERSION_HEADER, version)?;
    } else if message.method == "initialize" {
        return Ok(Era::Handshake);
    }
    match in_header.unwrap_or(ASSUMED) {
        STATELESS => {}
        version if version == ASSUMED || HANDSHAKE.contains(&version) => return Ok(Era::Handshake),
        requested => {
            return Err(RpcError {
                code: ErrorCode::UnsupportedProtocolVersion,
                message: "this version of the protocol is not supported".into(),
                data: Some(json!({"supported": VERSIONS, "requested": requested})),
            });
        }
    }
    if in_body.is_none() || !parameters.meta(CAPABILITIES_KEY).is_some_and(Value::is_object) {
        let message = format!("params._meta needs {VERSION_KEY} and {CAPABILITIES_KEY}");
        return Err(RpcError::new(ErrorCode::InvalidParams, message));
    }
    check_header(headers, "Mcp-Method", &message.method)?;
    if message.method == "tools/call" {
        check_header(headers, "Mcp-Name", &parameters.name)?;
    }
    Ok(Era::Stateless)
}

/// A gateway may have authorized the request by its headers.
fn check_header(headers: &HeaderMap, name: &str, expected: &str) -> Result<(), RpcError> {
    let values = headers.get_all(name).iter().map(|value| {
        let encoded =
            value.as_bytes().strip_prefix(b"=?base64?").and_then(|rest| rest.strip_suffix(b"?="));
        match encoded.filter(|_| name == "Mcp-Name") {
            Some(encoded) => BASE64.decode(encoded).ok(),
            None => Some(value.as_bytes().to_vec()),
        }
    });
    if values.eq([Some(expected.as_bytes().to_vec())]) {
        return Ok(());
    }
    let message =
        format!("the request needs the header {name} once, with the value that its body has");
    Err(RpcError::new(ErrorCode::HeaderMismatch, message))
}

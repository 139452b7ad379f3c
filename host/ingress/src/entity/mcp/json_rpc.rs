//! The messages of JSON-RPC 2.0, as the Model Context Protocol restricts them.

use http::{Response, StatusCode};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json, value::RawValue};
use stead_model::text_encoding::without_byte_order_mark;

use crate::{entity::ingress_body::IngressBody, problem::Problem};

/// A request, or a notification if it has no id.
#[derive(Deserialize)]
pub struct Message {
    #[serde(default, deserialize_with = "present")]
    pub id: Option<Value>,
    pub method: String,
    #[serde(default, rename = "params", deserialize_with = "default_if_null")]
    pub parameters: Parameters,
}

/// The parameters of all supported methods.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Parameters {
    pub protocol_version: String,
    pub name: String,
    pub arguments: Option<Box<RawValue>>,
    #[serde(rename = "_meta")]
    meta: Option<Map<String, Value>>,
}

/// The error codes of JSON-RPC, and those that the protocol adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCode {
    ParseError = -32_700,
    InvalidRequest = -32_600,
    MethodNotFound = -32_601,
    InvalidParams = -32_602,
    HeaderMismatch = -32_020,
    UnsupportedProtocolVersion = -32_022,
}

/// The member `error` of a response.
pub struct RpcError {
    pub code: ErrorCode,
    pub message: String,
    pub data: Option<Value>,
}

impl Message {
    /// Parses the body of a request.
    pub fn parse(body: &[u8]) -> Result<Self, Problem> {
        let message: Self =
            serde_json::from_slice(without_byte_order_mark(body)).map_err(|error| {
                let code =
                    if error.is_data() { ErrorCode::InvalidRequest } else { ErrorCode::ParseError };
                refusal(code, Problem::unparsable_body(error))
            })?;
        let mistake = match &message.id {
            Some(Value::String(_) | Value::Number(_)) => return Ok(message),
            Some(_) => "the id must be a string or a number",
            // The client would take the status 202 for a successful call.
            None if message.method == "tools/call" => "tools/call needs an id",
            None => return Ok(message),
        };
        Err(refusal(ErrorCode::InvalidRequest, Problem::bad_request("malformed-body", mistake)))
    }
}

impl Parameters {
    /// A member of `_meta`.
    pub fn meta(&self, name: &str) -> Option<&Value> {
        self.meta.as_ref()?.get(name)
    }
}

impl RpcError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), data: None }
    }

    /// The response to the request with this id.
    pub fn response(self, id: &Value, status: StatusCode) -> Response<IngressBody> {
        let json = json!({"jsonrpc": "2.0", "id": id, "error": self.into_json()});
        let mut response = IngressBody::response("application/json", json.to_string());
        *response.status_mut() = status;
        response
    }

    fn into_json(self) -> Map<String, Value> {
        let required =
            [("code".into(), json!(self.code as i32)), ("message".into(), json!(self.message))];
        required.into_iter().chain(self.data.map(|data| ("data".into(), data))).collect()
    }
}

/// The response with the result of the request with this id.
pub fn result_response(id: &Value, result: Value) -> Response<IngressBody> {
    let json = json!({"jsonrpc": "2.0", "id": id, "result": result});
    IngressBody::response("application/json", json.to_string())
}

/// A problem that is also an error of JSON-RPC without an id.
fn refusal(code: ErrorCode, problem: Problem) -> Problem {
    let error = RpcError::new(code, problem.to_string()).into_json();
    problem.with("jsonrpc", "2.0").with("error", &error)
}

/// Distinguishes `null` from a missing member.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

fn default_if_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Parameters, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

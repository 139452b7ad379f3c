//! How a process identifies its actions, and reads their results.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

use super::Failure;
use crate::{Argument, MessageRejection, Rejection};

/// The reason why a step without a timely result fails.
pub const TIME_LIMIT: &str = "it has reached its time limit";
/// The reason why such a step fails again.
pub const LATE_RESPONSE: &str = "its response has come after its time limit";
/// What the host reports if a service may have handled a request although there is no usable response.
const UNKNOWN_OUTCOMES: [&str; 2] = ["request-failed", "response-too-large"];

/// Identifies an action: the context of its response, or the argument of its timer.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ActionId {
    pub step: String,
    pub action: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_http: Option<bool>,
    /// True if the step has reached its time limit, false if it has waited as long as it should.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_time_limit: Option<bool>,
    /// Whether `%` is escaped in the idempotency keys of the process.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_escaped: bool,
    /// When an HTTP request reaches its time limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u64>,
}

/// What became of an action.
pub struct ActionResult {
    pub id: ActionId,
    /// The address or URL that has responded. `None` for a timer.
    pub from: Option<String>,
    pub result: Result<Value, Failure>,
}

/// The argument of the command for a response. A result that can't be read must not be lost, so it is parsed later.
#[derive(Deserialize)]
struct StepResponse<'a> {
    #[serde(default)]
    from: String,
    context: ActionId,
    #[serde(borrow)]
    reply: Option<&'a RawValue>,
    rejection: Option<MessageRejection>,
}

#[derive(Deserialize)]
struct HttpHead {
    status: u16,
}

impl ActionId {
    pub fn new(step: &str, action: u64, is_escaped: bool) -> Self {
        Self { step: step.into(), action, is_escaped, ..Self::default() }
    }
}

impl ActionResult {
    /// Reads a response. `None` if it belongs to no action.
    pub fn of_response(body: &[u8]) -> Option<Self> {
        let response: StepResponse<'_> = serde_json::from_slice(body).ok()?;
        Some(Self { result: response.result(), id: response.context, from: Some(response.from) })
    }

    /// Reads the argument of a timer.
    pub fn of_timer(body: &[u8]) -> Result<Self, Rejection> {
        let id = ActionId::decode(body)?;
        let result = match id.is_time_limit {
            Some(true) => Err(Failure::with_effect(id.step.clone(), TIME_LIMIT)),
            _ => Ok(Value::Null),
        };
        Ok(Self { id, from: None, result })
    }

    pub fn may_have_effect(&self) -> bool {
        self.result.as_ref().err().is_none_or(|failure| failure.may_have_effect)
    }
}

impl StepResponse<'_> {
    fn result(&self) -> Result<Value, Failure> {
        let failure = |reason, may_have_effect| Failure {
            step: self.context.step.clone(),
            reason,
            may_have_effect,
        };
        if let Some(MessageRejection { code, message, .. }) = &self.rejection {
            return Err(failure(message.clone(), UNKNOWN_OUTCOMES.contains(&code.as_str())));
        }
        let text = self.reply.map_or("null", RawValue::get);
        // Valid JSON may have numbers and characters that `Value` can't hold. The step was done all the same.
        let result: Value = serde_json::from_str(text).unwrap_or_default();
        match (self.context.is_http, serde_json::from_str(text)) {
            (Some(true), Ok(HttpHead { status })) if !(200..300).contains(&status) => {
                let reason =
                    format!("status {status}: {}", result.get("body").unwrap_or(&Value::Null));
                Err(failure(reason, matches!(status, 302 | 303 | 502..)))
            }
            _ => Ok(result),
        }
    }
}

/// The idempotency key of an action. Bytes that a header can't have are percent-encoded.
pub fn idempotency_key(address: &str, id: &ActionId, what: &str) -> String {
    let encode = |byte: u8| match byte {
        b'!'..=b'~' if !(id.is_escaped && byte == b'%') => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    // Without the suffix, a key could be that of a process whose keys aren't escaped.
    let suffix = if id.is_escaped { "/escaped" } else { "" };
    format!("{address}/{}/{what}{suffix}", id.step).bytes().map(encode).collect()
}

/// The host of a URL, or the address of an entity.
pub fn receiver(target: &str) -> &str {
    match target.split_once("://") {
        Some(("http" | "https", rest)) => rest.split_once('/').map_or(rest, |(host, _)| host),
        _ => target,
    }
}

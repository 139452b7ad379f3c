//! Error responses of a node: `application/problem+json`.

use std::{collections::BTreeMap, time::Duration};

use http::{HeaderMap, StatusCode, header};
use stead_terminal::{CliError, ExactJson, ExitCode, escape_controls};

/// Members that the error message or a hint already shows.
const SHOWN_MEMBERS: [&str; 8] =
    ["type", "title", "status", "detail", "code", "request-id", "incident", "retry-after-ms"];
/// How much of a response is shown that is not JSON.
const TEXT_CHARS_MAX: usize = 500;

/// An error response.
#[derive(Debug, Clone)]
pub struct Problem {
    status: StatusCode,
    /// All members of the JSON object. Empty if the response is not JSON.
    members: BTreeMap<String, ExactJson>,
    /// The start of the response if it is not JSON.
    text: String,
    /// The value of `Retry-After`.
    pub retry_after: Option<Duration>,
}

impl Problem {
    /// Parses an error response.
    pub fn read(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let retry_after = headers
            .get(header::RETRY_AFTER)
            .and_then(|value| value.to_str().ok()?.trim().parse().ok())
            .map(Duration::from_secs);
        match serde_json::from_slice(body) {
            Ok(ExactJson::Object(members)) => {
                Self { status, members, text: String::new(), retry_after }
            }
            _ => {
                let text = String::from_utf8_lossy(body).chars().take(TEXT_CHARS_MAX).collect();
                Self { status, members: BTreeMap::new(), text, retry_after }
            }
        }
    }

    /// Creates a problem that was reported within a response.
    pub fn from_members(members: BTreeMap<String, ExactJson>) -> Self {
        let status = members
            .get("status")
            .and_then(ExactJson::as_u64)
            .and_then(|status| u16::try_from(status).ok())
            .and_then(|status| StatusCode::from_u16(status).ok())
            .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self { status, members, text: String::new(), retry_after: None }
    }

    fn text_member(&self, name: &str) -> Option<&str> {
        self.members.get(name)?.as_str()
    }

    /// The last part of the problem's `type`, or an empty string.
    fn kind(&self) -> &str {
        self.text_member("type")
            .and_then(|kind| kind.strip_prefix("urn:stead:problem:"))
            .unwrap_or_default()
    }

    /// The code that programs match on. A rejection has the entity's own.
    pub fn code(&self) -> &str {
        self.text_member("code").unwrap_or_else(|| self.kind())
    }

    /// The explanation for people. It may have control characters.
    pub fn detail(&self) -> &str {
        self.text_member("detail").unwrap_or(&self.text)
    }

    /// Whether the entity has rejected the request.
    pub fn is_rejection(&self) -> bool {
        self.kind() == "rejected"
    }

    /// Whether a retry with the same idempotency key can succeed.
    pub fn is_retriable(&self) -> bool {
        matches!(self.exit_code(), ExitCode::Unavailable | ExitCode::OutcomeUnknown)
    }

    /// Whether the error is about all attempts under one idempotency key. Any other error only
    /// says that this attempt was refused.
    pub fn is_final(&self) -> bool {
        matches!(
            self.kind(),
            "rejected"
                | "idempotency-key-reused"
                | "entity-failed"
                | "replay-failed"
                | "leaders-crashed"
        )
    }

    /// Converts to the error of a command. `action` describes the request.
    pub fn into_error(self, action: &str) -> CliError {
        let exit_code = self.exit_code();
        let detail = self.detail();
        let message = if exit_code == ExitCode::Rejected {
            format!("rejected ({}): {detail}", self.text_member("code").unwrap_or("rejected"))
        } else if detail.is_empty() {
            let title = self.text_member("title").or_else(|| self.status.canonical_reason());
            title.map_or_else(|| format!("HTTP status {}", self.status), str::to_owned)
        } else {
            detail.to_owned()
        };
        let mut error =
            CliError::new(exit_code, format!("{action}: {}", escape_controls(&message)));
        error.hints = self.hints(exit_code);
        error.problem = Some(self.members);
        error
    }

    /// The exit code for the problem's kind. The status decides if a proxy sent the response.
    fn exit_code(&self) -> ExitCode {
        match self.kind() {
            "rejected" => return ExitCode::Rejected,
            "deadline-passed" | "disk-full" | "collections-full" => return ExitCode::Unavailable,
            "entity-failed" | "replay-failed" => return ExitCode::GuestFailed,
            // A retry must go to the other cluster.
            "not-primary" if self.text_member("primary").is_some() => return ExitCode::Failed,
            _ => {}
        }
        match self.status {
            StatusCode::NOT_FOUND => ExitCode::NotFound,
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ExitCode::Unauthorized,
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
                ExitCode::Unavailable
            }
            _ if self.text_member("code") == Some("query-timeout") => ExitCode::Failed,
            StatusCode::GATEWAY_TIMEOUT | StatusCode::BAD_GATEWAY => ExitCode::OutcomeUnknown,
            _ => ExitCode::Failed,
        }
    }

    /// What the user can do, and the members that the message doesn't show.
    fn hints(&self, exit_code: ExitCode) -> Vec<String> {
        let advice = match exit_code {
            ExitCode::Unauthorized => Some(
                "STEAD_ADMIN_TOKEN and STEAD_INGRESS_TOKEN set the tokens of operator and caller"
                    .into(),
            ),
            ExitCode::Unavailable => Some(match self.retry_after {
                Some(after) => {
                    format!("this request recorded nothing; retry in {} s", after.as_secs())
                }
                None => "this request recorded nothing; retry".into(),
            }),
            ExitCode::OutcomeUnknown => Some(match self.text_member("request-id") {
                Some(id) => format!("to learn the outcome, repeat the call with --key {id}"),
                None => "to learn the outcome, repeat the call with the same key".into(),
            }),
            ExitCode::GuestFailed => Some(match self.text_member("incident") {
                Some(id) => format!("nothing was recorded; see incident {id} in the node's log"),
                None => "nothing was recorded".into(),
            }),
            ExitCode::NotFound
            | ExitCode::Rejected
            | ExitCode::Failed
            | ExitCode::Usage
            | ExitCode::Unreachable
            | ExitCode::BuildFailed
            | ExitCode::Incompatible => None,
        };
        let members = self
            .members
            .iter()
            .filter(|(name, _)| !SHOWN_MEMBERS.contains(&name.as_str()))
            .map(|(name, value)| (name, member_text(value)))
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| escape_controls(&format!("{name}: {value}")));
        advice.into_iter().chain(members).collect()
    }
}

fn member_text(value: &ExactJson) -> String {
    match value {
        ExactJson::String(text) => text.clone(),
        ExactJson::Array(items) if items.iter().all(|item| item.as_str().is_some()) => {
            items.iter().filter_map(ExactJson::as_str).collect::<Vec<_>>().join(", ")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn error(status: u16, body: &Value, retry_after: Option<&'static str>) -> CliError {
        let mut headers = HeaderMap::new();
        if let Some(seconds) = retry_after {
            headers.insert(header::RETRY_AFTER, http::HeaderValue::from_static(seconds));
        }
        let status = StatusCode::from_u16(status).expect("a status");
        Problem::read(status, &headers, body.to_string().as_bytes()).into_error("cart/42 add-item")
    }

    fn problem(kind: &str) -> Value {
        json!({"type": format!("urn:stead:problem:{kind}"), "title": "T", "detail": "D.", "code": kind})
    }

    #[test]
    fn every_problem_has_an_exit_code() {
        for (status, kind, exit_code) in [
            (422, "rejected", ExitCode::Rejected),
            (404, "rejected", ExitCode::Rejected),
            (404, "unknown-type", ExitCode::NotFound),
            (422, "idempotency-key-reused", ExitCode::Failed),
            (429, "mailbox-full", ExitCode::Unavailable),
            (503, "unavailable", ExitCode::Unavailable),
            (507, "disk-full", ExitCode::Unavailable),
            (507, "collections-full", ExitCode::Unavailable),
            (504, "deadline-passed", ExitCode::Unavailable),
            (504, "query-timeout", ExitCode::Failed),
            (504, "outcome-unknown", ExitCode::OutcomeUnknown),
            (500, "entity-failed", ExitCode::GuestFailed),
            (500, "replay-failed", ExitCode::GuestFailed),
            (500, "leaders-crashed", ExitCode::Failed),
            (500, "storage-failed", ExitCode::Failed),
        ] {
            assert_eq!(error(status, &problem(kind), None).exit_code, exit_code, "{status} {kind}");
        }
    }

    #[test]
    fn rejection_shows_code_message_and_details() {
        let mut body = problem("rejected");
        body["code"] = json!("out-of-stock");
        body["detail"] = json!("there are 3 left");
        body["details"] = json!({"left": 3});
        let error = error(422, &body, None);
        assert_eq!(error.message, "cart/42 add-item: rejected (out-of-stock): there are 3 left");
        assert_eq!(error.hints, ["details: {\"left\":3}"]);
        assert_eq!(json!(error.to_json())["error"]["problem"], body);
    }

    #[test]
    fn details_keep_their_digits() {
        let body = br#"{"details":12345678901234567.89}"#;
        let error = Problem::read(StatusCode::CONFLICT, &HeaderMap::new(), body).into_error("a");
        assert_eq!(error.hints, ["details: 12345678901234567.89"]);
        assert!(error.to_json().to_string().contains("12345678901234567.89"));
    }

    #[test]
    fn unknown_outcome_shows_the_key_for_a_retry() {
        let mut body = problem("outcome-unknown");
        body["request-id"] = json!("stead-1");
        let error = error(504, &body, None);
        assert_eq!(error.hints, ["to learn the outcome, repeat the call with --key stead-1"]);
    }

    #[test]
    fn busy_node_shows_when_to_retry() {
        let error = error(429, &problem("mailbox-full"), Some("2"));
        assert_eq!(error.hints, ["this request recorded nothing; retry in 2 s"]);
    }

    #[test]
    fn standby_that_knows_its_primary_is_not_retried() {
        let mut body = problem("not-primary");
        assert_eq!(error(503, &body, None).exit_code, ExitCode::Unavailable);
        body["primary"] = json!("https://eu.example.com");
        let error = error(503, &body, None);
        assert_eq!(error.exit_code, ExitCode::Failed);
        assert_eq!(error.hints, ["primary: https://eu.example.com"]);
    }

    #[test]
    fn lists_of_known_names_are_shown() {
        let mut body = problem("unknown-command");
        body["known"] = json!(["add-item", "check-out"]);
        assert_eq!(error(404, &body, None).hints, ["known: add-item, check-out"]);
    }

    #[test]
    fn response_that_is_not_json_is_shown_escaped() {
        let problem =
            Problem::read(StatusCode::BAD_GATEWAY, &HeaderMap::new(), b"<h1>\x1b[31mproxy</h1>");
        let error = problem.into_error("ls");
        assert_eq!(error.exit_code, ExitCode::OutcomeUnknown);
        assert_eq!(error.message, "ls: <h1>\\u{1b}[31mproxy</h1>");
    }
}

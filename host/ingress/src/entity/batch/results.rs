//! Writes the result of a line.

use std::io::Write as _;

use bytes::Bytes;
use http::StatusCode;
use stead_api::{CallError, RunReply};
use stead_model::RequestId;

use crate::{entity::producer, json, problem::Problem, service_errors};

/// What the result of a command needs from its line.
pub struct LineContext {
    pub number: u64,
    /// The request id that the caller knows. `None` for a producer's command.
    pub caller_id: Option<RequestId>,
    pub replies_json: bool,
}

impl LineContext {
    /// The result of an accepted or duplicate command.
    pub fn reply(&self, reply: &RunReply) -> Vec<u8> {
        let number = self.number;
        let RunReply::Reply { body, sequence, replayed } = reply else {
            return format!("{{\"line\":{number},\"status\":204,\"duplicate\":true}}\n").into();
        };
        let status = if body.is_empty() { 204 } else { 200 };
        let mut line = Vec::with_capacity(80 + body.len());
        // A vector accepts all bytes.
        let _ =
            write!(line, "{{\"line\":{number},\"status\":{status},\"sequence\":{}", sequence.get());
        if *replayed {
            line.extend_from_slice(b",\"replayed\":true");
        }
        let _ = match (!body.is_empty()).then(|| json::json_or_base64(body, self.replies_json)) {
            Some((Some(json), _)) => write!(line, ",\"reply\":{}", json.get()),
            Some((None, Some(base64))) => write!(line, ",\"reply-base64\":\"{base64}\""),
            Some((None, None)) | None => Ok(()),
        };
        line.extend_from_slice(b"}\n");
        line
    }

    /// The problem for a failed command.
    pub fn problem(&self, error: CallError, known_types: &[String]) -> Problem {
        let Some(id) = &self.caller_id else { return producer::problem(error, known_types) };
        let problem = match error {
            CallError::OutcomeUnknown { reason, .. } => {
                let detail = format!(
                    "{reason}; the command may or may not be recorded: send the line again with the \
                     `idempotency-key` {id} to get its outcome"
                );
                Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", detail)
            }
            CallError::KeyReused(_) => {
                return service_errors::call_problem(CallError::KeyReused(id.clone()), known_types);
            }
            error => service_errors::call_problem(error, known_types),
        };
        problem.with_request_id(&id.to_string())
    }
}

/// `424` for a line that must not overtake an earlier one.
pub fn not_attempted(earlier: u64) -> Problem {
    let detail = format!(
        "line {earlier} has failed, and this line must not be handled before it; send both again, or leave that line out"
    );
    Problem::new(StatusCode::FAILED_DEPENDENCY, "not-attempted", detail)
        .with("failed-line", &earlier)
}

/// The result of a failed line.
pub fn failure(number: u64, problem: &Problem) -> Vec<u8> {
    with_problem(&format!("\"line\":{number},\"status\":{},", problem.status().as_u16()), problem)
}

/// The line that ends a response before the end of the request.
pub fn last_line(problem: &Problem) -> Bytes {
    with_problem("", problem).into()
}

fn with_problem(fields: &str, problem: &Problem) -> Vec<u8> {
    // The details of a rejection may have line breaks between their tokens.
    let json = problem.to_json().into_iter().filter(|byte| !matches!(byte, b'\n' | b'\r'));
    format!("{{{fields}\"problem\":").bytes().chain(json).chain(*b"}\n").collect()
}

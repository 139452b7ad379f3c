//! Commands that name a producer and a sequence number.

use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use http_body_util::Full;
use stead_api::{CallError, CommandReply, Run, RunReply};
use stead_auth::VerifiedCaller;
use stead_model::{Command, Origin, ProducerName, ProducerSequence, RequestId};

use super::{Ingress, deferred, headers::IDEMPOTENCY_KEY, reply::reply_response};
use crate::{problem::Problem, service_errors};

const PRODUCER: HeaderName = HeaderName::from_static("stead-producer");
const SEQUENCE: HeaderName = HeaderName::from_static("stead-producer-sequence");
/// `true` if the partition has handled the producer's number before.
const DUPLICATE: HeaderName = HeaderName::from_static("stead-duplicate");

/// The producer and the number that a request names, if any.
pub fn of_request(
    headers: &HeaderMap,
) -> Result<Option<(ProducerName, ProducerSequence)>, Problem> {
    let (name, sequence) = match (single(headers, &PRODUCER)?, single(headers, &SEQUENCE)?) {
        (None, None) => return Ok(None),
        (Some(name), Some(sequence)) => (name, sequence),
        _ => {
            return Err(malformed(
                "send both Stead-Producer and Stead-Producer-Sequence, or neither",
            ));
        }
    };
    if headers.contains_key(IDEMPOTENCY_KEY) || deferred::is_preferred(headers) {
        return Err(malformed(
            "a producer's command can neither have an Idempotency-Key nor be deferred",
        ));
    }
    Ok(Some((name.parse().map_err(malformed)?, sequence.parse().map_err(malformed)?)))
}

fn single<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Problem> {
    let mut values = headers.get_all(name).iter();
    match (values.next().map(HeaderValue::to_str).transpose(), values.next()) {
        (Ok(value), None) => Ok(value),
        _ => Err(malformed(format!(
            "the header {name} must be given once, in visible ASCII characters"
        ))),
    }
}

/// `400` for a producer or a number that can't be used.
pub fn malformed(reason: impl ToString) -> Problem {
    Problem::bad_request("malformed-producer", reason.to_string())
}

/// The name under which a caller's producer is stored. So no caller can raise the number of another's producer.
pub fn stored_name(name: ProducerName, caller: Option<&VerifiedCaller>) -> ProducerName {
    // No idempotency key has a space, so the scope reveals none of the caller's ids.
    let scope = caller.map(|one| one.scoped_request_id(&RequestId::Caller("a producer".into())));
    match scope {
        Some(scope) => name.scoped(scope),
        None => name,
    }
}

/// The request id and the origin of a producer's command.
pub fn identify(stored_name: ProducerName, sequence: ProducerSequence) -> (RequestId, Origin) {
    (RequestId::produced(&stored_name, sequence), Origin::Producer(stored_name))
}

/// Sends a producer's command. `None` if it is a duplicate.
pub async fn call(
    ingress: &Ingress,
    command: Command,
    deadline: Instant,
) -> Result<Option<CommandReply>, CallError> {
    let request = command.request_id.clone();
    let mut run = Run { commands: [command].into(), uncertain: 0 };
    let result = ingress.service.run(&mut run, deadline).await.pop();
    Ok(
        match result.unwrap_or_else(|| Err(CallError::unavailable("the command has no result")))? {
            RunReply::Reply { body, sequence, replayed } => {
                Some(CommandReply { body, sequence, request, replayed })
            }
            RunReply::Duplicate => None,
        },
    )
}

/// The response to a duplicate.
pub fn duplicate_response() -> Response<Full<Bytes>> {
    let mut response = reply_response(Vec::new(), None);
    response.headers_mut().insert(DUPLICATE, HeaderValue::from_static("true"));
    response
}

/// The problem for a failed command of a producer, which is repeated under its number and not under a key.
pub fn problem(error: CallError, known_types: &[String]) -> Problem {
    let CallError::OutcomeUnknown { reason, .. } = error else {
        return service_errors::call_problem(error, known_types);
    };
    let detail = format!(
        "{reason}; the command may or may not be recorded: send it again with the same producer and number"
    );
    Problem::new(http::StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", detail)
}

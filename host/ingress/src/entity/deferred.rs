//! Deferred commands: the client gets `202` as soon as the command is stored, and can ask for the result at
//! `/requests/{type}/{id}/{request}`.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header::LOCATION};
use http_body_util::Full;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use stead_api::{CallError, CommandReply, DeferredCommand};
use stead_model::{Address, EntityId, EntityType, RequestId};

use super::{Ingress, access, headers, reply::reply_response, target};
use crate::{
    bearer_token, json,
    problem::{Problem, REQUEST_ID},
    service_errors,
};

/// How the client wants the request to be handled (RFC 7240).
const PREFER: HeaderName = HeaderName::from_static("prefer");
const PREFERENCE_APPLIED: HeaderName = HeaderName::from_static("preference-applied");
const RESPOND_ASYNC: &str = "respond-async";
/// The prefix of the paths of results.
const PREFIX: &str = "/requests/";
/// The largest body of a deferred command.
const BODY_BYTES_MAX: usize = 2 << 20;
/// How long one call to the service waits.
const WAIT_MS: u64 = 5_000;
/// What is encoded in a segment of a path.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Checks the size of a deferred command. It is stored like a message.
pub fn check_size(body: &[u8]) -> Result<(), Problem> {
    if body.len() <= BODY_BYTES_MAX {
        return Ok(());
    }
    let detail = format!(
        "the body has {} bytes; with `Prefer: {RESPOND_ASYNC}` the maximum is {BODY_BYTES_MAX}",
        body.len()
    );
    Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", detail))
}

/// Whether the client prefers not to wait for the result.
pub fn is_preferred(headers: &HeaderMap) -> bool {
    let values = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
    let mut preferences = values.flat_map(|value| value.split(','));
    preferences.any(|preference| preference.trim().eq_ignore_ascii_case(RESPOND_ASYNC))
}

/// The response to a command that is stored, and will be handled.
pub fn accepted(address: &Address, reply: &CommandReply) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    *response.status_mut() = StatusCode::ACCEPTED;
    let id = reply.request.to_string();
    let path = [address.entity_type.as_str(), address.id.as_str(), &id]
        .map(|segment| utf8_percent_encode(segment, ENCODED).to_string());
    let headers = response.headers_mut();
    headers.insert(PREFERENCE_APPLIED, HeaderValue::from_static(RESPOND_ASYNC));
    if let Ok(location) = HeaderValue::try_from(format!("{PREFIX}{}", path.join("/"))) {
        headers.insert(LOCATION, location);
    }
    if let Ok(id) = HeaderValue::try_from(id) {
        headers.insert(REQUEST_ID, id);
    }
    response
}

/// The entity and the request whose result a path names. `None` if it is another path.
pub fn result_path(path: &str) -> Option<Result<(Address, RequestId), Problem>> {
    Some(parse(path.strip_prefix(PREFIX)?))
}

fn parse(rest: &str) -> Result<(Address, RequestId), Problem> {
    let segments: Vec<&str> = rest.split('/').collect();
    let [entity_type, id, request] = segments.as_slice() else {
        let detail = "the path is /requests/TYPE/ID/REQUEST; a slash in an id is %2F";
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail));
    };
    let malformed = |text: String| Problem::bad_request("malformed-path", text);
    let entity_type = EntityType::new(&target::decode("the type", entity_type)?)
        .map_err(|error| malformed(error.to_string()))?;
    let id = EntityId::new(&target::decode("the id", id)?)
        .map_err(|error| malformed(error.to_string()))?;
    let request = RequestId::parse(&target::decode("the request id", request)?)
        .map_err(|error| malformed(error.to_string()))?;
    Ok((Address::new(entity_type, id), request))
}

/// Responds with the result of a deferred command. Waits for it until the client's deadline.
pub async fn result(
    ingress: &Ingress,
    method: &Method,
    headers: &HeaderMap,
    address: Address,
    request_id: RequestId,
) -> Result<Response<Full<Bytes>>, Problem> {
    if !matches!(*method, Method::GET | Method::HEAD) {
        let detail = "the result of a request is read with GET";
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
            .allow("GET, HEAD"));
    }
    let caller =
        access::authenticate_reader(ingress, &address.entity_type, bearer_token::find(headers))
            .await?;
    let recorded_id =
        caller.map_or_else(|| request_id.clone(), |caller| caller.scoped_request_id(&request_id));
    let timeout = headers::timeout(headers, ingress.options.requests.deadline_ms_max)?;
    let deadline = Instant::now() + timeout;
    loop {
        let asked_at = Instant::now();
        let left = deadline.saturating_duration_since(asked_at);
        let wait_ms = left.min(Duration::from_millis(WAIT_MS)).as_millis();
        let wait_ms = u64::try_from(wait_ms).unwrap_or(WAIT_MS);
        let command =
            ingress.service.deferred_command(address.clone(), recorded_id.clone(), wait_ms);
        let command = command.await.map_err(|error| service_errors::call_problem(error, &[]))?;
        match command {
            Some(DeferredCommand::Finished(Ok(reply))) => {
                let media_type = media_type(&reply);
                return Ok(reply_response(reply, Some(media_type)));
            }
            // Only dead letters have this status; entities reject with 4xx.
            Some(DeferredCommand::Finished(Err(rejection))) if rejection.status == 500 => {
                let detail = rejection.message;
                return Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "dead-letter", detail));
            }
            Some(DeferredCommand::Finished(Err(rejection))) => {
                return Err(service_errors::call_problem(CallError::Rejected(rejection), &[]));
            }
            // A node that stops doesn't wait.
            Some(DeferredCommand::Pending)
                if wait_ms == 0 || asked_at.elapsed() < Duration::from_millis(wait_ms) =>
            {
                let mut response = Response::new(Full::default());
                *response.status_mut() = StatusCode::ACCEPTED;
                return Ok(response);
            }
            Some(DeferredCommand::Pending) => {}
            None => {
                let detail = format!(
                    "{address} has no deferred command {request_id}, or its result isn't kept any more"
                );
                return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-request", detail));
            }
        }
    }
}

/// The media type of a reply. The command that gave it isn't known here.
fn media_type(reply: &[u8]) -> HeaderValue {
    HeaderValue::from_static(match json::check(reply) {
        Ok(()) => "application/json",
        Err(_) => "application/octet-stream",
    })
}

//! Server-sent events: a response of the type `text/event-stream`, which stays open for further events.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::body::Body;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http::{
    HeaderMap, HeaderName, HeaderValue, Response, StatusCode,
    header::{ACCEPT, CACHE_CONTROL, CONTENT_TYPE},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::{problem::Problem, server::Phase};

/// Keeps nginx from buffering a stream.
pub const NO_BUFFERING: (HeaderName, HeaderValue) =
    (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));

/// When a client connects again after a temporary problem, in milliseconds.
const RECONNECT_DELAY_MS: u64 = 1_000;
const MEDIA_TYPE: &str = "text/event-stream";
/// The largest event that is copied into one buffer.
const COPIED_BYTES_MAX: usize = 4 << 10;
/// After this time without an event, a comment shows that the connection still works.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// Whether a client asks for server-sent events.
pub fn is_accepted(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let media_types = accepted.flat_map(|value| value.split(','));
    media_types
        .filter_map(|media_type| media_type.split(';').next())
        .any(|media_type| media_type.trim().eq_ignore_ascii_case(MEDIA_TYPE))
}

/// An event for the client.
#[derive(Debug, Default)]
pub struct ServerSentEvent {
    /// The type of the event, unless it is `message`.
    pub name: Option<&'static str>,
    /// What the client sends in the header `Last-Event-ID` when it connects again.
    pub id: Option<String>,
    /// JSON in one line. Without it, the client only stores the id.
    pub data: Option<Bytes>,
}

/// Admits a client that follows `what`.
///
/// # Errors
/// `503` if there are too many.
pub fn follower_permit(
    followers: &Arc<Semaphore>,
    what: &str,
) -> Result<OwnedSemaphorePermit, Problem> {
    Arc::clone(followers).try_acquire_owned().map_err(|_| {
        let detail = format!("too many clients follow {what} on this node");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-followers", detail)
            .retry_after_ms(RECONNECT_DELAY_MS)
    })
}

/// Responds with events, until they end, a problem occurs, or the server stops.
pub fn response(
    events: impl Stream<Item = Result<ServerSentEvent, Problem>> + Send + Unpin + 'static,
    phase: watch::Receiver<Phase>,
) -> Response<Body> {
    let parts = stream::unfold(Some((events, phase)), async |following| {
        let (mut events, mut phase) = following?;
        let stopped = async { drop(phase.wait_for(|phase| *phase != Phase::Serving).await) };
        let event = tokio::select! {
            biased;
            () = stopped => return None,
            event = events.next() => Some(event?),
            () = tokio::time::sleep(HEARTBEAT_INTERVAL) => None,
        };
        let (parts, is_end): (Vec<Bytes>, _) = match event {
            Some(Ok(ServerSentEvent { name, id, data })) => {
                let name = name.map(|name| Bytes::from(format!("event: {name}\n")));
                let id = id.map(|id| Bytes::from(format!("id: {id}\n")));
                let data = data.map(|json| [Bytes::from("data: "), json, "\n".into()]);
                let lines = name.into_iter().chain(id).chain(data.into_iter().flatten());
                (lines.chain([Bytes::from("\n")]).collect(), false)
            }
            Some(Err(problem)) => (vec![problem_event(&problem).into()], true),
            None => (vec![":\n\n".into()], false),
        };
        // Each part is an HTTP chunk. Large data stays a part of its own, because many clients share its memory.
        let is_small = parts.iter().map(Bytes::len).sum::<usize>() <= COPIED_BYTES_MAX;
        let parts = if is_small { vec![parts.concat().into()] } else { parts };
        let next = (!is_end).then_some((events, phase));
        Some((stream::iter(parts.into_iter().map(Ok::<Bytes, Infallible>)), next))
    });
    stream_response(Body::from_stream(parts.flatten()))
}

/// Turns a temporary problem into a stream that ends at once. `EventSource` then connects again, but it gives up after
/// any status other than 200.
///
/// # Errors
/// Other problems. If a limit is reached, only browsers get a stream. They send `Cache-Control: no-cache`.
pub fn reconnection(problem: Problem, request: &HeaderMap) -> Result<Response<Body>, Problem> {
    let is_limit =
        matches!(problem.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE);
    let is_browser = request.get(CACHE_CONTROL).is_some_and(|value| value == "no-cache");
    if !is_accepted(request) || !(problem.kind() == "unavailable" || is_limit && is_browser) {
        return Err(problem);
    }
    let mut event = format!("retry: {RECONNECT_DELAY_MS}\n").into_bytes();
    // By the standard, an event of a new stream without an id makes the client forget its position.
    if let Some(id) = request.get("last-event-id") {
        event.extend([b"id: ", id.as_bytes(), b"\n"].concat());
    }
    event.extend(problem_event(&problem));
    Ok(stream_response(event.into()))
}

fn problem_event(problem: &Problem) -> Vec<u8> {
    [b"event: problem\ndata: ", problem.to_json().as_slice(), b"\n\n"].concat()
}

fn stream_response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().extend([
        (CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE)),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
        NO_BUFFERING,
    ]);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn media_type_is_found_in_the_list() {
        let accepts = |value: &'static str| {
            is_accepted(&HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(value))]))
        };
        assert!(accepts("text/event-stream"));
        assert!(accepts("application/json, Text/Event-Stream;q=0.9"));
        assert!(!accepts("text/*"));
        assert!(!is_accepted(&HeaderMap::new()));
    }
}

//! Streams of events, which continue as new events are recorded.
//!
//! Each event is a line of JSON. An empty line is a heartbeat. A line with a `problem` reports
//! an error and is the last.

use std::{convert::Infallible, future::Future, sync::Arc, time::Duration};

use axum::{
    body::Body,
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use futures::{Stream, stream};
use http::{StatusCode, header::CONTENT_TYPE};
use serde::Serialize;
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use super::{AdminInner, AdminState, extract::AdminResult};
use crate::{
    json::{self, ObjectWriter},
    problem::Problem,
    server::Phase,
    server_sent_events::NO_BUFFERING,
};

/// Events that a client follows.
pub trait EventSource: Send + 'static {
    /// Returns the next events as lines, and advances the position. Empty if there are none.
    fn read(&mut self, admin: &AdminInner) -> impl Future<Output = AdminResult<Vec<u8>>> + Send;

    /// Waits until there may be more events.
    fn wait(&mut self, admin: &AdminInner) -> impl Future<Output = ()> + Send;
}

/// Writes each event on a line.
pub fn to_lines(events: impl IntoIterator<Item = impl Serialize>) -> Vec<u8> {
    events.into_iter().flat_map(|event| json::to_vec(&event).into_iter().chain(*b"\n")).collect()
}

/// Streams events until the client disconnects or the server stops.
pub async fn follow(admin: AdminState, mut source: impl EventSource) -> AdminResult<Response> {
    let permit = Arc::clone(&admin.followers).try_acquire_owned().map_err(|_| {
        let detail = format!("{} clients already follow events", admin.options.followers_max);
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "too-many-followers", detail)
            .retry_after_ms(1_000)
    })?;
    // Reading the first events now turns an error into an HTTP status instead of a line.
    let first = source.read(&admin).await?;
    let follower = Follower { admin, source, first: Some(first), _permit: permit };
    let body = Body::from_stream(lines(follower));
    Ok(([(CONTENT_TYPE, "application/x-ndjson")], [NO_BUFFERING], body).into_response())
}

fn lines(
    follower: Follower<impl EventSource>,
) -> impl Stream<Item = Result<Bytes, Infallible>> + Send {
    stream::unfold(Some(follower), |follower| async {
        let mut follower = follower?;
        match follower.next_lines().await? {
            Ok(lines) => Some((Ok(Bytes::from(lines)), Some(follower))),
            Err(problem) => {
                let mut object = ObjectWriter::new();
                object.raw("problem", &problem.to_json());
                let mut line = object.finish();
                line.push(b'\n');
                Some((Ok(Bytes::from(line)), None))
            }
        }
    })
}

/// A client that follows events.
struct Follower<E> {
    admin: AdminState,
    source: E,
    /// The first lines, until they are sent.
    first: Option<Vec<u8>>,
    _permit: OwnedSemaphorePermit,
}

impl<E: EventSource> Follower<E> {
    /// Waits for the next events or heartbeat. Returns `None` when the server stops.
    async fn next_lines(&mut self) -> Option<AdminResult<Vec<u8>>> {
        let mut phase = self.admin.phase.clone();
        let interval = Duration::from_millis(self.admin.options.heartbeat_ms.max(1));
        let heartbeat_at = Instant::now() + interval;
        loop {
            let lines = match self.first.take() {
                Some(lines) => Ok(lines),
                None => self.source.read(&self.admin).await,
            };
            if !lines.as_ref().is_ok_and(Vec::is_empty) {
                return Some(lines);
            }
            tokio::select! {
                _ = phase.wait_for(|phase| *phase != Phase::Serving) => return None,
                () = self.source.wait(&self.admin) => {}
                () = tokio::time::sleep_until(heartbeat_at) => return Some(Ok(b"\n".to_vec())),
            }
        }
    }
}

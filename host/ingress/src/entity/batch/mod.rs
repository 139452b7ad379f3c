//! `POST /batch`: many commands in one request, as JSON Lines, with one result for each line.
//!
//! A batch is handled in rounds. A [`round`] has the lines that the [`reader`] has received meanwhile. The [`parser`]
//! makes them commands, and each partition handles its commands in order. The reader stops when its buffer is full,
//! and the rounds stop when the client doesn't read the [`results`].

mod parser;
mod reader;
mod results;
mod round;

use std::{convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header::CONTENT_TYPE};
use hyper::body::Incoming;
use stead_api::CallError;
use stead_model::media_type;
use tokio::sync::mpsc;

use self::{
    parser::Parser,
    reader::{LineReader, Lines},
    round::{Round, Stops},
};
use super::{Ingress, headers, ingress_body::IngressBody, request, target};
use crate::{bearer_token, problem::Problem, server::Phase, service_errors};

const PATH: &str = "/batch";
const JSON_LINES: &str = "application/x-ndjson";

/// Whether a request is a batch. A type's own route `/{id}` keeps the other requests for the id `batch`.
pub fn serves(ingress: &Ingress, request: &Request<Incoming>) -> bool {
    let has_own_route = || {
        let table = ingress.type_table.get(ingress.service.types());
        table.custom_routes.methods(PATH).is_some()
    };
    request.uri().path() == PATH && (has_json_lines(request.headers()) || !has_own_route())
}

fn has_json_lines(headers: &HeaderMap) -> bool {
    let given = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).map(media_type);
    given.is_some_and(|given| [JSON_LINES, "application/jsonl"].contains(&&*given))
}

/// Starts a batch. The response begins when the first line has arrived.
pub async fn handle(
    ingress: &Arc<Ingress>,
    request: Request<Incoming>,
) -> Result<Response<IngressBody>, Problem> {
    let (head, body) = request.into_parts();
    match head.method {
        Method::POST => check_headers(&head.headers)?,
        Method::OPTIONS => {
            return Ok(request::options_response("POST, OPTIONS").map(IngressBody::Complete));
        }
        _ => return Err(target::wrong_method("a batch is sent with POST".into(), "POST, OPTIONS")),
    }
    let timeout = headers::timeout(&head.headers, ingress.options.requests.deadline_ms_max)?;
    let mut reader = LineReader::new(ingress, &head.headers, body)?;
    // This also sends `100 Continue`, which can't follow the response's head.
    let first = reader.next_lines().await?;
    let (output, mut results) = mpsc::channel(1);
    let parser = Parser::new(bearer_token::find(&head.headers));
    let batch =
        Batch { ingress: Arc::clone(ingress), parser, stops: Stops::default(), timeout, output };
    // A task of its own reads on while the client doesn't read the response yet.
    tokio::spawn(batch.run(reader, first));
    let results = futures::stream::poll_fn(move |context| {
        results.poll_recv(context).map(|bytes| bytes.map(Ok::<_, Infallible>))
    });
    let mut response = Response::new(IngressBody::Streamed(axum::body::Body::from_stream(results)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON_LINES));
    Ok(response)
}

fn check_headers(headers: &HeaderMap) -> Result<(), Problem> {
    if headers.contains_key(CONTENT_TYPE) && !has_json_lines(headers) {
        let detail =
            format!("a batch has one JSON object on each line: send `Content-Type: {JSON_LINES}`");
        let problem =
            Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported-content-type", detail);
        return Err(problem.with("expected", JSON_LINES));
    }
    // The client would rely on them, and repeat commands.
    match ["idempotency-key", "stead-producer"].into_iter().find(|name| headers.contains_key(*name))
    {
        None => Ok(()),
        Some(name) => Err(Problem::bad_request(
            "malformed-batch",
            format!(
                "the header {name} doesn't apply to a batch; give each line an `idempotency-key` or a `producer`"
            ),
        )),
    }
}

/// A batch in progress.
struct Batch {
    ingress: Arc<Ingress>,
    parser: Parser,
    stops: Stops,
    /// How long a command may take once it is the next of its partition.
    timeout: Duration,
    output: mpsc::Sender<Bytes>,
}

impl Batch {
    async fn run(mut self, mut reader: LineReader, mut next: Option<Lines>) {
        while let Some(lines) = next {
            tokio::select! {
                biased;
                never = reader.read_ahead() => match never {},
                result = self.handle_round(&lines) => if result.is_err() {
                    return;
                },
            }
            drop(lines);
            next = match self.next_lines(&mut reader).await {
                Ok(next) => next,
                Err(problem) => return drop(self.output.send(results::last_line(&problem)).await),
            };
        }
    }

    /// The next lines. A node that stops takes no further ones.
    async fn next_lines(&self, reader: &mut LineReader) -> Result<Option<Lines>, Problem> {
        let mut phase = self.ingress.phase.clone();
        if reader.is_finished() {
            return Ok(None);
        }
        tokio::select! {
            biased;
            _ = phase.wait_for(|phase| *phase != Phase::Serving) => {
                let reason = "the node is stopping; send the lines without a result to another node";
                Err(service_errors::call_problem(CallError::unavailable(reason), &[]))
            }
            lines = reader.next_lines() => lines,
        }
    }

    /// Handles lines, and sends their results. Fails if the client is gone.
    async fn handle_round(&mut self, lines: &Lines) -> Result<(), mpsc::error::SendError<Bytes>> {
        let mut round = Round::new(&self.ingress, &mut self.stops);
        self.parser.parse(&self.ingress, lines, &mut round).await;
        while !round.is_finished() {
            round.step(self.timeout).await;
            let results = round.take_results();
            if !results.is_empty() {
                self.output.send(results.into()).await?;
            }
        }
        Ok(())
    }
}

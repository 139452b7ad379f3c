//! The messages of gRPC in HTTP bodies: a flag, a length and the bytes. Trailers end a response.

use std::{convert::Infallible, fmt::Display};

use bytes::Bytes;
use futures::{Stream, StreamExt as _, stream};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::StreamBody;
use hyper::body::Frame;

use super::status;
use crate::{entity::ingress_body::IngressBody, problem::Problem};

/// A message, and the bytes after it.
type Split<'a> = (&'a [u8], &'a [u8]);

/// Splits off the first message. `None` if it is incomplete.
pub fn split_message(bytes: &[u8]) -> Result<Option<Split<'_>>, Problem> {
    match bytes.split_first_chunk::<5>() {
        None => Ok(None),
        Some(([0, length @ ..], rest)) => {
            Ok(rest.split_at_checked(u32::from_be_bytes(*length) as usize))
        }
        Some(_) => Err(Problem::new(
            StatusCode::NOT_IMPLEMENTED,
            "unsupported-content-encoding",
            "compressed messages are not supported",
        )),
    }
}

/// The message in the body of a call that isn't a stream.
pub fn single_message(body: &[u8]) -> Result<&[u8], Problem> {
    match split_message(body)? {
        Some((message, [])) => Ok(message),
        _ => Err(malformed("a call has exactly one message")),
    }
}

/// The problem of a malformed message.
pub fn malformed(reason: impl Display) -> Problem {
    Problem::bad_request("malformed-body", format!("the request is malformed: {reason}"))
}

/// A response with messages. It ends at the first problem.
pub fn response(
    headers: HeaderMap,
    messages: impl Stream<Item = Result<Vec<u8>, Problem>> + Send + 'static,
) -> Response<IngressBody> {
    let frames = stream::unfold(Some(messages.boxed()), async |messages| {
        let mut messages = messages?;
        Some(match messages.next().await {
            Some(Ok(message)) => (Frame::data(frame(&message)), Some(messages)),
            Some(Err(problem)) => (Frame::trailers(status::failure(problem)), None),
            None => (Frame::trailers(status::success()), None),
        })
    });
    let body = axum::body::Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>)));
    with_headers(headers, IngressBody::Streamed(body))
}

/// A response that consists of trailers. The retry policies of clients apply only to such responses.
pub fn error_response(problem: Problem) -> Response<IngressBody> {
    with_headers(status::failure(problem), Bytes::new().into())
}

fn with_headers(mut headers: HeaderMap, body: IngressBody) -> Response<IngressBody> {
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let mut response = Response::new(body);
    *response.headers_mut() = headers;
    response
}

fn frame(message: &[u8]) -> Bytes {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
    [&[0], length.as_slice(), message].concat().into()
}

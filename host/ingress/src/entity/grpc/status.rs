//! The status of a call, as trailers.

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use http::{HeaderMap, HeaderName, HeaderValue, header::CONTENT_TYPE};
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

use crate::problem::{PRIMARY, Problem};

const STATUS: HeaderName = HeaderName::from_static("grpc-status");
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// Clients refuse trailers of more than 8 KiB.
const MESSAGE_BYTES_MAX: usize = 1 << 10;
const PROBLEM_BYTES_MAX: usize = 3 << 10;

/// The status codes that Stead uses.
pub enum Code {
    Ok = 0,
    InvalidArgument = 3,
    DeadlineExceeded = 4,
    NotFound = 5,
    PermissionDenied = 7,
    ResourceExhausted = 8,
    FailedPrecondition = 9,
    Unimplemented = 12,
    Internal = 13,
    Unavailable = 14,
    Unauthenticated = 16,
}

pub fn success() -> HeaderMap {
    HeaderMap::from_iter([(STATUS, (Code::Ok as u16).into())])
}

/// The status of a problem. `stead-problem-bin` has the whole problem, unless it is large.
pub fn failure(problem: Problem) -> HeaderMap {
    let (code, mut message) = (code(&problem), problem.to_string());
    message.truncate(message.floor_char_boundary(MESSAGE_BYTES_MAX));
    let (head, json) = problem.into_response_with(|json| json).into_parts();
    let mut trailers = head.headers;
    trailers.remove(CONTENT_TYPE);
    trailers.insert(STATUS, (code as u16).into());
    let message = ("grpc-message", percent_encode(message.trim().as_bytes(), ESCAPED).to_string());
    let json = (json.len() <= PROBLEM_BYTES_MAX)
        .then(|| ("stead-problem-bin", STANDARD_NO_PAD.encode(json)));
    for (name, text) in json.into_iter().chain([message]) {
        trailers.insert(name, HeaderValue::try_from(text).expect("the text is encoded"));
    }
    trailers
}

pub fn code(problem: &Problem) -> Code {
    match problem.status().as_u16() {
        400 | 414 | 415 => Code::InvalidArgument,
        401 => Code::Unauthenticated,
        403 => Code::PermissionDenied,
        404 => Code::NotFound,
        408 | 504 => Code::DeadlineExceeded,
        413 | 429 | 507 => Code::ResourceExhausted,
        501 => Code::Unimplemented,
        // Clients repeat an unavailable call at the same address.
        503 if problem.has_header(&PRIMARY) => Code::FailedPrecondition,
        503 => Code::Unavailable,
        500.. => Code::Internal,
        _ => Code::FailedPrecondition,
    }
}

//! Reads the headers of a request: idempotency key, deadline and content type.

use std::time::Duration;

use http::{HeaderMap, HeaderName, StatusCode, header::CONTENT_TYPE};
use stead_model::{RequestId, TraceContext, media_type};

use crate::{
    content_encoding::{self, ContentEncoding},
    problem::Problem,
};

/// The caller's request id for a command.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The client's trace, as W3C Trace Context defines it.
const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");
/// The caller's timeout in milliseconds.
pub const DEADLINE_MS: HeaderName = HeaderName::from_static("stead-deadline-ms");

/// The caller's idempotency key, if there is one.
pub fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, Problem> {
    let mut values = headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else { return Ok(None) };
    let refused = |reason: &str| {
        Err(Problem::bad_request("malformed-idempotency-key", format!("Idempotency-Key: {reason}")))
    };
    if values.next().is_some() {
        return refused("the header is given more than once");
    }
    match value.to_str().map(RequestId::parse) {
        Ok(Ok(id)) => Ok(Some(id)),
        Ok(Err(error)) => refused(&error.to_string()),
        Err(_) => refused("an idempotency key has visible ASCII characters only"),
    }
}

/// The client's trace. `None` if there is none, or if the header is malformed.
pub fn trace(headers: &HeaderMap) -> Option<TraceContext> {
    TraceContext::parse(headers.get(TRACEPARENT)?.to_str().ok()?)
}

/// The caller's timeout. It is never longer than the limit, which is also the default.
pub fn timeout(headers: &HeaderMap, deadline_ms_max: u64) -> Result<Duration, Problem> {
    let timeout_max = Duration::from_millis(deadline_ms_max);
    let Some(value) = headers.get(DEADLINE_MS) else { return Ok(timeout_max) };
    match value.to_str().map(|text| text.trim().parse::<u64>()) {
        Ok(Ok(ms @ 1..)) => Ok(Duration::from_millis(ms).min(timeout_max)),
        _ => Err(Problem::bad_request(
            "malformed-deadline",
            format!(
                "Stead-Deadline-Ms must be a whole number of milliseconds, at least 1; the maximum is {deadline_ms_max}, and larger values are reduced to it"
            ),
        )),
    }
}

/// Checks that the body has the content type that the operation `name` takes. If `wanted` is empty, any type fits.
pub fn check_content(headers: &HeaderMap, name: &str, wanted: &str) -> Result<(), Problem> {
    // An entity may take any bytes, so nothing else would notice an unknown encoding.
    if ContentEncoding::of(headers) == ContentEncoding::Unknown {
        return Err(content_encoding::unsupported());
    }
    let Some(value) = headers.get(CONTENT_TYPE) else { return Ok(()) };
    if wanted.is_empty()
        || value.as_bytes() == wanted.as_bytes()
        || value.to_str().is_ok_and(|text| &*media_type(text) == wanted)
    {
        return Ok(());
    }
    let given: String = String::from_utf8_lossy(value.as_bytes()).chars().take(80).collect();
    Err(Problem::new(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "unsupported-content-type",
        format!("{name} takes {wanted}, but Content-Type is {given:?}: send `Content-Type: {wanted}`, or leave it out"),
    )
    .with("expected", wanted))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &'static str, values: &[&'static str]) -> HeaderMap {
        let name = HeaderName::from_static(name);
        values.iter().map(|v| (name.clone(), http::HeaderValue::from_static(v))).collect()
    }

    #[test]
    fn timeout_is_capped_and_never_zero() {
        let of =
            |value| timeout(&headers("stead-deadline-ms", &[value]), 1_000).map(|d| d.as_millis());
        assert_eq!(of("1").ok(), Some(1));
        assert_eq!(of("5000").ok(), Some(1_000));
        for value in ["0", "-1", "1.5", "soon", ""] {
            assert!(of(value).is_err(), "{value:?}");
        }
        assert_eq!(timeout(&HeaderMap::new(), 7).map(|d| d.as_millis()).ok(), Some(7));
    }

    #[test]
    fn second_idempotency_key_is_refused() {
        let of = |values: &[&'static str]| request_id(&headers("idempotency-key", values));
        assert!(matches!(of(&[]), Ok(None)));
        assert!(matches!(of(&["a"]), Ok(Some(RequestId::Caller(_)))));
        assert!(of(&["a", "b"]).is_err());
        assert!(of(&["two words"]).is_err());
        assert!(of(&[""]).is_err());
    }
}

//! Error responses in the format `application/problem+json` (RFC 9457).

use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, Response, StatusCode,
    header::{ALLOW, CONTENT_TYPE, LOCATION, RETRY_AFTER},
};
use http_body_util::Full;
use serde::Serialize;

use crate::json::{self, JsonError, ObjectWriter};

/// The header with a command's request id.
pub const REQUEST_ID: HeaderName = HeaderName::from_static("stead-request-id");

/// The header with the base URL of the primary's ingress.
pub const PRIMARY: HeaderName = HeaderName::from_static("stead-primary");

/// The content type of problems.
pub const PROBLEM_JSON: HeaderValue = HeaderValue::from_static("application/problem+json");

/// An error response. Its `type` is `urn:stead:problem:` and the kind. Programs should match on
/// `code`: the kind again, or a rejection's own code.
#[derive(Debug, Clone)]
pub struct Problem {
    status: StatusCode,
    kind: &'static str,
    code: String,
    detail: String,
    /// Additional members, with their JSON.
    members: Vec<(String, Vec<u8>)>,
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Problem {
    /// Creates a problem. The detail says what is wrong and what to do about it.
    #[must_use]
    pub fn new(status: StatusCode, kind: &'static str, detail: impl Into<String>) -> Self {
        let (members, headers) = (Vec::new(), Vec::new());
        Self { status, kind, code: kind.into(), detail: detail.into(), members, headers }
    }

    /// `400` for a malformed request.
    #[must_use]
    pub fn bad_request(kind: &'static str, detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, kind, detail)
    }

    /// `400` for a body that is not the expected JSON, with the position of the error.
    #[must_use]
    pub fn malformed_body(detail: String, error: &JsonError) -> Self {
        Self::bad_request("malformed-body", detail)
            .with("reason", &error.reason)
            .with("line", &error.line)
            .with("column", &error.column)
    }

    /// `400` for a body that is not the expected JSON.
    pub fn unparsable_body(error: impl Into<JsonError>) -> Self {
        let error = error.into();
        Self::malformed_body(format!("the body can't be parsed: {error}"), &error)
    }

    /// Replaces the code.
    #[must_use]
    pub fn with_code(mut self, code: String) -> Self {
        self.code = code;
        self
    }

    /// Removes text that an entity's code may have written while it failed, such as the message of a panic.
    #[must_use]
    pub fn without_failure_details(mut self) -> Self {
        if matches!(self.kind, "entity-failed" | "replay-failed" | "dead-letter") {
            self.detail = "the entity's code failed; the node's log has the reason".into();
        }
        self
    }

    /// Adds a member.
    #[must_use]
    pub fn with(mut self, name: &str, value: &(impl Serialize + ?Sized)) -> Self {
        self.members.push((name.into(), json::to_vec(value)));
        self
    }

    /// Adds a member whose value is valid JSON text.
    #[must_use]
    pub fn with_raw(mut self, name: &str, value: &[u8]) -> Self {
        self.members.push((name.into(), value.to_vec()));
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.add_header(name, value);
        self
    }

    /// Adds a header.
    pub fn add_header(&mut self, name: HeaderName, value: HeaderValue) {
        self.headers.push((name, value));
    }

    /// Replaces a header.
    #[must_use]
    pub fn replacing_header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.retain(|(set, _)| *set != name);
        self.with_header(name, value)
    }

    /// Adds the request id, as a member and a header.
    #[must_use]
    pub fn with_request_id(self, id: &str) -> Self {
        let problem = self.with("request-id", id);
        match HeaderValue::from_str(id) {
            Ok(value) => problem.with_header(REQUEST_ID, value),
            Err(_) => problem,
        }
    }

    /// Adds the time to wait before a retry, as a member and a header.
    #[must_use]
    pub fn retry_after_ms(self, retry_after_ms: u64) -> Self {
        // The header has whole seconds, and zero would mean an immediate retry.
        let seconds = retry_after_ms.div_ceil(1_000).max(1);
        self.with("retry-after-ms", &retry_after_ms)
            .with_header(RETRY_AFTER, HeaderValue::from(seconds))
    }

    /// Adds the header `Allow`.
    #[must_use]
    pub fn allow(self, methods: &str) -> Self {
        match HeaderValue::from_str(methods) {
            Ok(value) => self.with_header(ALLOW, value),
            Err(_) => self,
        }
    }

    /// Names a trailing slash as the likely reason why nothing was found.
    ///
    /// The slash isn't dropped: it may precede an empty variable, and `DELETE /carts/7/` is not meant for the cart.
    #[must_use]
    pub fn noting_trailing_slash(mut self) -> Self {
        if self.kind.starts_with("unknown-")
            || matches!(self.kind, "no-public-events" | "malformed-id")
        {
            self.detail = format!(
                "the path ends with a slash: remove it, or add the missing part; {}",
                self.detail
            );
        }
        self
    }

    /// Makes a problem that names the [primary](PRIMARY) a redirection to the same path and query there. Only for the
    /// ingress: the primary's admin API has another address.
    #[must_use]
    pub fn redirecting_to_primary(mut self, path_and_query: &str) -> Self {
        let Some((_, primary)) = self.headers.iter().find(|(name, _)| *name == PRIMARY) else {
            return self;
        };
        let base = primary.to_str().unwrap_or_default().trim_end_matches('/');
        let Ok(location) = HeaderValue::try_from(format!("{base}{path_and_query}")) else {
            return self;
        };
        self.status = StatusCode::TEMPORARY_REDIRECT;
        self.with_header(LOCATION, location)
    }

    /// The last part of the problem's `type`.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.kind
    }

    /// The HTTP status.
    #[must_use]
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Whether this header is set.
    #[must_use]
    pub fn has_header(&self, name: &HeaderName) -> bool {
        self.headers.iter().any(|(set, _)| set == name)
    }

    /// The body.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let mut object = ObjectWriter::new();
        object
            .field("type", &format!("urn:stead:problem:{}", self.kind))
            .field("title", self.status.canonical_reason().unwrap_or("Rejected"))
            .field("status", &self.status.as_u16())
            .field("code", &self.code)
            .field("detail", &self.detail);
        for (name, value) in &self.members {
            object.raw(name, value);
        }
        object.finish()
    }

    /// The response.
    #[must_use]
    pub fn into_full_response(self) -> Response<Full<Bytes>> {
        self.into_response_with(|json| Full::new(Bytes::from(json)))
    }

    /// The response, with a body type of the caller's choice.
    pub fn into_response_with<B>(self, body: impl FnOnce(Vec<u8>) -> B) -> Response<B> {
        let mut response = Response::new(body(self.to_json()));
        *response.status_mut() = self.status;
        response.headers_mut().insert(CONTENT_TYPE, PROBLEM_JSON);
        response.headers_mut().extend(self.headers);
        response
    }
}

/// See [`Problem::noting_trailing_slash`].
pub fn has_trailing_slash(path: &str) -> bool {
    path.len() > 1 && path.ends_with('/')
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.code, self.detail)
    }
}

impl axum::response::IntoResponse for Problem {
    fn into_response(self) -> axum::response::Response {
        self.into_full_response().map(axum::body::Body::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn retry_after(ms: u64) -> String {
        let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "x", "").retry_after_ms(ms);
        let response = problem.into_full_response();
        response.headers()[RETRY_AFTER].to_str().expect("text").to_owned()
    }

    #[test]
    fn retry_after_is_rounded_up_to_whole_seconds() {
        assert_eq!(
            ["1", "1", "1", "2"],
            [0, 1, 1_000, 1_001].map(retry_after).each_ref().map(|s| &**s)
        );
    }
}

//! The header `Authorization: Bearer …` (RFC 6750).

use http::{
    HeaderMap, HeaderValue, StatusCode,
    header::{AUTHORIZATION, WWW_AUTHENTICATE},
};
use stead_auth::TokenError;

use crate::problem::Problem;

/// Returns the token of a request.
pub fn find(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// `401` for a request without a token.
pub fn missing(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::UNAUTHORIZED, "missing-token", detail)
        .with_header(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))
}

/// The response to a token that was not accepted.
pub fn refused(error: TokenError) -> Problem {
    if error == TokenError::KeysUnavailable {
        return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error.to_string())
            .retry_after_ms(2_000);
    }
    Problem::new(StatusCode::UNAUTHORIZED, "invalid-token", error.to_string())
        .with_header(WWW_AUTHENTICATE, HeaderValue::from_static(r#"Bearer error="invalid_token""#))
}

/// `403` for a valid token that doesn't allow the request.
pub fn forbidden(detail: impl Into<String>) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "forbidden", detail)
}

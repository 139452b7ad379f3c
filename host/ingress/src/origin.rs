//! Refuses requests that web pages in a browser send to the admin API or the MCP endpoint.
//!
//! Two checks are necessary. A request with an `Origin` must come from the API's own origin;
//! this stops cross-site request forgery. If the API listens on a loopback address, the `Host`
//! must be a loopback name or address; this stops DNS rebinding.

use std::net::IpAddr;

use http::{
    HeaderMap, StatusCode, Uri,
    header::{HOST, ORIGIN},
};

use crate::problem::Problem;

/// Checks a request. `loopback` says whether the server listens on a loopback address.
pub fn check(headers: &HeaderMap, uri: &Uri, loopback: bool) -> Result<(), Problem> {
    check_headers(headers, uri, loopback)
        .map_err(|reason| Problem::new(StatusCode::FORBIDDEN, "foreign-origin", reason))
}

fn check_headers(headers: &HeaderMap, uri: &Uri, loopback: bool) -> Result<(), &'static str> {
    let text = |name| headers.get(name).map(|value: &http::HeaderValue| value.to_str());
    let host = match (uri.authority(), text(HOST)) {
        // HTTP/2 has the host in the URI.
        (Some(authority), _) => authority.as_str(),
        (None, Some(Ok(host))) => host,
        (None, Some(Err(_))) => return Err("the Host header is not text"),
        (None, None) => "",
    };
    if loopback && !host.is_empty() && !is_loopback(host) {
        return Err(
            "the server listens on a loopback address, but the Host header has another name; use localhost",
        );
    }
    match text(ORIGIN) {
        None => Ok(()),
        Some(Ok(origin)) if origin.split_once("://").is_some_and(|(_, of)| of == host) => Ok(()),
        Some(_) => Err("requests from web pages of other origins are refused"),
    }
}

/// Whether a host, with or without a port, is a loopback name or address.
fn is_loopback(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.eq_ignore_ascii_case("localhost")
        || name.to_ascii_lowercase().ends_with(".localhost")
        || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(host: &str, origin: Option<&str>, loopback: bool, accepted: bool) {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().expect("a header"));
        if let Some(origin) = origin {
            headers.insert(ORIGIN, origin.parse().expect("a header"));
        }
        let result = check_headers(&headers, &Uri::from_static("/types"), loopback);
        assert_eq!(result.is_ok(), accepted, "{host} {origin:?} {result:?}");
    }

    #[test]
    fn requests_from_foreign_origins_are_refused() {
        for host in ["localhost:8081", "127.0.0.1:8081", "[::1]:8081", "a.localhost", "LOCALHOST"] {
            check(host, None, true, true);
            check(host, Some(&format!("http://{host}")), true, true);
            check(host, Some("http://evil.example"), true, false);
            check(host, Some("null"), true, false);
        }
        check("evil.example:8081", None, true, false);
        check("evil.example:8081", Some("http://evil.example:8081"), true, false);
        check("localhost.evil.example", None, true, false);
        check("node-1.internal:8081", None, false, true);
        check("node-1.internal:8081", Some("http://evil.example"), false, false);
    }
}

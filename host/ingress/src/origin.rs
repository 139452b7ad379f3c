//! Refuses requests that foreign web pages send from a browser.
//!
//! Two checks are necessary. An `Origin` must be the server's own origin; this stops cross-site request forgery. If the
//! client connects from a loopback address, the `Host` must be `localhost` or an address; this stops DNS rebinding, also
//! through `kubectl port-forward`. Both checks accept the configured hosts, too.

use std::net::IpAddr;

use http::{
    Request, StatusCode,
    header::{HOST, ORIGIN},
};

use crate::{AllowedHost, problem::Problem};

/// Checks a request from the address `peer`.
pub fn check<B>(
    request: &Request<B>,
    peer: IpAddr,
    allowed_hosts: &[AllowedHost],
) -> Result<(), Problem> {
    let text = |name| request.headers().get(name).map(|value| value.to_str().unwrap_or("?"));
    let is_allowed_host = |name| allowed_hosts.iter().any(|allowed| allowed.has_name(name));
    let is_allowed_origin = |origin: &str| {
        origin
            .parse()
            .is_ok_and(|origin| allowed_hosts.iter().any(|allowed| allowed.includes(&origin)))
    };
    // HTTP/2 has the host in the URI.
    let host = request
        .uri()
        .authority()
        .map(|authority| authority.as_str())
        .or_else(|| text(HOST))
        .unwrap_or_default();
    if peer.is_loopback() && needs_dns(without_port(host)) && !is_allowed_host(without_port(host)) {
        return Err(refusal(
            "a client on the node's machine must use localhost or an IP address as the Host",
        ));
    }
    let is_own = |origin: &str| origin.split_once("://").is_some_and(|(_, origin)| origin == host);
    match text(ORIGIN) {
        None => Ok(()),
        Some(origin) if is_own(origin) || is_allowed_origin(origin) => Ok(()),
        Some(_) => Err(refusal("requests from web pages of other origins are refused")),
    }
}

fn refusal(reason: &str) -> Problem {
    let detail = format!(
        "{reason}; the settings ingress.allowed-hosts and admin.allowed-hosts allow other names"
    );
    Problem::new(StatusCode::FORBIDDEN, "foreign-origin", detail)
}

fn without_port(host: &str) -> &str {
    match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    }
}

/// Whether a browser asks a DNS server for this name.
fn needs_dns(name: &str) -> bool {
    let is_localhost =
        name.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"));
    !name.is_empty() && !is_localhost && name.parse::<IpAddr>().is_err()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(host: &str, origin: Option<&str>, loopback: bool, accepted: bool) {
        let mut request = Request::builder().header(HOST, host);
        if let Some(origin) = origin {
            request = request.header(ORIGIN, origin);
        }
        let peer = IpAddr::from([if loopback { 127 } else { 10 }, 0, 0, 1]);
        let result = super::check(
            &request.body(()).expect("a request"),
            peer,
            &["shop.example".parse().expect("a host")],
        );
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
        check("shop.example:443", None, true, true);
        check("api.example", Some("https://shop.example"), false, true);
        check("localhost.evil.example", None, true, false);
        check("node-1.internal:8081", None, false, true);
        check("node-1.internal:8081", Some("http://evil.example"), false, false);
    }
}

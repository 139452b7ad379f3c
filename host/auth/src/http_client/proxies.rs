//! Chooses the proxy for a URL.

use std::net::IpAddr;

use http::Uri;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

/// The proxies for `http` and `https` URLs, and the hosts that need none.
#[derive(Debug)]
pub struct Proxies {
    http: Option<Result<Intercept, InvalidProxy>>,
    https: Option<Result<Intercept, InvalidProxy>>,
    /// Matches the URLs that are not excluded. `None` if all are.
    included: Option<Matcher>,
    includes_loopback: bool,
}

/// The variable with this name has no usable proxy. Its value isn't shown, because it may have a password.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("{0} must have the form http://HOST:PORT, perhaps with USER:PASSWORD@ before the host")]
pub(super) struct InvalidProxy(&'static str);

impl Proxies {
    /// Reads `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, or the same names in lower case.
    #[must_use]
    pub fn from_environment() -> Self {
        let read = |name: &str| {
            let names = [name.to_owned(), name.to_ascii_lowercase()].into_iter();
            let mut values = names.filter_map(|name| std::env::var(name).ok());
            values.find(|value| !value.is_empty()).unwrap_or_default()
        };
        Self::new(&read("HTTP_PROXY"), &read("HTTPS_PROXY"), &read("NO_PROXY"))
    }

    /// Takes the values of the three variables. Requests to loopback use no proxy.
    #[must_use]
    pub fn new(http: &str, https: &str, excluded: &str) -> Self {
        Self {
            http: parse("HTTP_PROXY", http),
            https: parse("HTTPS_PROXY", https),
            included: included(excluded),
            includes_loopback: false,
        }
    }

    /// One proxy that a variable sets for a single service. It applies to loopback, too.
    #[must_use]
    pub fn for_service(variable: &'static str, url: &str, excluded: &str) -> Self {
        let proxy = parse(variable, url);
        Self {
            http: proxy.clone(),
            https: proxy,
            included: included(excluded),
            includes_loopback: true,
        }
    }

    /// The proxy for a URL. `None` for a direct connection.
    pub(super) fn find(&self, url: &Uri) -> Result<Option<Intercept>, InvalidProxy> {
        let proxy = if url.scheme_str() == Some("https") { &self.https } else { &self.http };
        let host = url.host().unwrap_or_default();
        let is_included = || {
            self.included.as_ref().is_some_and(|included| included.intercept(url).is_some())
                && (self.includes_loopback || !is_loopback(host))
                && !is_on_link(host)
        };
        proxy.as_ref().filter(|_| is_included()).cloned().transpose()
    }
}

fn parse(variable: &'static str, url: &str) -> Option<Result<Intercept, InvalidProxy>> {
    let url = Some(url.trim()).filter(|url| !url.is_empty())?;
    let proxy = Matcher::builder().all(url).build().intercept(&Uri::from_static("http://any/"));
    Some(
        proxy
            .filter(|proxy| proxy.uri().scheme_str() == Some("http"))
            .ok_or(InvalidProxy(variable)),
    )
}

fn included(excluded: &str) -> Option<Matcher> {
    let entries: Vec<_> = excluded.split([',', ' ']).collect();
    // The matcher doesn't know `*.example.com`, and doesn't apply `*` to addresses.
    let domains: Vec<_> = entries.iter().map(|entry| entry.trim_start_matches('*')).collect();
    (!entries.contains(&"*"))
        .then(|| Matcher::builder().all("http://any/").no(domains.join(",")).build())
}

/// The address, if a URL's host is one.
pub(super) fn literal_address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

fn is_loopback(host: &str) -> bool {
    match literal_address(host).map(|address| address.to_canonical()) {
        Some(address) => address.is_loopback() || address.is_unspecified(),
        None => host.rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
    }
}

/// Machines get their credentials from such addresses. A proxy would return its own credentials.
fn is_on_link(host: &str) -> bool {
    literal_address(host).is_some_and(|address| match address {
        IpAddr::V4(v4) => v4.is_link_local(),
        IpAddr::V6(v6) => {
            v6.is_unicast_link_local() || matches!(v6.segments(), [0xfd00, 0xec2, ..])
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(proxies: &Proxies, url: &'static str) -> Option<u16> {
        proxies.find(&Uri::from_static(url)).expect("a valid proxy")?.uri().port_u16()
    }

    #[test]
    fn proxy_depends_on_scheme_and_host() {
        let proxies = Proxies::new("proxy:1", "http://proxy:2/", "*.corp, 10.0.0.0/8,b.example");
        assert_eq!(port(&proxies, "http://a.example"), Some(1));
        assert_eq!(port(&proxies, "https://a.example"), Some(2));
        for direct in [
            "https://git.corp",
            "https://10.1.2.3",
            "https://www.b.example",
            "http://localhost:8081",
            "http://[::1]",
            "http://169.254.0.1",
        ] {
            assert_eq!(port(&proxies, direct), None, "{direct}");
        }
        assert_eq!(port(&Proxies::new("proxy:1", "", "*"), "http://192.0.2.1"), None);
        assert_eq!(port(&Proxies::new("proxy:1", "", ""), "https://a.example"), None);
        let of_service = Proxies::for_service("AWS_PROXY_URL", "proxy:3", "");
        assert_eq!(port(&of_service, "http://127.0.0.1"), Some(3));
        assert_eq!(port(&of_service, "http://169.254.0.1"), None);
    }

    #[test]
    fn unusable_proxy_fails_only_the_urls_that_need_it() {
        for invalid in ["socks5://proxy:1", "ftp://proxy", "http://a b"] {
            let proxies = Proxies::new("", invalid, "");
            let error = proxies.find(&Uri::from_static("https://a.example")).expect_err(invalid);
            assert!(error.to_string().starts_with("HTTPS_PROXY must"), "{error}");
            assert_eq!(port(&proxies, "https://localhost"), None);
        }
    }
}

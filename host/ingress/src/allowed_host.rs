//! An entry of the settings `allowed-hosts`: a host, perhaps with scheme and port.

use std::{net::Ipv6Addr, str::FromStr};

use http::uri::Authority;

/// A host whose web pages may send requests, and that the header `Host` may name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedHost {
    /// `None` allows all schemes.
    scheme: Option<String>,
    /// In lower case, without brackets. `*.` stands for subdomains.
    name: String,
    /// `None` allows all ports. With a scheme, the default is the scheme's port, as in an origin.
    port: Option<u16>,
}

/// A text is neither a host nor an origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected a host such as shop.example or *.shop.example, or an origin such as http://localhost:5173, without a path"
)]
pub struct InvalidAllowedHost;

impl FromStr for AllowedHost {
    type Err = InvalidAllowedHost;

    fn from_str(text: &str) -> Result<Self, InvalidAllowedHost> {
        let text = text.to_ascii_lowercase();
        if text.parse::<Ipv6Addr>().is_ok() {
            return Ok(Self { scheme: None, name: text, port: None });
        }
        let (scheme, rest) =
            text.split_once("://").map_or((None, &*text), |(scheme, rest)| (Some(scheme), rest));
        let rest = rest.trim_end_matches('/');
        let authority: Authority = rest.parse().map_err(|_| InvalidAllowedHost)?;
        // Also refuses a user name.
        let port = match rest.strip_prefix(authority.host()).filter(|_| !rest.contains('@')) {
            Some("") => match scheme {
                Some("http") => Some(80),
                Some("https") => Some(443),
                _ => None,
            },
            Some(_) => Some(authority.port_u16().ok_or(InvalidAllowedHost)?),
            None => return Err(InvalidAllowedHost),
        };
        let name = authority.host().trim_matches(['[', ']']);
        let domain = name.strip_prefix("*.").unwrap_or(name);
        if domain.is_empty() || domain.contains('*') {
            return Err(InvalidAllowedHost);
        }
        Ok(Self { scheme: scheme.map(str::to_owned), name: name.into(), port })
    }
}

impl AllowedHost {
    /// Whether this entry has a host's name, which has neither port nor brackets.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        match self.name.strip_prefix('*') {
            Some(domain) => name.to_ascii_lowercase().ends_with(domain),
            None => name.eq_ignore_ascii_case(&self.name),
        }
    }

    /// Whether this entry includes an origin.
    pub(crate) fn includes(&self, origin: &Self) -> bool {
        origin.scheme.is_some()
            && self.has_name(&origin.name)
            && (self.scheme.is_none() || self.scheme == origin.scheme)
            && (self.port.is_none() || self.port == origin.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheme_and_port_narrow_an_entry() {
        for (entry, origin, is_included) in [
            ("Shop.example", "http://shop.example:81", true),
            ("shop.example", "https://myshop.example", false),
            ("localhost:5173", "http://localhost:5173", true),
            ("localhost:5173", "http://localhost:5174", false),
            ("shop.example:443", "https://shop.example", true),
            ("HTTPS://shop.example/", "https://shop.example", true),
            ("https://shop.example", "http://shop.example", false),
            ("https://shop.example", "https://shop.example:8443", false),
            ("https://*.shop.example", "https://www.shop.example", true),
            ("*.shop.example", "https://myshop.example", false),
            ("::1", "http://[::1]:81", true),
            ("[::1]:81", "http://[::1]:81", true),
            ("capacitor://localhost", "capacitor://localhost", true),
            ("null", "null", false),
        ] {
            let [entry, origin] =
                [entry, origin].map(|text| text.parse::<AllowedHost>().expect(text));
            assert_eq!(entry.includes(&origin), is_included, "{entry:?} {origin:?}");
        }
    }

    #[test]
    fn entries_that_would_not_match_as_written_are_refused() {
        for text in ["*", "*.", "a.*.b", "https://", "https://a/app", "a:port", "a:99999", "a@a"] {
            assert_eq!(text.parse::<AllowedHost>(), Err(InvalidAllowedHost), "{text}");
        }
    }
}

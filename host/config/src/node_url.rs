//! The URL of a node's ingress or admin API: `http://HOST:PORT`.

use std::{fmt, net::SocketAddr};

use http::Uri;

use crate::{
    InvalidValue,
    value::{SettingValue, TomlType},
};

/// The URL of one of a node's HTTP servers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd)]
pub struct NodeUrl {
    has_tls: bool,
    authority: String,
    /// A path prefix, for nodes behind a proxy: empty, or `/prefix`.
    prefix: String,
}

impl NodeUrl {
    /// Whether the scheme is `https`.
    pub fn has_tls(&self) -> bool {
        self.has_tls
    }

    fn scheme(&self) -> &str {
        if self.has_tls { "https" } else { "http" }
    }

    /// The host and port.
    pub fn authority(&self) -> &str {
        &self.authority
    }

    /// The URL of another server on the same host.
    pub fn with_port(&self, port: u16) -> Self {
        let with_port = self.authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']'));
        let host = with_port.map_or(self.authority.as_str(), |(host, _)| host);
        Self { has_tls: self.has_tls, authority: format!("{host}:{port}"), prefix: String::new() }
    }

    /// The path prefix: empty, or `/prefix`.
    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    /// The URL of a path on this server. The path must be percent-encoded.
    pub fn join(&self, path: &str) -> Result<Uri, http::Error> {
        let path = format!("{}{path}", self.prefix);
        Uri::builder()
            .scheme(self.scheme())
            .authority(self.authority.as_str())
            .path_and_query(path.as_str())
            .build()
    }
}

/// Several URLs, separated by commas.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd)]
pub struct NodeUrls(pub Vec<NodeUrl>);

impl SettingValue for NodeUrls {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        let urls = text.split(',').map(str::trim).filter(|url| !url.is_empty());
        urls.map(<NodeUrl as SettingValue>::parse).collect::<Result<_, _>>().map(Self)
    }

    fn to_text(&self) -> String {
        self.0.iter().map(NodeUrl::to_text).collect::<Vec<_>>().join(",")
    }
}

impl From<SocketAddr> for NodeUrl {
    fn from(address: SocketAddr) -> Self {
        Self { has_tls: false, authority: address.to_string(), prefix: String::new() }
    }
}

impl std::str::FromStr for NodeUrl {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        <Self as SettingValue>::parse(text)
    }
}

impl fmt::Display for NodeUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}{}", self.scheme(), self.authority, self.prefix)
    }
}

impl SettingValue for NodeUrl {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        let invalid = |reason: &str| {
            Err(format!("invalid URL {text:?}: {reason}; expected http://HOST:PORT").into())
        };
        let url = match text.split_once("://") {
            Some(("http" | "https", _)) => text.to_owned(),

            Some(_) => return invalid("unknown scheme"),
            None => format!("http://{text}"),
        };
        let Ok(uri) = url.parse::<Uri>() else { return invalid("not a URL") };
        let Some(authority) = uri.authority() else { return invalid("the host is missing") };
        if authority.host().is_empty() {
            return invalid("the host is missing");
        }
        if authority.as_str().contains('@') || uri.query().is_some() {
            return invalid("user names and query strings are not supported");
        }
        let prefix = uri.path().trim_end_matches('/').to_owned();
        Ok(Self {
            has_tls: url.starts_with("https:"),
            authority: authority.as_str().to_owned(),
            prefix,
        })
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scheme_and_prefix_are_optional() {
        for (text, url) in [
            ("http://127.0.0.1:8081", "http://127.0.0.1:8081"),
            ("127.0.0.1:8081", "http://127.0.0.1:8081"),
            ("https://a/", "https://a"),
            ("localhost", "http://localhost"),
            ("http://[::1]:8081/", "http://[::1]:8081"),
            ("http://proxy/stead/", "http://proxy/stead"),
        ] {
            assert_eq!(NodeUrl::parse(text).map(|url| url.to_text()).as_deref(), Ok(url), "{text}");
        }
        let url = NodeUrl::parse("http://proxy/stead/").expect("valid");
        assert_eq!(url.join("/types").expect("a URL").to_string(), "http://proxy/stead/types");
    }

    #[test]
    fn invalid_urls_are_refused() {
        for text in ["", "ftp://a", "http://", "http://u:p@a", "http://a/?x=1", "a b"] {
            assert!(NodeUrl::parse(text).is_err(), "{text:?}");
        }
    }
}

//! The authentication of callers: what a type requires, and what its entities learn.

use serde::{Deserialize, Serialize};

/// Which JSON Web Tokens the callers of a type must send.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Authentication {
    /// The required claim `iss`.
    pub issuer: String,
    /// A required value of the claim `aud`.
    pub audience: String,
    /// The issuer's public keys: a URL, or an absolute path on each node.
    pub jwks: String,
    /// The scope that allows reading the data of all entities: public events, consumer groups and views.
    #[serde(default = "default_read_scope")]
    pub read_scope: String,
}

/// An authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// The claim `sub`. It is never empty.
    pub subject: String,
    /// All claims, as a JSON object.
    pub claims: String,
}

impl Authentication {
    /// Returns what is wrong with the settings.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        if self.issuer.is_empty() || self.audience.is_empty() {
            return Some("issuer and audience must not be empty");
        }
        if self.read_scope.is_empty() || self.read_scope.contains(' ') {
            return Some("read-scope must be one word");
        }
        // Anyone on the network could replace keys that are fetched without TLS.
        let prefixes = ["/", "https://", "http://127.0.0.1:", "http://localhost:"];
        let has_user = self.jwks.starts_with("http:") && self.jwks.contains('@');
        (has_user || !prefixes.iter().any(|prefix| self.jwks.starts_with(prefix))).then_some(
            "jwks must be an absolute path, or start with https:// or http://localhost:PORT",
        )
    }
}

fn default_read_scope() -> String {
    "stead:read".into()
}

//! Tokens for the admin API. The cluster's secret signs them, so nodes store no list of operators.

use std::time::Duration;

use jsonwebtoken::{Algorithm, DecodingKey, Validation, get_current_timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    jwt::{self, TokenError},
    secret::{KeyPurpose, Secret},
};

/// What an operator may do. Each role includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Read everything, including the events of all entities.
    Read,
    /// Also act as the other cluster of a pair: follow this cluster, take over from it, and fence it.
    Standby,
    /// Also make changes.
    Operate,
}

/// The claims of an operator's token.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct OperatorToken {
    /// The operator's name, for the audit log.
    #[serde(rename = "sub")]
    pub name: String,
    /// What the operator may do.
    pub role: Role,
    /// When the token expires, in seconds since 1970.
    #[serde(rename = "exp")]
    pub expires_at_s: u64,
}

impl OperatorToken {
    /// A token that is valid from now on.
    #[must_use]
    pub fn new(name: &str, role: Role, lifetime: Duration) -> Self {
        Self {
            name: name.into(),
            role,
            expires_at_s: get_current_timestamp().saturating_add(lifetime.as_secs()),
        }
    }

    /// The time until the token expires.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        Duration::from_secs(self.expires_at_s.saturating_sub(get_current_timestamp()))
    }

    /// Returns the text that the operator sends.
    #[must_use]
    pub fn sign(&self, secret: &Secret) -> String {
        jwt::sign(self, &secret.primary_key(KeyPurpose::OperatorTokens))
    }

    /// Checks the text that an operator has sent.
    ///
    /// # Errors
    /// If the token is malformed, has expired, or was signed with another secret.
    pub fn verify(token: &str, secret: &Secret) -> Result<Self, TokenError> {
        let keys: Vec<_> = secret
            .accepted_keys(KeyPurpose::OperatorTokens)
            .flat_map(|key| DecodingKey::from_secret(&key))
            .collect();
        let mut validation = Validation::new(Algorithm::HS256);
        validation.leeway = 0;
        jwt::verify(token, &keys, &validation)
    }
}

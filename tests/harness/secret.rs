//! The `cluster.secret` of the nodes in tests.

use std::time::Duration;

use stead_auth::{OperatorToken, Role};

/// The secret.
pub const SECRET: &str = "the secret of all nodes in the tests";

/// A token that allows changes.
#[must_use]
pub fn operator_token() -> String {
    OperatorToken::new("test", Role::Operate, Duration::from_secs(86_400))
        .sign(&SECRET.parse().expect("a secret"))
}

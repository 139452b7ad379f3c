//! Authentication of nodes, operators, callers and HTTPS servers.
//!
//! The keys of nodes and the tokens of operators are derived from the cluster's [`Secret`]. Callers get their tokens from
//! an identity provider, and [`CallerTokens`] verifies them with its public keys. [`HttpClient`] sends all
//! HTTP requests of the program.
#![forbid(unsafe_code)]

mod caller_tokens;
mod cipher;
mod http_client;
mod https;
mod jwt;
mod key_set;
mod operator_token;
mod secret;

pub use caller_tokens::{CallerTokens, VerifiedCaller};
pub use cipher::Cipher;
pub use http_client::{AddressCheck, ForbiddenAddress, HttpClient, HttpClientOptions, Proxies};
pub use https::{crypto_provider, tls_client};
pub use jwt::TokenError;
pub use operator_token::{OperatorToken, Role};
pub use secret::{InvalidSecret, KeyPurpose, Secret};

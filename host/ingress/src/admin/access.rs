//! Who may use the admin API.

use std::{net::IpAddr, time::Duration};

use http::{HeaderMap, Method, Request};
use stead_auth::{OperatorToken, Role};

use crate::{AdminOptions, bearer_token, problem::Problem};

/// Identifies the operator. A token is checked on loopback, too, so that the audit log has the operator's name.
pub fn authenticate(
    options: &AdminOptions,
    headers: &HeaderMap,
    peer: IpAddr,
) -> Result<OperatorToken, Problem> {
    match (bearer_token::find(headers), &options.secret) {
        (Some(token), Some(secret)) => {
            OperatorToken::verify(token, secret).map_err(bearer_token::refused)
        }
        _ if peer.is_loopback() && options.trusts_loopback => {
            Ok(OperatorToken::new("(loopback)", Role::Operate, Duration::MAX))
        }
        _ => Err(bearer_token::missing(
            "the admin API needs a token: create one with `stead token`, and set STEAD_ADMIN_TOKEN",
        )),
    }
}

/// Whether a request can change anything. `reads` are the operations that can't.
///
/// This precedes routing, so a change with an unknown path or method is refused and audited, too.
pub fn is_change<B>(request: &Request<B>, reads: &[(Method, String)]) -> bool {
    let segments: Vec<_> = request.uri().path().split('/').collect();
    let matches = |template: &str| {
        template.split('/').count() == segments.len()
            && template
                .split('/')
                .zip(&segments)
                .all(|(part, segment)| part.starts_with('{') || part == *segment)
    };
    !matches!(*request.method(), Method::GET | Method::HEAD)
        && !reads.iter().any(|(method, path)| method == request.method() && matches(path))
}

/// Checks that an operator may make changes.
pub fn authorize_change(operator: &OperatorToken) -> Result<(), Problem> {
    match operator.role {
        Role::Operate => Ok(()),
        Role::Read => Err(bearer_token::forbidden(
            "the token has the role read; changes need the role operate",
        )),
        Role::Standby => Err(bearer_token::forbidden(
            "the token has the role standby; changes need the role operate",
        )),
    }
}

/// Checks that a client may act as the other cluster of a pair.
pub fn authorize_peer(operator: &OperatorToken) -> Result<(), Problem> {
    match operator.role >= Role::Standby {
        true => Ok(()),
        false => Err(bearer_token::forbidden(
            "the token has the role read; the other cluster of a pair needs the role standby",
        )),
    }
}

//! Tells clients where they get a token: the status `401`, and the metadata of a protected resource (RFC 9728).

use std::collections::BTreeSet;

use http::{
    HeaderMap, HeaderValue, Method, Request, Response, Uri, header, request::Parts, uri::Authority,
};
use serde_json::json;

use super::{PATH, offered};
use crate::{
    bearer_token,
    entity::{
        Ingress, access, ingress_body::IngressBody, type_entry::TypeEntry, type_table::TypeTable,
    },
    problem::Problem,
};

const METADATA_PATH: &str = "/.well-known/oauth-protected-resource";
/// Selects the issuer of one type.
const TYPE_PARAMETER: &str = "type=";

/// Verifies the caller's token, if the type needs one.
pub async fn authenticate(
    ingress: &Ingress,
    table: &TypeTable,
    entry: &TypeEntry,
    head: &Parts,
) -> Result<(), Problem> {
    let token = bearer_token::find(&head.headers);
    let problem = match access::authenticate(table, &entry.entity_type, token).await {
        Err(problem) if problem.has_header(&header::WWW_AUTHENTICATE) => problem,
        result => return result.map(drop),
    };
    let mut url = format!("{}{METADATA_PATH}{PATH}", origin(ingress, &head.uri, &head.headers));
    // Clients use the first issuer of a list.
    if issuers(offered(table)).len() > 1 {
        url = format!("{url}?{TYPE_PARAMETER}{}", entry.entity_type);
    }
    let error = if token.is_some() { r#"error="invalid_token", "# } else { "" };
    Err(match HeaderValue::try_from(format!(r#"Bearer {error}resource_metadata="{url}""#)) {
        Ok(challenge) => problem.replacing_header(header::WWW_AUTHENTICATE, challenge),
        Err(_) => problem,
    })
}

/// Responds with the metadata. `None` for other requests, and if no tool needs a token.
pub fn resource_metadata<B>(
    ingress: &Ingress,
    request: &Request<B>,
) -> Option<Response<IngressBody>> {
    let resource_path = request.uri().path().strip_prefix(METADATA_PATH)?;
    if !matches!(resource_path, "" | PATH)
        || !matches!(*request.method(), Method::GET | Method::HEAD)
    {
        return None;
    }
    let table = ingress.type_table.get(ingress.service.types());
    let selected = request.uri().query().and_then(|query| query.strip_prefix(TYPE_PARAMETER));
    let is_selected =
        |entry: &&TypeEntry| selected.is_none_or(|name| name == entry.entity_type.as_str());
    let issuers =
        Some(issuers(offered(&table).filter(is_selected))).filter(|all| !all.is_empty())?;
    let metadata = json!({
        "resource": format!("{}{resource_path}", origin(ingress, request.uri(), request.headers())),
        "authorization_servers": issuers,
        "bearer_methods_supported": ["header"],
    });
    Some(IngressBody::response("application/json", metadata.to_string()))
}

fn issuers<'a>(types: impl Iterator<Item = &'a TypeEntry>) -> BTreeSet<&'a str> {
    types.filter_map(|entry| Some(entry.tokens.as_ref()?.settings().issuer.as_str())).collect()
}

/// The scheme and host that the client has used. They decide nothing here, so a proxy's headers can be trusted.
fn origin(ingress: &Ingress, uri: &Uri, headers: &HeaderMap) -> String {
    let first = |name: &str| headers.get(name)?.to_str().ok()?.split(',').next().map(str::trim);
    let authority = |name| first(name)?.parse::<Authority>().ok();
    let host = authority("x-forwarded-host")
        .or_else(|| uri.authority().cloned())
        .or_else(|| authority("host"));
    let has_tls = first("x-forwarded-proto").map_or(ingress.has_tls, |scheme| scheme == "https");
    format!(
        "{}://{}",
        if has_tls { "https" } else { "http" },
        host.as_ref().map_or("localhost", Authority::as_str)
    )
}

//! Translates calls of other protocols to requests for the standard routes, so that the same checks and limits apply.

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, header};
use http_body_util::{BodyExt as _, Full};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::{
    Ingress, request, target,
    type_entry::{OperationKind, TypeEntry},
    type_table::reload_types,
};
use crate::problem::Problem;

/// A command or query that has arrived by gRPC or MCP.
pub struct Call<'a> {
    pub entity_type: &'a TypeEntry,
    pub id: &'a str,
    pub operation: &'a str,
    /// The headers of the original request.
    pub headers: HeaderMap,
    pub argument: Vec<u8>,
}

/// Finds a deployed type.
pub fn find_type(ingress: &Ingress, name: &str) -> Result<Arc<TypeEntry>, Problem> {
    let table = ingress.type_table.get(ingress.service.types());
    match target::find_type(&table, name) {
        Ok(entry) => Ok(Arc::clone(entry)),
        Err(_) => target::find_type(&*reload_types(ingress, &table)?, name).cloned(),
    }
}

/// Makes a call, and returns the reply with its headers.
pub async fn call(ingress: &Ingress, call: Call<'_>) -> Result<Response<Bytes>, Problem> {
    let Call { entity_type, id, operation, mut headers, argument } = call;
    for name in [
        header::CONTENT_TYPE.as_str(),
        header::CONTENT_LENGTH.as_str(),
        header::CONTENT_ENCODING.as_str(),
        "prefer",
    ] {
        headers.remove(name);
    }
    let is_query =
        entity_type.operation(operation).is_some_and(|entry| entry.kind == OperationKind::Query);
    let id = target::entity_id(id)?;
    let path = format!(
        "/entities/{}/{}/{operation}",
        entity_type.entity_type,
        utf8_percent_encode(id.as_str(), NON_ALPHANUMERIC)
    );
    let request =
        Request::builder().method(if is_query { Method::GET } else { Method::POST }).uri(path);
    let request = request.body(Full::new(Bytes::from(argument)));
    let mut request =
        request.map_err(|error| Problem::bad_request("malformed-path", error.to_string()))?;
    *request.headers_mut() = headers;
    let (head, body) = request::handle(ingress, request).await?.into_parts();
    let Ok(body) = body.collect().await;
    Ok(Response::from_parts(head, body.to_bytes()))
}

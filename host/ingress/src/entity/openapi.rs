//! `GET /openapi.json` for all types, `/openapi/{type}.json` for one, and the page `/openapi` to try them.

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};

use super::{
    Ingress, ingress_body::IngressBody, target, type_entry::TypeEntry, type_table::reload_types,
};
use crate::problem::Problem;

const PAGE: &str = include_str!("openapi.html");
const PAGE_POLICY: &str = "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; frame-ancestors 'none'";

/// Whether this module serves a path.
pub fn serves(path: &str) -> bool {
    path.strip_prefix("/openapi")
        .is_some_and(|rest| matches!(rest, "" | ".json") || rest.starts_with('/'))
}

/// Responds with a document or the page.
pub fn handle(
    ingress: &Ingress,
    method: &Method,
    path: &str,
) -> Result<Response<IngressBody>, Problem> {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", "use GET")
            .allow("GET, HEAD"));
    }
    let Some(path) = path.strip_suffix(".json") else {
        let mut page = IngressBody::response("text/html; charset=utf-8", PAGE);
        page.headers_mut()
            .insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(PAGE_POLICY));
        return Ok(page);
    };
    let table = reload_types(ingress, &ingress.type_table.get(ingress.service.types()))?;
    let json = match path.strip_prefix("/openapi/") {
        None => {
            table.openapi.get_or_init(|| document("Stead", &table.entries().collect::<Vec<_>>()))
        }
        Some(name) => {
            let entry =
                table.collection(name).map_or_else(|| target::find_type(&table, name), Ok)?;
            entry.openapi.get_or_init(|| document(name, &[entry]))
        }
    };
    Ok(IngressBody::response("application/json", json.clone()))
}

fn document(title: &str, types: &[&TypeEntry]) -> Bytes {
    let version: u64 = types.iter().map(|entry| u64::from(entry.deployed.version.0)).sum();
    let interfaces: Vec<_> = types.iter().map(|entry| entry.interface()).collect();
    stead_schemas::openapi::document(title, &version.to_string(), &interfaces).to_string().into()
}

//! The keys of collections, at `/collections/{name}/{key}`, and their listing at `/collections/{name}`.
//!
//! The prefix is not reserved. A path that names no deployed collection may be a custom route.

mod follow;
mod parameters;
mod read;
mod update;

use std::{sync::Arc, time::Instant};

use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, request::Parts};
use hyper::body::Incoming;
use stead_api::CollectionError;
use stead_model::{EntityType, checked_name};
use stead_telemetry::RequestSpan;

use super::{
    Ingress, headers,
    ingress_body::IngressBody,
    reconnection,
    request::options_response,
    target,
    type_table::{TypeTable, reload_types},
};
use crate::{
    monitoring::request_metrics, percent, problem::Problem, server_sent_events, service_errors,
};

/// The prefix of the paths.
pub const PREFIX: &str = "/collections/";
/// The token that says what a caller has seen.
const CONTEXT: HeaderName = HeaderName::from_static("stead-context");

/// A deployed collection that a path names.
pub struct FoundCollection {
    name: EntityType,
    /// The table that has the collection.
    table: Arc<TypeTable>,
}

/// The collection that a path names. `None` if it is another path.
pub fn find(ingress: &Ingress, path: &str) -> Option<Result<FoundCollection, Problem>> {
    let (name, _) = split(path)?;
    let name = percent::decode(name).unwrap_or(name.into());
    let find_in = |table: Arc<TypeTable>| match table.collection(&name) {
        Some(entry) => Ok(FoundCollection { name: entry.entity_type.clone(), table }),
        None => Err(table),
    };
    match find_in(ingress.type_table.get(ingress.service.types())) {
        Ok(found) => Some(Ok(found)),
        Err(table) if table.custom_routes.methods(path).is_some() => None,
        Err(table) => Some(
            reload_types(ingress, &table)
                .and_then(|table| find_in(table).map_err(|table| unknown(&name, &table))),
        ),
    }
}

/// Handles a request for what [`find`] has returned.
pub async fn handle(
    ingress: &Arc<Ingress>,
    request: Request<Incoming>,
    found: Result<FoundCollection, Problem>,
) -> Result<Response<IngressBody>, Problem> {
    if request.method() == Method::GET && server_sent_events::is_accepted(request.headers()) {
        let stream = async { follow::start(ingress, &request, found?).await };
        return stream.await.or_else(|problem| reconnection(problem, &request));
    }
    let (found, received_at, (head, body)) = (found?, Instant::now(), request.into_parts());
    let key = key_in(head.uri.path())?;
    let span = RequestSpan::start(&mut headers::trace(&head.headers), || {
        let key = if key.is_some() { "/{key}" } else { "" };
        format!("{} {PREFIX}{}{key}", head.method, found.name)
    });
    let result = dispatch(ingress, &found, key, &head, body).await;
    let status = result.as_ref().map_or_else(Problem::status, Response::status);
    request_metrics::record(found.name, !head.method.is_safe(), status, received_at.elapsed());
    if let Some(span) = span {
        span.end(status);
    }
    result
}

async fn dispatch(
    ingress: &Ingress,
    found: &FoundCollection,
    key: Option<Arc<str>>,
    head: &Parts,
    body: Incoming,
) -> Result<Response<IngressBody>, Problem> {
    let has_key = key.is_some();
    match (&head.method, key) {
        (&Method::GET | &Method::HEAD, Some(key)) => read::value(ingress, found, key, head).await,
        (&Method::GET | &Method::HEAD, None) => read::list(ingress, found, head).await,
        (method @ (&Method::POST | &Method::PUT | &Method::DELETE), Some(key))
            if method != Method::PUT || found.takes_put() =>
        {
            update::apply(ingress, found, key, head, body).await
        }
        (&Method::OPTIONS, _) => {
            Ok(options_response(found.methods(has_key)).map(IngressBody::Complete))
        }
        (method, _) => {
            let name = &found.name;
            let detail =
                format!("{method} is not supported here; POST an update to {PREFIX}{name}/KEY");
            Err(target::wrong_method(detail, found.methods(has_key)))
        }
    }
}

impl FoundCollection {
    fn takes_put(&self) -> bool {
        self.table.collection(self.name.as_str()).is_some_and(|entry| entry.interface().takes_put())
    }

    /// The methods of a path, in the format of `Allow`.
    fn methods(&self, has_key: bool) -> &'static str {
        match (has_key, self.takes_put()) {
            (true, true) => "GET, HEAD, POST, PUT, DELETE, OPTIONS",
            (true, false) => "GET, HEAD, POST, DELETE, OPTIONS",
            (false, _) => "GET, HEAD, OPTIONS",
        }
    }
}

/// The name and the key in a path, still percent-encoded.
fn split(path: &str) -> Option<(&str, Option<&str>)> {
    let rest = path.strip_prefix(PREFIX)?;
    Some(rest.split_once('/').map_or((rest, None), |(name, key)| (name, Some(key))))
}

/// The key in a path. `None` if the path ends with the collection.
fn key_in(path: &str) -> Result<Option<Arc<str>>, Problem> {
    let Some((_, Some(key))) = split(path) else { return Ok(None) };
    if key.contains('/') {
        let detail = "the path is /collections/NAME/KEY; a slash in a key is %2F";
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail));
    }
    let key = checked_name("key", &target::decode("the key", key)?);
    key.map(Some).map_err(|error| Problem::bad_request("malformed-id", error.to_string()))
}

fn unknown(name: &str, table: &TypeTable) -> Problem {
    let error = match EntityType::new(name) {
        Ok(name) if table.entity_type(name.as_str()).is_none() => {
            CollectionError::UnknownCollection(name).to_string()
        }
        Ok(name) => format!("{name} is no collection; its entities are at /entities/{name}/…"),
        Err(_) => format!(
            "there is no collection {:?}; `stead deploy --collection NAME --kind KIND` creates one",
            target::truncate(name)
        ),
    };
    service_errors::unknown_collection_problem(error, &table.collection_names)
}

/// The header with a context that the service has returned.
fn context_header(context: String) -> (HeaderName, HeaderValue) {
    (CONTEXT, HeaderValue::try_from(context).expect("a context is visible ASCII"))
}

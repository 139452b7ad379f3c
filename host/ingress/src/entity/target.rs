//! Resolves a request's method and path to a command or query of an entity.

use std::sync::Arc;

use http::{Method, StatusCode};
use stead_model::{Address, AddressError, EntityId, topic};

use super::{
    type_entry::{OperationEntry, OperationKind, TypeEntry},
    type_table::TypeTable,
};
use crate::{arguments::Field, percent, problem::Problem, service_errors};

/// The maximum length of a path with its query string.
const URI_BYTES_MAX: usize = 16 << 10;

/// The prefix of the standard routes, which every type has.
const PREFIX: &str = "/entities/";
/// The prefix of the routes that publish to a topic.
const TOPICS_PREFIX: &str = "/topics/";

/// The target of a request.
pub enum Target<'a> {
    /// A command or query.
    Operation {
        /// The entity.
        address: Address,
        /// The command or query.
        operation: &'a Arc<OperationEntry>,
        /// Fields of the argument that are parameters of the path.
        fields: Vec<Field>,
    },
    /// An `OPTIONS` request, and the methods to list in `Allow`.
    Options(String),
}

/// Resolves the target of a request.
pub fn resolve<'a>(
    table: &'a TypeTable,
    method: &Method,
    uri: &http::Uri,
) -> Result<Target<'a>, Problem> {
    let size = uri.path().len() + uri.query().map_or(0, str::len);
    if size > URI_BYTES_MAX {
        return Err(uri_too_long(format!(
            "the URL has {size} bytes; the maximum is {URI_BYTES_MAX}"
        )));
    }
    if let Some(rest) = uri.path().strip_prefix(TOPICS_PREFIX) {
        return resolve_topic(table, method, rest);
    }
    match uri.path().strip_prefix(PREFIX) {
        Some(rest) => resolve_standard_route(table, method, rest),
        None => resolve_custom_route(table, method, uri.path()),
    }
}

/// Resolves `{type}/{id}/{name}` behind `/entities/`.
fn resolve_standard_route<'a>(
    table: &'a TypeTable,
    method: &Method,
    rest: &str,
) -> Result<Target<'a>, Problem> {
    let mut segments = rest.split('/');
    let (Some(entity_type), Some(id), Some(name), None) =
        (segments.next(), segments.next(), segments.next(), segments.next())
    else {
        if let Some(entry) = rest.split('/').next().and_then(|name| table.collection(name)) {
            return Err(service_errors::no_entities_problem(&entry.entity_type));
        }
        return Err(unknown_route(
            table,
            "the path is /entities/TYPE/ID/NAME; a slash in an id is %2F",
        ));
    };
    let entity_type = find_type(table, &decode("the type", entity_type)?)?;
    let operation = find_operation(entity_type, method, &decode("the name", name)?)?;
    let allowed_methods = match operation.kind {
        OperationKind::Command => "POST, OPTIONS",
        OperationKind::Query => "GET, HEAD, OPTIONS",
    };
    let method_fits = match *method {
        Method::OPTIONS => return Ok(Target::Options(allowed_methods.into())),
        Method::POST => operation.kind == OperationKind::Command,
        Method::GET | Method::HEAD => operation.kind == OperationKind::Query,
        _ => false,
    };
    if !method_fits {
        let detail = match operation.kind {
            OperationKind::Command => format!("{} is a command: use POST", operation.name),
            OperationKind::Query => format!("{} is a query: use GET", operation.name),
        };
        return Err(wrong_method(detail, allowed_methods));
    }
    let id = entity_id(&decode("the id", id)?)?;
    let address = Address::new(entity_type.entity_type.clone(), id);
    Ok(Target::Operation { address, operation, fields: Vec::new() })
}

/// Resolves `{topic}` or `{topic}/{key}` behind `/topics/`.
fn resolve_topic<'a>(
    table: &'a TypeTable,
    method: &Method,
    rest: &str,
) -> Result<Target<'a>, Problem> {
    let (name, key) = rest.split_once('/').unwrap_or((rest, topic::DEFAULT_KEY));
    find_topic(table, name)?;
    resolve_standard_route(
        table,
        method,
        &format!("{name}/{}/{}", key.trim_end_matches('/').replace('/', "%2F"), topic::PUBLISH),
    )
}

/// Resolves a route that a type's manifest defines.
fn resolve_custom_route<'a>(
    table: &'a TypeTable,
    method: &Method,
    path: &str,
) -> Result<Target<'a>, Problem> {
    let Some(found) = table.custom_routes.find(method, path) else {
        if path == "*" && *method == Method::OPTIONS {
            return Ok(Target::Options("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS".into()));
        }
        return match table.custom_routes.methods(path) {
            Some(methods) if *method == Method::OPTIONS => Ok(Target::Options(methods)),
            Some(methods) => Err(wrong_method(
                format!("{method} is not supported here; use {methods}"),
                &methods,
            )),
            None => Err(unknown_route(table, "nothing is served at this path")),
        };
    };
    let operation = &found.target.operation;
    let mut id = None;
    let mut fields = Vec::new();
    for (name, value) in found.parameters.iter() {
        let value = decode(name, value)?;
        if name == "id" {
            id = Some(entity_id(&value)?);
        } else {
            let json = operation.fields.convert(name, &[&value]);
            fields.push((name.to_owned(), json.map_err(super::argument::malformed)?));
        }
    }
    let id = id.ok_or_else(|| unknown_route(table, "this route has no {id}"))?;
    let address = Address::new(found.target.entity_type.entity_type.clone(), id);
    Ok(Target::Operation { address, operation, fields })
}

/// Finds a type that has entities.
pub(super) fn find_type<'a>(
    table: &'a TypeTable,
    name: &str,
) -> Result<&'a Arc<TypeEntry>, Problem> {
    match table.entity_type(name) {
        Some(entry) if entry.deployed.is_collection() => {
            Err(service_errors::no_entities_problem(&entry.entity_type))
        }
        Some(entry) => Ok(entry),
        None => {
            let text = format!("no entity type {:?} is deployed", truncate(name));
            Err(service_errors::unknown_type_problem(text, &table.type_names))
        }
    }
}

pub(super) fn find_topic<'a>(
    table: &'a TypeTable,
    name: &str,
) -> Result<&'a Arc<TypeEntry>, Problem> {
    table.entity_type(name).filter(|entry| entry.is_topic).ok_or_else(|| {
        let detail = format!(
            "there is no topic {:?}; `stead deploy --topic NAME` creates a topic",
            truncate(name)
        );
        Problem::new(StatusCode::NOT_FOUND, "unknown-topic", detail)
    })
}

pub(super) fn find_operation<'a>(
    entity_type: &'a TypeEntry,
    method: &Method,
    name: &str,
) -> Result<&'a Arc<OperationEntry>, Problem> {
    entity_type.operation(name).ok_or_else(|| {
        let (kind, what, known) = match *method {
            Method::GET | Method::HEAD => ("unknown-query", "query", &entity_type.queries),
            _ => ("unknown-command", "command", &entity_type.commands),
        };
        let known_names =
            if known.is_empty() { "none".into() } else { service_errors::join_names(known) };
        let detail = format!(
            "{} has no {what} {:?}; it has {known_names}",
            entity_type.entity_type,
            truncate(name)
        );
        Problem::new(StatusCode::NOT_FOUND, kind, detail).with("known", known)
    })
}

pub(super) fn entity_id(text: &str) -> Result<EntityId, Problem> {
    EntityId::new(text).map_err(|error| match error {
        AddressError::IdTooLong(_) => uri_too_long(error.to_string()),
        AddressError::Type
        | AddressError::IdEmpty
        | AddressError::IdControl(_)
        | AddressError::NoSlash => Problem::bad_request("malformed-id", error.to_string()),
    })
}

pub(super) fn decode<'a>(what: &str, text: &'a str) -> Result<std::borrow::Cow<'a, str>, Problem> {
    percent::decode(text).map_err(|error| {
        Problem::bad_request("malformed-path", format!("{what} in the path {}", error.reason()))
    })
}

fn uri_too_long(detail: String) -> Problem {
    Problem::new(StatusCode::URI_TOO_LONG, "uri-too-long", detail)
}

pub(super) fn wrong_method(detail: String, allowed_methods: &str) -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
        .allow(allowed_methods)
}

fn unknown_route(table: &TypeTable, detail: &str) -> Problem {
    let common = ["POST /entities/{type}/{id}/{command}", "GET /entities/{type}/{id}/{query}"];
    let collections =
        (!table.collection_names.is_empty()).then_some("GET, POST /collections/{name}/{key}");
    let custom_routes = table.custom_routes.known_routes.iter().map(String::as_str);
    let known: Vec<&str> =
        common.into_iter().chain(collections).chain(custom_routes).take(100).collect();
    Problem::new(StatusCode::NOT_FOUND, "unknown-route", detail).with("known", &known)
}

/// Shortens a caller's text for an error message.
pub(super) fn truncate(text: &str) -> String {
    text.chars().take(80).collect()
}

//! Builds an operation's argument from the path, the query string and the body.

use bytes::Bytes;
use stead_model::text_encoding::without_byte_order_mark;

use super::type_entry::{OperationEntry, OperationKind};
use crate::{
    arguments::{self, ArgumentError, Field, QueryArgument},
    json::{self, JsonError},
    problem::Problem,
    request_body::BufferedBody,
};

/// The parsers of some languages would overflow their stack, which discards the instance with all its entities.
const DEPTH_MAX: usize = 64;

/// Builds the argument. `path_fields` are the parameters of a custom route.
pub fn build(
    operation: &OperationEntry,
    path_fields: Vec<Field>,
    query: Option<&str>,
    body: BufferedBody,
) -> Result<BufferedBody, Problem> {
    let unmarked = without_byte_order_mark(&body.bytes);
    let body = match operation.takes_json && unmarked.len() < body.bytes.len() {
        true => {
            let unmarked = body.bytes.slice_ref(unmarked);
            body.with_bytes(unmarked)
        }
        false => body,
    };
    let argument = combine(operation, path_fields, query, body)?;
    check_depth(operation, &argument.bytes)?;
    Ok(argument)
}

/// Checks an argument that is given as bytes, without a path or a query string.
pub fn check_bytes(operation: &OperationEntry, bytes: &[u8]) -> Result<(), Problem> {
    if operation.takes_json && !bytes.is_empty() {
        json::check(bytes).map_err(|error| malformed_body(&error))?;
    }
    Ok(())
}

/// Checks the nesting of an argument that the entity may parse as JSON.
pub fn check_depth(operation: &OperationEntry, argument: &[u8]) -> Result<(), Problem> {
    let may_be_parsed = operation.takes_json || operation.request_type.is_empty();
    if may_be_parsed && json::is_deeper_than(argument, DEPTH_MAX) {
        return Err(Problem::bad_request(
            "malformed-body",
            format!("the JSON has more than {DEPTH_MAX} levels"),
        ));
    }
    Ok(())
}

fn combine(
    operation: &OperationEntry,
    path_fields: Vec<Field>,
    query: Option<&str>,
    body: BufferedBody,
) -> Result<BufferedBody, Problem> {
    let query = query.filter(|query| !query.is_empty());
    let fields = match query {
        None if path_fields.is_empty() => {
            return check_bytes(operation, &body.bytes).map(|()| body);
        }
        None => path_fields,
        Some(query) => {
            check_takes_query_string(operation, &body)?;
            match arguments::parse_query_string(query, &operation.fields).map_err(malformed)? {
                QueryArgument::Fields(fields) => join_fields(path_fields, fields)?,
                QueryArgument::Whole(argument) if path_fields.is_empty() => {
                    return Ok(body.with_bytes(Bytes::from(argument)));
                }
                QueryArgument::Whole(_) => {
                    return Err(malformed(ArgumentError(
                        "`args` is the whole argument, but the path has a part of it".into(),
                    )));
                }
            }
        }
    };
    let merged = arguments::merge(fields, &body.bytes).map_err(malformed)?;
    Ok(body.with_bytes(Bytes::from(merged)))
}

/// Only a query with a JSON argument takes a query string, and only without a body.
fn check_takes_query_string(
    operation: &OperationEntry,
    body: &BufferedBody,
) -> Result<(), Problem> {
    let name = &operation.name;
    let reason = if operation.kind == OperationKind::Command {
        format!("{name} is a command, and takes its argument in the body, not in a query string")
    } else if !body.bytes.is_empty() {
        "there is a query string and a body; give the argument in one of them".into()
    } else if operation.request_type.is_empty() {
        format!("{name} takes no argument")
    } else if !operation.takes_json {
        format!("{name} takes {}; send it as the body", operation.request_type)
    } else {
        return Ok(());
    };
    Err(malformed(ArgumentError(reason)))
}

fn join_fields(mut path: Vec<Field>, query: Vec<Field>) -> Result<Vec<Field>, Problem> {
    if let Some((name, _)) = query.iter().find(|(name, _)| path.iter().any(|(p, _)| p == name)) {
        return Err(malformed(ArgumentError(format!(
            "{name} is in the path and in the query string; give it in one of them"
        ))));
    }
    path.extend(query);
    Ok(path)
}

/// `400` for an argument that can't be built from the URL.
pub fn malformed(error: ArgumentError) -> Problem {
    Problem::bad_request("malformed-argument", error.0)
}

fn malformed_body(error: &JsonError) -> Problem {
    Problem::malformed_body(format!("the body is not JSON: {error}"), error)
}

//! Handles one request: a command, a query, or `OPTIONS`.

use std::{
    fmt::Display,
    future::Future,
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Response, StatusCode, header::ALLOW};
use http_body_util::Full;
use hyper::body::Body;
use stead_api::{CallError, CommandReply, Freshness, LocalReply};
use stead_model::{Address, Attempt, Command, EntityType, Origin, Query, RequestId, TimestampMs};
use stead_telemetry::{RequestSpan, trace_state};

use super::{
    Ingress, access, argument, deferred, headers, local_reads, producer,
    reply::reply_response,
    target::{self, Target},
    type_entry::{OperationEntry, OperationKind},
    type_table::{TypeTable, reload_types},
};
use crate::{
    bearer_token,
    monitoring::request_metrics,
    problem::{Problem, REQUEST_ID},
    service_errors,
};

/// The entity's last sequence number after a command.
const SEQUENCE: HeaderName = HeaderName::from_static("stead-sequence");
/// `true` if the reply was recorded for an earlier request with the same idempotency key.
pub const REPLAYED: HeaderName = HeaderName::from_static("stead-replayed");
/// The ingress address of the node that leads the entity, if that is another node.
const LEADER: HeaderName = HeaderName::from_static("stead-leader");

/// The service itself responds within a call's deadline. If no response has come
/// this long after the deadline, the caller gets an error all the same.
const RESPONSE_GRACE: Duration = Duration::from_secs(1);

/// Handles a request.
pub async fn handle(
    ingress: &Ingress,
    request: Request<impl Body<Data = Bytes, Error: Display> + Unpin>,
) -> Result<Response<Full<Bytes>>, Problem> {
    let (received_at, mut called) = (Instant::now(), None);
    let result = call_entity(ingress, request, received_at, &mut called).await;
    if let Some((entity_type, kind)) = called {
        let status = result.as_ref().map_or_else(Problem::status, Response::status);
        request_metrics::record(
            entity_type,
            kind == OperationKind::Command,
            status,
            received_at.elapsed(),
        );
    }
    if ingress.options.shows_failure_details {
        result
    } else {
        result.map_err(Problem::without_failure_details)
    }
}

/// Sets `called` as soon as the request is known to name a deployed operation.
async fn call_entity(
    ingress: &Ingress,
    request: Request<impl Body<Data = Bytes, Error: Display> + Unpin>,
    received_at: Instant,
    called: &mut Option<(EntityType, OperationKind)>,
) -> Result<Response<Full<Bytes>>, Problem> {
    let (head, body) = request.into_parts();
    if let Some(path) = deferred::result_path(head.uri.path()) {
        let (address, request_id) = path?;
        return deferred::result(ingress, &head.method, &head.headers, address, request_id).await;
    }
    let table = ingress.type_table.get(ingress.service.types());
    let reloaded;
    let (table, target) = match target::resolve(&table, &head.method, &head.uri) {
        Err(problem) if problem.status() == StatusCode::NOT_FOUND => {
            reloaded = reload_types(ingress, &table)?;
            (&reloaded, target::resolve(&reloaded, &head.method, &head.uri)?)
        }
        target => (&table, target?),
    };
    let (address, operation, path_fields) = match target {
        Target::Operation { address, operation, fields } => (address, operation, fields),
        Target::Options(methods) => return Ok(options_response(&methods)),
    };
    *called = Some((address.entity_type.clone(), operation.kind));
    let caller =
        access::authenticate(table, &address.entity_type, bearer_token::find(&head.headers))
            .await?;
    let principal = caller.as_ref().map(|caller| Arc::clone(&caller.principal));
    let limits = &ingress.options.requests;
    let deadline = received_at + headers::timeout(&head.headers, limits.deadline_ms_max)?;
    if !body.is_end_stream() {
        headers::check_content(&head.headers, &operation.name, &operation.request_type)?;
    }
    let (caller_key, freshness) = match operation.kind {
        OperationKind::Command => (headers::request_id(&head.headers)?, None),
        OperationKind::Query => (None, local_reads::freshness(&head.headers)?),
    };
    let produced = match operation.kind {
        OperationKind::Command => producer::of_request(&head.headers)?,
        OperationKind::Query => None,
    };
    let mut trace = headers::trace(&head.headers);
    let has_traceparent = trace.is_some();
    let is_deferred = deferred::is_preferred(&head.headers);
    let body = ingress.body_budget.read(&head.headers, body, limits.body_bytes_max).await?;
    // Holds its part of the body budget until the entity has replied.
    let argument = argument::build(operation, path_fields, head.uri.query(), body)?;
    let (name, body) = (operation.name.clone(), argument.bytes.clone());
    let span = RequestSpan::start(&mut trace, || {
        format!("{} /entities/{}/{{id}}/{name}", head.method, address.entity_type)
    });
    if let Some(trace) =
        trace.filter(|_| has_traceparent && operation.kind == OperationKind::Command)
    {
        trace_state::receive(trace.trace_id, &head.headers);
    }
    // Its parts share the connection's read buffer, which can now be used again.
    drop(head);
    let entity = address.clone();
    let mut result = match (operation.kind, produced) {
        (_, Some((producer, sequence))) => {
            let producer = producer::stored_name(producer, caller.as_ref());
            let (request_id, origin) = producer::identify(producer, sequence);
            let command = Command { address, name, body, request_id, origin, trace, principal };
            // Boxed, so that other requests don't reserve memory for it.
            match Box::pin(producer::call(ingress, command, deadline)).await {
                Ok(Some(reply)) => Ok(command_response(operation, reply)),
                Ok(None) => Ok(producer::duplicate_response()),
                Err(error) => Err(producer::problem(error, &table.type_names)),
            }
        }
        (OperationKind::Command, None) => {
            if is_deferred {
                deferred::check_size(&body)?;
            }
            let attempt =
                if caller_key.is_none() { Attempt::First } else { Attempt::MaybeRepeated };
            let origin = if is_deferred {
                Origin::DeferringClient(attempt)
            } else {
                Origin::Client(attempt)
            };
            let request_id = caller_key.unwrap_or_else(generate_request_id);
            let command = Command {
                address,
                name,
                body,
                request_id: caller.map_or_else(
                    || request_id.clone(),
                    |caller| caller.scoped_request_id(&request_id),
                ),
                origin,
                trace,
                principal,
            };
            call_command(ingress, table, operation, command, request_id, deadline).await
        }
        (OperationKind::Query, None) => {
            let query = Query { address, name, body, principal };
            match freshness {
                None => call_query(ingress, table, operation, query, deadline).await,
                Some(freshness) => {
                    call_local_query(ingress, table, operation, query, freshness, deadline).await
                }
            }
        }
    };
    if let Some(span) = span {
        span.end(result.as_ref().map_or_else(Problem::status, Response::status));
    }
    // The caller of a local read should stay with this node.
    if freshness.is_none() {
        add_leader(ingress, &entity, &mut result);
    }
    result
}

/// Adds the leader's address to the response if another node leads the entity. A `503` or `504`
/// doesn't get it: perhaps no leader has responded.
fn add_leader(
    ingress: &Ingress,
    entity: &Address,
    result: &mut Result<Response<Full<Bytes>>, Problem>,
) {
    let no_answer = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT];
    if result.as_ref().is_err_and(|problem| no_answer.contains(&problem.status())) {
        return;
    }
    let leader = ingress.service.other_leader(entity);
    // A client on another machine would reach its own machine at a loopback address.
    let leader = leader.filter(|leader| ingress.is_loopback || !leader.ip().is_loopback());
    let Some(Ok(leader)) = leader.map(|leader| HeaderValue::try_from(leader.to_string())) else {
        return;
    };
    match result {
        Ok(response) => drop(response.headers_mut().insert(LEADER, leader)),
        Err(problem) => problem.add_header(LEADER, leader),
    }
}

/// The id of a command without an idempotency key. The caller can retry with it.
pub fn generate_request_id() -> RequestId {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = TimestampMs(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    RequestId::generate(now, rand::random())
}

/// `request_id` is the id that the caller knows. The command of an authenticated caller has another id.
async fn call_command(
    ingress: &Ingress,
    table: &TypeTable,
    operation: &OperationEntry,
    command: Command,
    request_id: RequestId,
    deadline: Instant,
) -> Result<Response<Full<Bytes>>, Problem> {
    let deferred_to =
        matches!(command.origin, Origin::DeferringClient(_)).then(|| command.address.clone());
    let call = ingress.service.command(command, deadline);
    let problem = match until_overdue(deadline, call).await {
        Some(Ok(reply)) => {
            let reply = CommandReply { request: request_id, ..reply };
            return Ok(match deferred_to {
                Some(address) => deferred::accepted(&address, &reply),
                None => command_response(operation, reply),
            });
        }
        Some(Err(mut error)) => {
            if let CallError::KeyReused(request) | CallError::OutcomeUnknown { request, .. } =
                &mut error
            {
                request.clone_from(&request_id);
            }
            service_errors::call_problem(error, &table.type_names)
        }
        None => missing_response(&request_id),
    };
    Err(match problem.has_header(&REQUEST_ID) {
        true => problem,
        false => problem.with_request_id(&request_id.to_string()),
    })
}

async fn call_query(
    ingress: &Ingress,
    table: &TypeTable,
    operation: &OperationEntry,
    query: Query,
    deadline: Instant,
) -> Result<Response<Full<Bytes>>, Problem> {
    let response = until_overdue(deadline, ingress.service.query(query, deadline)).await;
    match response.unwrap_or(Err(CallError::DeadlinePassed)) {
        Ok(reply) => Ok(reply_response(reply, operation.reply_type.clone())),
        Err(error) => Err(service_errors::call_problem(error, &table.type_names)),
    }
}

async fn call_local_query(
    ingress: &Ingress,
    table: &TypeTable,
    operation: &OperationEntry,
    query: Query,
    freshness: Freshness,
    deadline: Instant,
) -> Result<Response<Full<Bytes>>, Problem> {
    let problem = |error| service_errors::call_problem(error, &table.type_names);
    let call = ingress.service.local_query(query, freshness, deadline);
    let response = until_overdue(deadline, call).await.unwrap_or(Err(CallError::DeadlinePassed));
    let LocalReply { result, staleness } = response.map_err(problem)?;
    let (name, staleness) = (local_reads::STALENESS_MS, local_reads::staleness_value(staleness));
    match result {
        Ok(reply) => {
            let mut response = reply_response(reply, operation.reply_type.clone());
            response.headers_mut().insert(name, staleness);
            Ok(response)
        }
        Err(rejection) => Err(problem(CallError::Rejected(rejection)).with_header(name, staleness)),
    }
}

/// The call's result, or `None` if it is still missing [`RESPONSE_GRACE`] after the deadline.
async fn until_overdue<T>(deadline: Instant, call: impl Future<Output = T>) -> Option<T> {
    tokio::time::timeout_at((deadline + RESPONSE_GRACE).into(), call).await.ok()
}

/// `504` for a command to which the service never responded. The outcome is unknown.
fn missing_response(request_id: &RequestId) -> Problem {
    tracing::error!("a command got no response within a second after its deadline");
    let detail = service_errors::outcome_unknown_detail("the deadline passed", request_id);
    Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", detail)
}

fn command_response(operation: &OperationEntry, reply: CommandReply) -> Response<Full<Bytes>> {
    let mut response = reply_response(reply.body, operation.reply_type.clone());
    let headers = response.headers_mut();
    if let Ok(id) = HeaderValue::try_from(reply.request.to_string()) {
        headers.insert(REQUEST_ID, id);
    }
    headers.insert(SEQUENCE, HeaderValue::from(reply.sequence.get()));
    if reply.replayed {
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
    }
    response
}

/// The response to `OPTIONS`.
pub fn options_response(methods: &str) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    if let Ok(methods) = HeaderValue::from_str(methods) {
        response.headers_mut().insert(ALLOW, methods);
    }
    response
}

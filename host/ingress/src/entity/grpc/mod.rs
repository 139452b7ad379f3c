//! Commands and queries over gRPC. `stead_schemas::protobuf` defines the services.

mod framing;
mod health;
mod reflection;
mod status;

use std::sync::Arc;

use futures::stream;
use http::{HeaderMap, Method, Request, Response, StatusCode, Version, header::CONTENT_TYPE};
use hyper::body::Incoming;
use stead_schemas::protobuf::{self, ConversionError};

use super::{
    Ingress,
    headers::DEADLINE_MS,
    ingress_body::IngressBody,
    translation::{self, Call},
};
use crate::problem::Problem;

/// Whether a request is a call of gRPC.
pub fn is_call<B>(request: &Request<B>) -> bool {
    request.version() == Version::HTTP_2
        && request.method() == Method::POST
        && request
            .headers()
            .get(CONTENT_TYPE)
            .is_some_and(|of| of == "application/grpc" || of == "application/grpc+proto")
}

/// Handles a call.
pub async fn handle(ingress: Arc<Ingress>, request: Request<Incoming>) -> Response<IngressBody> {
    if reflection::PATHS.contains(&request.uri().path()) {
        return framing::response(
            HeaderMap::new(),
            reflection::serve(ingress, request.into_body()),
        );
    }
    if let Some(method) = health::HealthMethod::at(request.uri().path()) {
        return health::call(ingress, method, request)
            .await
            .unwrap_or_else(framing::error_response);
    }
    match call(&ingress, request).await {
        Ok((headers, message)) => framing::response(headers, stream::iter([Ok(message)])),
        Err(problem) => framing::error_response(problem),
    }
}

async fn call(
    ingress: &Ingress,
    request: Request<Incoming>,
) -> Result<(HeaderMap, Vec<u8>), Problem> {
    let (head, body) = request.into_parts();
    let mut headers = head.headers;
    let body =
        ingress.body_budget.read(&headers, body, ingress.options.requests.body_bytes_max).await?;
    let unknown = || {
        Problem::new(
            StatusCode::NOT_IMPLEMENTED,
            "unknown-method",
            "there is no such method; reflection lists all",
        )
    };
    let (service_name, method) =
        head.uri.path().trim_start_matches('/').split_once('/').ok_or_else(unknown)?;
    let entity_type = translation::find_type(
        ingress,
        &protobuf::entity_type_of(service_name).ok_or_else(unknown)?,
    )
    .map_err(
        |problem| if problem.status() == StatusCode::NOT_FOUND { unknown() } else { problem },
    )?;
    let service = entity_type.grpc_service()?;
    let method =
        service.methods.get(method).filter(|_| service.name == service_name).ok_or_else(unknown)?;
    let message = framing::single_message(&body.bytes)?;
    let (id, argument) = method.decode_request(message).map_err(|error| match error {
        ConversionError::TooLarge => {
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body-too-large", error.to_string())
        }
        _ => framing::malformed(error),
    })?;
    if let Some(timeout_ms) = timeout_ms(&headers) {
        headers.insert(DEADLINE_MS, timeout_ms.into());
    }
    let call = Call {
        entity_type: &entity_type,
        id: &id,
        operation: &method.operation,
        headers,
        argument,
    };
    let (head, reply) = translation::call(ingress, call).await?.into_parts();
    let message = method.encode_response(&reply).map_err(|error| {
        let detail = format!(
            "the entity has handled the request, but its reply can't be converted: {error}"
        );
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "invalid-reply", detail)
    })?;
    Ok((head.headers, message))
}

/// The caller's timeout, rounded up.
fn timeout_ms(headers: &HeaderMap) -> Option<u64> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (count, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit_ns = match unit {
        "H" => 3_600_000_000_000,
        "M" => 60_000_000_000,
        "S" => 1_000_000_000,
        "m" => 1_000_000,
        "u" => 1_000,
        "n" => 1,
        _ => return None,
    };
    Some(count.parse::<u64>().ok()?.saturating_mul(unit_ns).div_ceil(1_000_000).max(1))
}

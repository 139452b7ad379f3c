//! Updates a key. The body of a `POST` is any update. `PUT` and `DELETE` are short forms of `set` and `delete`.

use std::{sync::Arc, time::Instant};

use http::{HeaderValue, Method, Response, request::Parts};
use hyper::body::{Body as _, Incoming};
use serde_json::value::RawValue;
use stead_api::{KeyUpdate, KeyValue};
use stead_model::{CollectionUpdate, text_encoding::without_byte_order_mark};

use super::{FoundCollection, context_header, parameters::Parameters};
use crate::{
    bearer_token,
    entity::{
        Ingress, access, headers, ingress_body::IngressBody, reply::reply_response,
        request::REPLAYED,
    },
    json::{self, JsonError, ObjectWriter},
    problem::Problem,
    service_errors::collection_problem,
};

const JSON: &str = "application/json";

/// Responds with the value of a counter after an increment, and otherwise without a body.
pub async fn apply(
    ingress: &Ingress,
    FoundCollection { name, table }: &FoundCollection,
    key: Arc<str>,
    head: &Parts,
    body: Incoming,
) -> Result<Response<IngressBody>, Problem> {
    let received_at = Instant::now();
    let caller = access::authenticate(table, name, bearer_token::find(&head.headers)).await?;
    let own_parameters: &[&str] = match head.method {
        Method::PUT => &["field", "ttl-ms"],
        Method::DELETE => &["field"],
        _ => &[],
    };
    let parameters = Parameters::parse(&head.uri, own_parameters)?;
    let mut call = parameters.call(ingress, name, &head.headers)?;
    let request_id = headers::request_id(&head.headers)?;
    if !body.is_end_stream() {
        headers::check_content(&head.headers, "an update", JSON)?;
    }
    let bytes_max = ingress.options.requests.body_bytes_max;
    // Holds its part of the body budget until the update is stored.
    let body = ingress.body_budget.read(&head.headers, body, bytes_max).await?;
    let update = match head.method {
        Method::PUT => {
            let value: &RawValue = json::parse(&body.bytes).map_err(Problem::unparsable_body)?;
            short_form("set", value.get(), &parameters)?
        }
        Method::DELETE if body.bytes.is_empty() => short_form("delete", "true", &parameters)?,
        // Ignoring a body that names a field or a member would delete the whole key.
        Method::DELETE => {
            let detail =
                "DELETE takes no body; ?field=NAME deletes a field, and POST takes any update";
            return Err(Problem::bad_request("malformed-body", detail));
        }
        _ => parse(&body.bytes)?,
    };
    let idempotency_key = request_id.as_ref().map(|id| match &caller {
        Some(caller) => caller.scoped_request_id(id).to_string().into(),
        None => id.to_string().into(),
    });
    call.timeout = call.timeout.saturating_sub(received_at.elapsed());
    let updated =
        ingress.service.update_key(call, KeyUpdate { key, update, idempotency_key }).await;
    updated.map(response).map_err(|error| match request_id {
        Some(id) => collection_problem(error).with_request_id(&id.to_string()),
        None => collection_problem(error),
    })
}

fn parse(body: &[u8]) -> Result<CollectionUpdate, Problem> {
    let body = without_byte_order_mark(body);
    // The check of the syntax names a wrong encoding, too.
    CollectionUpdate::parse(body).map_err(|error| match json::check(body) {
        Ok(()) => invalid(error),
        Err(error) => Problem::unparsable_body(error),
    })
}

/// The update that has `value` as its member `action`.
fn short_form(
    action: &str,
    value: &str,
    parameters: &Parameters,
) -> Result<CollectionUpdate, Problem> {
    let mut update = ObjectWriter::new();
    update.raw(action, value.as_bytes());
    update.field("field", &parameters.field).field("ttl-ms", &parameters.ttl_ms);
    CollectionUpdate::parse(&update.finish()).map_err(invalid)
}

fn invalid(error: serde_json::Error) -> Problem {
    let JsonError { reason, .. } = error.into();
    Problem::bad_request("malformed-body", format!("the update is invalid: {reason}"))
}

fn response(KeyValue { value, context, is_replayed }: KeyValue) -> Response<IngressBody> {
    let body = value.unwrap_or_default().into_bytes();
    let mut response = reply_response(body, Some(HeaderValue::from_static(JSON)));
    let headers = response.headers_mut();
    headers.extend([context_header(context)]);
    if is_replayed {
        headers.insert(REPLAYED, HeaderValue::from_static("true"));
    }
    response.map(IngressBody::Complete)
}

//! Reads a key, or a page of keys.

use std::sync::Arc;

use http::{Response, StatusCode, request::Parts};
use stead_api::{KeyPage, KeyRange, KeyValue};

use super::{FoundCollection, context_header, parameters::Parameters};
use crate::{
    bearer_token,
    entity::{
        Ingress,
        access::{self, SharedData},
        ingress_body::IngressBody,
    },
    json::ObjectWriter,
    problem::Problem,
    service_errors::collection_problem,
};

/// The keys in a page, by default and at most.
const PAGE_KEYS_DEFAULT: u64 = 100;
const PAGE_KEYS_MAX: u64 = 1_000;

/// Responds with the value of a key.
pub async fn value(
    ingress: &Ingress,
    FoundCollection { name, table }: &FoundCollection,
    key: Arc<str>,
    head: &Parts,
) -> Result<Response<IngressBody>, Problem> {
    access::authenticate(table, name, bearer_token::find(&head.headers)).await?;
    let call = Parameters::parse(&head.uri, &[])?.call(ingress, name, &head.headers)?;
    let read = ingress.service.read_key(call, Arc::clone(&key)).await;
    let KeyValue { value, context, .. } = read.map_err(collection_problem)?;
    let Some(value) = value else {
        // A caller that has seen a deletion needs the context, too.
        let (header, context) = context_header(context);
        let detail = format!("{name} has no key {key:?}");
        return Err(
            Problem::new(StatusCode::NOT_FOUND, "no-key", detail).with_header(header, context)
        );
    };
    Ok(json_response(value.into_bytes(), context))
}

/// Responds with a page of keys and their values.
pub async fn list(
    ingress: &Ingress,
    FoundCollection { name, .. }: &FoundCollection,
    head: &Parts,
) -> Result<Response<IngressBody>, Problem> {
    SharedData::Collection(name.clone())
        .authorize(ingress, bearer_token::find(&head.headers))
        .await?;
    let parameters = Parameters::parse(&head.uri, &["prefix", "after", "limit"])?;
    let call = parameters.call(ingress, name, &head.headers)?;
    let limit = parameters.limit.map_or(PAGE_KEYS_DEFAULT, u64::from).min(PAGE_KEYS_MAX);
    let range = KeyRange {
        prefix: parameters.prefix.unwrap_or_default(),
        after: parameters.after,
        count_max: limit as usize,
    };
    let KeyPage { keys, next, context } =
        ingress.service.list_keys(call, range).await.map_err(collection_problem)?;
    let keys: Vec<_> = keys.iter().map(|(key, value)| key_json(key, Some(value))).collect();
    let mut page = ObjectWriter::new();
    page.raw("keys", &[b"[", keys.join(&b',').as_slice(), b"]"].concat());
    page.field("next", &next.as_deref());
    Ok(json_response(page.finish(), context))
}

/// A key with its value. `null` is a value, so a key that doesn't exist lacks the member.
pub fn key_json(key: &str, value: Option<&str>) -> Vec<u8> {
    let mut object = ObjectWriter::new();
    object.field("key", key);
    if let Some(value) = value {
        object.raw("value", value.as_bytes());
    }
    object.finish()
}

fn json_response(json: Vec<u8>, context: String) -> Response<IngressBody> {
    let mut response = IngressBody::response("application/json", json);
    response.headers_mut().extend([context_header(context)]);
    response
}

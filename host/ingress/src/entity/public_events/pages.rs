//! Pages of the public events of one or more types, at `/events/{types}?cursor=…`.

use std::collections::BTreeSet;

use axum::extract::Query;
use http::{HeaderValue, Request, Response, header::CACHE_CONTROL};
use stead_model::EntityType;

use super::public_type;
use crate::{
    bearer_token,
    entity::{Ingress, access::SharedData, ingress_body::IngressBody},
    feed_pages::{Audience, EventSelection, PageParameters},
    problem::Problem,
    server_sent_events,
};

/// Whether a request asks for a page. A stream has no parameter `cursor`.
pub fn is_requested<B>(request: &Request<B>) -> bool {
    request.uri().query().unwrap_or_default().split('&').any(|pair| pair.starts_with("cursor="))
}

/// Returns a page. `types` are the names in the path, separated by commas.
pub async fn read<B>(
    ingress: &Ingress,
    request: &Request<B>,
    types: &str,
) -> Result<Response<IngressBody>, Problem> {
    let malformed = |detail: String| Problem::bad_request("malformed-argument", detail);
    let types = types.split(',').map(|name| public_type(ingress, name));
    let types: BTreeSet<_> = types.collect::<Result<_, _>>()?;
    let token = bearer_token::find(request.headers());
    authorize(ingress, &types, token).await?;
    let Query(parameters) = Query::<PageParameters>::try_from_uri(request.uri())
        .map_err(|error| malformed(error.body_text()))?;
    if parameters.types.is_some() {
        return Err(malformed("types: name them in the path, as in /events/order,cart".into()));
    }
    let selection = EventSelection::new(&*ingress.service, Audience::Callers, types, &parameters)?;
    let _permit = server_sent_events::follower_permit(&ingress.event_followers, "events")?;
    let page = ingress.feed_pages.read(&parameters, &selection).await?;
    // The token may have expired while the request waited.
    authorize(ingress, selection.types(), token).await?;
    let mut response = IngressBody::response("application/json", page);
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

async fn authorize(
    ingress: &Ingress,
    types: &BTreeSet<EntityType>,
    token: Option<&str>,
) -> Result<(), Problem> {
    for entity_type in types {
        SharedData::Events(entity_type.clone()).authorize(ingress, token).await?;
    }
    Ok(())
}

//! Follows a key, or all keys with a prefix, by server-sent events.
//!
//! Each stream begins with the present values. The id of an event is a context, so a client that connects again
//! normally sees no older values than before.

use std::{sync::Arc, time::Duration};

use futures::StreamExt as _;
use http::{HeaderMap, Request, Response};
use stead_api::{CollectionCall, CollectionError, CollectionEvent, CollectionEvents, FollowedKeys};

use super::{FoundCollection, key_in, parameters::Parameters, read::key_json};
use crate::{
    bearer_token,
    entity::{Ingress, access::SharedData, ingress_body::IngressBody},
    problem::Problem,
    server_sent_events::{self, ServerSentEvent},
    service_errors::collection_problem,
};

/// How long a client that connects again waits until the node has what the client has seen.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends values until the client leaves.
pub async fn start<B>(
    ingress: &Arc<Ingress>,
    request: &Request<B>,
    FoundCollection { name, .. }: FoundCollection,
) -> Result<Response<IngressBody>, Problem> {
    let (headers, key) = (request.headers(), key_in(request.uri().path())?);
    // The follower of a prefix examines each change, like that of events.
    let (data, own_parameters, followers): (_, &[&str], _) = match key {
        Some(_) => (SharedData::CollectionKey(name.clone()), &[], &ingress.followers),
        None => (SharedData::Collection(name.clone()), &["prefix"], &ingress.event_followers),
    };
    data.authorize(ingress, bearer_token::find(headers)).await?;
    let parameters = Parameters::parse(request.uri(), own_parameters)?;
    let call = parameters.call(ingress, &name, headers)?;
    let prefix = || FollowedKeys::Prefix(parameters.prefix.unwrap_or_default());
    let keys = key.map_or_else(prefix, FollowedKeys::One);
    let permit = server_sent_events::follower_permit(followers, "collections")?;
    let events = subscribe(ingress, headers, call, keys).await.map_err(collection_problem)?;
    let events = events.map(move |event| {
        // Held until the client leaves.
        let _ = &permit;
        event.map(server_sent_event).map_err(collection_problem)
    });
    let response = server_sent_events::response(
        data.while_authorized(ingress, headers, events),
        ingress.phase.clone(),
    );
    Ok(response.map(IngressBody::Streamed))
}

async fn subscribe(
    ingress: &Ingress,
    headers: &HeaderMap,
    call: CollectionCall,
    keys: FollowedKeys,
) -> Result<CollectionEvents, CollectionError> {
    let Some(seen) = headers.get("last-event-id").filter(|id| !id.is_empty()) else {
        return ingress.service.follow_keys(call, keys).await;
    };
    let continued = CollectionCall {
        context: Some(String::from_utf8_lossy(seen.as_bytes()).into_owned()),
        timeout: call.timeout.min(CATCH_UP_TIMEOUT),
        ..call.clone()
    };
    match ingress.service.follow_keys(continued, keys.clone()).await {
        // Only a lost node may have had what the client saw, and an `EventSource` never drops its id.
        Err(CollectionError::Unavailable(_)) => {
            ingress.service.follow_keys(CollectionCall { context: None, ..call }, keys).await
        }
        result => result,
    }
}

fn server_sent_event((event, context): (CollectionEvent, Option<String>)) -> ServerSentEvent {
    // Browsers drop events without data.
    let (name, data) = match event {
        CollectionEvent::Reset => (Some("reset"), b"{}".to_vec()),
        CollectionEvent::Value(key, value) => (None, key_json(&key, value.as_deref())),
        CollectionEvent::Complete => (Some("complete"), b"{}".to_vec()),
    };
    ServerSentEvent { name, id: context, data: Some(data.into()) }
}

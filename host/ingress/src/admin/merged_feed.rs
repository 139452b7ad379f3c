//! The events of all partitions, a page at a time.

use axum::{
    extract::State,
    response::{IntoResponse, Response},
};
use http::header::{CACHE_CONTROL, CONTENT_TYPE};

use super::{
    AdminRoutes, AdminState,
    extract::{AdminResult, QueryParameters},
    feeds,
};
use crate::{
    feed_pages::{Audience, EventSelection, MergedFeedPage, PageParameters},
    routes::routes,
    server_sent_events,
};

pub fn routes() -> AdminRoutes {
    routes![page]
}

/// A page of the merged feed of all partitions. The status is 410 if retention has dropped events after the cursor.
#[utoipa::path(get, path = "/events", params(PageParameters), responses((status = 200, body = MergedFeedPage)))]
pub async fn page(
    State(admin): State<AdminState>,
    QueryParameters(parameters): QueryParameters<PageParameters>,
) -> AdminResult<Response> {
    let service = &*admin.service;
    service.check_types_synced().map_err(|error| admin.call_problem(error))?;
    let types = feeds::types(parameters.types.as_deref())?;
    for entity_type in &types {
        admin.check_has_entities(entity_type)?;
        service.versions(entity_type).map_err(|error| admin.deploy_problem(error))?;
    }
    let selection = EventSelection::new(service, Audience::Operators, types, &parameters)?;
    let _permit = server_sent_events::follower_permit(&admin.followers, "events")?;
    let page = admin.feed_pages.read(&parameters, &selection).await?;
    Ok(([(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")], page).into_response())
}

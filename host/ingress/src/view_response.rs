//! Says in the response to a query that its view is incomplete.

use http::{HeaderName, Response};
use stead_api::Service;
use stead_model::ViewName;

const IGNORED_ENTITIES: HeaderName = HeaderName::from_static("stead-ignored-entities");

/// Adds the header `Stead-Ignored-Entities` if the view ignores entities. The query must have run already.
pub fn mark_ignored<B>(
    service: &dyn Service,
    view: &ViewName,
    mut response: Response<B>,
) -> Response<B> {
    let count = service.ignored_entities(view);
    if count > 0 {
        response.headers_mut().insert(IGNORED_ENTITIES, count.into());
    }
    response
}

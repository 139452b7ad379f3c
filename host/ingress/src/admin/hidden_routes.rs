//! Finds custom routes that a collection hides, because it takes all paths below `/collections/NAME`.

use std::sync::Arc;

use stead_api::DeployedType;

/// A warning for each hidden route that concerns the deployment of `new`.
pub fn warnings(types: &[Arc<DeployedType>], new: &DeployedType) -> Vec<String> {
    let pairs = types.iter().flat_map(|other| [(&**other, new), (new, &**other)]);
    let pairs = pairs.filter(|(collection, _)| collection.is_collection());
    let warnings = pairs.flat_map(|(collection, owner)| {
        let (name, owner) = (&collection.manifest.entity_type, &owner.manifest);
        let hidden = owner.routes.iter().filter(|route| hides(name.as_str(), &route.path));
        hidden.map(move |route| {
            format!(
                "the route {} of {} doesn't get requests below /collections/{name}, which is a collection",
                route.path, owner.entity_type
            )
        })
    });
    warnings.collect()
}

fn hides(collection: &str, path: &str) -> bool {
    let segment = path.strip_prefix("/collections/").and_then(|rest| rest.split('/').next());
    segment.is_some_and(|segment| segment == collection || segment.starts_with('{'))
}

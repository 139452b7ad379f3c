//! Routes that describe themselves. A handler's attribute `utoipa::path` is the only place with its method and path.

use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

/// A router with these handlers. The name of the calling module is their subject.
macro_rules! routes {
    ($($($handler:ident)::+),+) => {
        $crate::routes::of_subject(module_path!(), vec![$(utoipa_axum::routes!($($handler)::+)),+])
    };
}
pub(crate) use routes;

/// The subject is the tag of the operations, and makes their ids unique: `timers_list`.
pub fn of_subject<S: Clone + Send + Sync + 'static>(
    module: &str,
    routes: Vec<UtoipaMethodRouter<S>>,
) -> OpenApiRouter<S> {
    let subject = module.rsplit("::").next().unwrap_or(module);
    routes.into_iter().fold(OpenApiRouter::default(), |router, mut route| {
        let items = route.1.paths.values_mut();
        let operations =
            items.flat_map(|at| [&mut at.get, &mut at.put, &mut at.post, &mut at.delete]);
        for operation in operations.flatten() {
            operation.tags = Some(vec![subject.into()]);
            operation.operation_id =
                operation.operation_id.take().map(|id| format!("{subject}_{id}"));
        }
        router.routes(route)
    })
}

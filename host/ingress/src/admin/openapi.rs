//! The OpenAPI description of the admin API: the handlers' own descriptions, and what all routes have in common.

use axum::{Json, extract::State};
use http::{Method, StatusCode};
use serde_json::{Value, json};
use utoipa::openapi::OpenApi;

use super::{AdminRoutes, AdminState};
use crate::routes::routes;

pub fn routes() -> AdminRoutes {
    routes![show]
}

/// This description.
#[utoipa::path(get, path = "/openapi.json", responses((status = 200, body = Object)))]
async fn show(State(admin): State<AdminState>) -> Json<Value> {
    Json(admin.description.document.clone())
}

/// The description, and what the server itself takes from it.
#[derive(Default)]
pub struct Description {
    document: Value,
    /// Each path with its methods: `GET, PUT /cluster`.
    pub routes: Vec<String>,
    /// The operations that the role `read` allows.
    pub reads: Vec<(Method, String)>,
}

#[expect(clippy::indexing_slicing, reason = "an index adds the member to a JSON object")]
impl Description {
    pub fn new(handlers: &OpenApi) -> Self {
        let (mut description, mut document) = (Self::default(), json!(handlers));
        for (path, item) in document["paths"].as_object_mut().into_iter().flatten() {
            description.complete_path(path, item);
        }
        document["info"] = json!({
            "title": "The admin API of Stead",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "Any node of a cluster accepts any request. Times are milliseconds since 1970.",
        });
        document["components"]["securitySchemes"]["token"] = json!({
            "type": "http",
            "scheme": "bearer",
            "description": "From `stead token`. The role operate includes standby, which includes read. By default, clients on loopback need none.",
        });
        let text = json!({ "type": "string" });
        document["components"]["schemas"]["Problem"] = json!({
            "type": "object",
            "description": "An error (RFC 9457). Programs should match on `code`. Some codes have further members.",
            "properties": { "type": text, "title": text, "status": { "type": "integer" }, "code": text, "detail": text },
            "required": ["type", "title", "status", "code", "detail"],
            "additionalProperties": true,
        });
        Self { document, ..description }
    }

    fn complete_path(&mut self, path: &str, item: &mut Value) {
        let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
        item["parameters"] = names
            .map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } }))
            .collect();
        let mut methods = Vec::new();
        for method in [Method::GET, Method::PUT, Method::POST, Method::DELETE] {
            let Some(operation) = item.get_mut(method.as_str().to_lowercase()) else { continue };
            methods.push(method.to_string());
            if method == Method::GET || operation["security"] == needs("read") {
                operation["security"] = needs("read");
                self.reads.push((method, path.into()));
            } else if operation["security"] != needs("standby") {
                operation["security"] = needs("operate");
            }
            for (status, response) in operation["responses"].as_object_mut().into_iter().flatten() {
                let status: StatusCode = status.parse().expect("handlers name exact statuses");
                response["description"] = json!(status.canonical_reason());
            }
            operation["responses"]["default"] = json!({
                "description": "An error",
                "content": { "application/problem+json": { "schema": { "$ref": "#/components/schemas/Problem" } } },
            });
        }
        assert!(!methods.is_empty(), "{path} has only methods that get no role and no errors");
        self.routes.push(format!("{} {path}", methods.join(", ")));
    }
}

fn needs(role: &str) -> Value {
    json!([{ "token": [role] }])
}

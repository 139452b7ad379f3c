//! Describes the responses with errors in OpenAPI.

use serde_json::{Value, json};

/// The response with an error.
pub(crate) fn problem(description: &str) -> Value {
    let schema = json!({"$ref": "#/components/schemas/Problem"});
    json!({"description": description, "content": {"application/problem+json": {"schema": schema}}})
}

pub(crate) fn problem_schema() -> Value {
    json!({
        "type": "object",
        "description": "An error, as RFC 9457 defines it.",
        "required": ["type", "title", "status", "code", "detail"],
        "properties": {
            "type": {"type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "code": {"type": "string", "description": "The name of the error, for programs."},
            "detail": {"type": "string", "description": "What is wrong, for people."},
            "details": {"description": "Additional data of a rejection."},
        },
    })
}

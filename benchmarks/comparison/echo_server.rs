//! An HTTP server that returns its input: the upper limit for any service on this machine.

use axum::{Json, Router, routing::post};
use serde_json::Value;

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let echo = post(|Json(body): Json<Value>| async move { Json(body) });
    let service = Router::new().route("/entities/counter/{id}/increment", echo);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    axum::serve(listener, service).await
}

//! Tests of the response to each error of the service.

use std::{sync::Arc, time::Duration};

use serde_json::json;
use stead_api::CallError;
use stead_ingress::IngressOptions;
use stead_model::{EntityType, NodeId, Rejection, RequestId, RequestLimits};

use crate::support::{FakeService, Response, Server, get, post, send};

async fn command_failing(error: CallError) -> Response {
    let server = Server::ingress(&FakeService::failing(error), IngressOptions::default()).await;
    let headers = [("idempotency-key", "order-7")];
    let response = send(server.address, "POST", "/entities/cart/1/checkout", &headers, b"").await;
    assert_eq!(response.header("stead-request-id"), Some("order-7"), "the id to retry under");
    let problem = response.json();
    assert_eq!(problem["request-id"], "order-7");
    assert!(problem["type"].as_str().is_some_and(|t| t.starts_with("urn:stead:problem:")));
    response
}

fn rejection(status: u16, details: Option<&[u8]>) -> CallError {
    CallError::Rejected(Rejection {
        status,
        code: "out-of-stock".into(),
        message: "there is none left".into(),
        details: details.map(Into::into),
    })
}

#[tokio::test]
async fn rejection_keeps_status_code_message_and_details() {
    let response = command_failing(rejection(409, Some(b"{\"left\": 0}"))).await;
    let problem = response.problem(409, "out-of-stock");
    assert_eq!(problem["type"], "urn:stead:problem:rejected");
    assert_eq!(problem["detail"], "there is none left");
    assert_eq!(problem["details"], json!({"left": 0}));
    for (status, expected) in [(400, 400), (499, 499), (422, 422), (399, 422), (500, 422), (0, 422)]
    {
        command_failing(rejection(status, None)).await.problem(expected, "out-of-stock");
    }
    // Invalid JSON in the details must not make the whole response invalid.
    let problem = command_failing(rejection(422, Some(b"{oops"))).await.json();
    assert_eq!(problem["details-base64"], "e29vcHM=");
}

/// A node that replaced a lost node responded that the type was not deployed, until it had loaded
/// the deployed types.
#[tokio::test]
async fn unknown_type_gets_503_until_types_are_loaded() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    for path in ["/entities/sensor/1/value", "/entities/cart/1/unheard-of", "/sensors/1"] {
        service.set_types_synced(false);
        let response = get(server.address, path).await;
        response.problem(503, "unavailable");
        assert_eq!(response.header("retry-after"), Some("1"), "{path}");
        service.set_types_synced(true);
        assert_eq!(get(server.address, path).await.status, 404, "{path}");
    }
}

#[tokio::test]
async fn type_or_name_unknown_to_service_gets_404() {
    let entity_type = EntityType::new("cart").expect("a type");
    let response = command_failing(CallError::UnknownType(entity_type.clone())).await;
    assert_eq!(response.problem(404, "unknown-type")["known"], json!(["cart"]));
    let known = vec!["add-item".to_owned()];
    let name = "checkout".to_owned();
    let response = command_failing(CallError::UnknownOperation {
        entity_type,
        kind: "command".into(),
        name,
        known,
    })
    .await;
    assert_eq!(response.problem(404, "unknown-command")["known"], json!(["add-item"]));
}

#[tokio::test]
async fn reused_idempotency_key_gets_422() {
    let key = RequestId::Caller("order-7".into());
    command_failing(CallError::KeyReused(key)).await.problem(422, "idempotency-key-reused");
}

#[tokio::test]
async fn temporary_errors_have_retry_after() {
    let reason = || "the node is starting".to_owned();
    let cases = [
        (CallError::MailboxFull { retry_after_ms: 20 }, 429, "mailbox-full", "1"),
        (
            CallError::Unavailable { reason: reason(), retry_after_ms: 1_001 },
            503,
            "unavailable",
            "2",
        ),
        (
            CallError::CircuitOpen { reason: reason(), retry_after_ms: 10_000 },
            503,
            "circuit-open",
            "10",
        ),
        (CallError::DiskFull { reason: reason(), retry_after_ms: 5_000 }, 507, "disk-full", "5"),
    ];
    for (error, status, code, retry_after) in cases {
        let response = command_failing(error).await;
        let problem = response.problem(status, code);
        assert_eq!(response.header("retry-after"), Some(retry_after));
        assert!(problem["retry-after-ms"].is_u64());
    }
}

#[tokio::test]
async fn unknown_outcome_response_has_request_id() {
    let id = RequestId::Generated(0xabc);
    let error = CallError::OutcomeUnknown { request: id.clone(), reason: "too late".into() };
    let server = Server::ingress(&FakeService::failing(error), IngressOptions::default()).await;
    let response = send(
        server.address,
        "POST",
        "/entities/cart/1/checkout",
        &[("idempotency-key", &id.to_string())],
        b"",
    )
    .await;
    let problem = response.problem(504, "outcome-unknown");
    assert_eq!(response.header("stead-request-id"), Some(id.to_string().as_str()));
    assert_eq!(problem["request-id"], id.to_string());
    assert!(problem["detail"].as_str().expect("text").contains(&id.to_string()));
}

#[tokio::test]
async fn passed_deadline_gets_504() {
    command_failing(CallError::DeadlinePassed).await.problem(504, "deadline-passed");
}

#[tokio::test]
async fn entity_failure_gets_500_with_incident() {
    let error = CallError::Guest { incident: "i-17".into(), reason: "it trapped".into() };
    let problem = command_failing(error).await.problem(500, "entity-failed");
    assert_eq!(problem["incident"], "i-17");
    let error = CallError::ReplayFailed { reason: "event 3 is of an unknown kind".into() };
    let problem = command_failing(error).await.problem(500, "replay-failed");
    assert!(!problem.to_string().contains("event 3"), "the reason is for operators");
}

/// Clients must not repeat the request by themselves, as some do after 502, 503 or 504.
#[tokio::test]
async fn request_that_may_have_crashed_leaders_gets_500() {
    let error = CallError::LeadersCrashed(vec![NodeId(1), NodeId(2)]);
    command_failing(error).await.problem(500, "leaders-crashed");
}

#[tokio::test]
async fn query_errors_have_no_request_id() {
    let server =
        Server::ingress(&FakeService::failing(rejection(404, None)), IngressOptions::default())
            .await;
    let response = get(server.address, "/entities/cart/1/total").await;
    assert_eq!(response.problem(404, "out-of-stock")["type"], "urn:stead:problem:rejected");
    assert_eq!(response.header("stead-request-id"), None);
}

/// The service should respond within the deadline. If it doesn't, callers must not hang.
#[tokio::test]
async fn missing_service_response_gets_504() {
    let service = FakeService::new();
    service.on_command(|_| std::future::pending());
    service.on_query(|_| std::future::pending());
    let requests = RequestLimits { deadline_ms_max: 100, ..RequestLimits::default() };
    let options = IngressOptions { requests, ..IngressOptions::default() };
    let server = Server::ingress(&service, options).await;
    let at = server.address;
    let began = std::time::Instant::now();
    let (command, query) = tokio::join!(
        post(at, "/entities/cart/1/add-item", "{}"),
        get(at, "/entities/cart/1/total"),
    );
    command.problem(504, "outcome-unknown");
    query.problem(504, "deadline-passed");
    assert!(began.elapsed() < Duration::from_secs(10));
    let headers = [("idempotency-key", "order-7")];
    let response = send(at, "POST", "/entities/cart/1/checkout", &headers, b"").await;
    assert_eq!(response.problem(504, "outcome-unknown")["request-id"], "order-7");
}

/// A panic must not affect other callers' connections.
#[tokio::test]
async fn panic_in_service_closes_only_its_connection() {
    let service = FakeService::new();
    let healthy = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let now_healthy = Arc::clone(&healthy);
    service.on_command(move |call| {
        let healthy = now_healthy.load(std::sync::atomic::Ordering::SeqCst);
        async move {
            assert!(healthy, "a bug in the service, on purpose");
            Ok(crate::support::echo(call))
        }
    });
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let mut client = crate::support::Client::connect(server.address).await;
    client.send("POST /entities/cart/1/checkout HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
    assert!(client.response().await.is_none());
    healthy.store(true, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(post(server.address, "/entities/cart/1/add-item", "{}").await.status, 200);
    assert_eq!(server.stop().await.aborted, 0, "the connection is closed");
}

//! Tests of successful commands and queries, and of requests for unknown names.

use std::time::Duration;

use stead_api::CallError;
use stead_ingress::IngressOptions;
use stead_model::{Rejection, RequestId};

use crate::support::{FakeService, Server, cart, deployed, get, operation, post, send};

async fn start() -> (FakeService, Server) {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    (service, server)
}

#[tokio::test]
async fn command_response_has_request_id_and_sequence_number() {
    let (service, server) = start().await;
    let response = post(server.address, "/entities/cart/42/add-item", r#"{"sku": "a"}"#).await;
    assert_eq!((response.status, response.text()), (200, r#"{"sku": "a"}"#));
    assert_eq!(response.header("content-type"), Some("application/json"));
    assert_eq!(response.header("stead-sequence"), Some("3"));
    assert_eq!(response.header("stead-replayed"), None);
    let expected = ("cart/42".into(), "add-item".into(), r#"{"sku": "a"}"#.into());
    assert_eq!(service.commands(), [expected]);
    let (command, _) = &service.command_calls()[0];
    assert!(!command.request_id.is_from_caller() && command.origin.is_first_attempt());
    let generated = command.request_id.to_string();
    assert_eq!(response.header("stead-request-id"), Some(generated.as_str()));
}

#[tokio::test]
async fn retried_command_response_is_marked_as_replayed() {
    let (service, server) = start().await;
    service.on_command(|call| async {
        let mut reply = crate::support::echo(call);
        reply.replayed = true;
        Ok(reply)
    });
    let headers = [("idempotency-key", "order-7")];
    let response = send(server.address, "POST", "/entities/cart/1/checkout", &headers, b"").await;
    assert_eq!(response.header("stead-replayed"), Some("true"));
    assert_eq!(response.header("stead-request-id"), Some("order-7"));
    let (command, _) = &service.command_calls()[0];
    assert_eq!(command.request_id, RequestId::Caller("order-7".into()));
    assert!(!command.origin.is_first_attempt());
}

#[tokio::test]
async fn response_names_the_leader_if_that_is_another_node() {
    let (service, server) = start().await;
    let leader = async || {
        let command = post(server.address, "/entities/cart/1/checkout", "{}").await;
        let query = get(server.address, "/entities/cart/1/total").await;
        [command, query].map(|response| response.header("stead-leader").map(str::to_owned))
    };
    assert_eq!(leader().await, [None, None]);
    service.set_other_leader(Some(([127, 0, 0, 1], 8102).into()));
    let expected = Some("127.0.0.1:8102".to_owned());
    assert_eq!(leader().await, [expected.clone(), expected]);
}

#[tokio::test]
async fn only_answers_of_a_leader_name_it() {
    let rejection =
        Rejection { code: "no".into(), message: "no".into(), status: 409, details: None };
    for (error, status, expected) in [
        (CallError::Rejected(rejection), 409, Some("127.0.0.1:8102")),
        (CallError::unavailable("no leader"), 503, None),
        (CallError::DeadlinePassed, 504, None),
    ] {
        let service = FakeService::failing(error);
        service.set_other_leader(Some(([127, 0, 0, 1], 8102).into()));
        let server = Server::ingress(&service, IngressOptions::default()).await;
        let response = post(server.address, "/entities/cart/1/checkout", "{}").await;
        assert_eq!((response.status, response.header("stead-leader")), (status, expected));
    }
}

#[tokio::test]
async fn empty_reply_gets_204() {
    let (_, server) = start().await;
    let response = send(server.address, "POST", "/entities/cart/1/checkout", &[], b"").await;
    assert_eq!((response.status, response.header("content-type")), (204, None));
    assert_eq!(response.header("stead-sequence"), Some("3"));
}

#[tokio::test]
async fn query_response_has_declared_content_type() {
    let (service, server) = start().await;
    service.on_query(|_| async { Ok(b"\x89PNG".to_vec()) });
    let response = get(server.address, "/entities/cart/1/picture").await;
    assert_eq!((response.status, response.body.as_slice()), (200, b"\x89PNG".as_slice()));
    assert_eq!(response.header("content-type"), Some("image/png"));
    assert_eq!(response.header("stead-sequence"), None);
    let response = send(server.address, "HEAD", "/entities/cart/1/picture", &[], b"").await;
    assert_eq!((response.status, response.header("content-length")), (200, Some("4")));
}

#[tokio::test]
async fn unknown_names_get_list_of_known_names() {
    let (service, server) = start().await;
    let at = server.address;
    let problem = post(at, "/entities/basket/1/add-item", "{}").await.problem(404, "unknown-type");
    assert_eq!(problem["known"], serde_json::json!(["cart"]));
    let problem = post(at, "/entities/cart/1/buy", "{}").await.problem(404, "unknown-command");
    assert_eq!(problem["known"], serde_json::json!(["add-item", "checkout", "import"]));
    let problem = get(at, "/entities/cart/1/buy").await.problem(404, "unknown-query");
    assert_eq!(problem["known"], serde_json::json!(["total", "search", "picture"]));
    for path in ["/", "/entities", "/entities/", "/entities/cart", "/entities/cart/1", "/nowhere"] {
        let problem = get(at, path).await.problem(404, "unknown-route");
        let known = problem["known"].as_array().expect("a list");
        assert!(known.contains(&"POST /carts/{id}/items".into()), "{path}: {problem}");
    }
    get(at, "/entities/cart/1/total/").await.problem(404, "unknown-route");
    get(at, "/entities/cart/a/b/total").await.problem(404, "unknown-route");
    // The response repeats the unknown name, but shortened.
    let long = format!("/entities/{}/1/add-item", "x".repeat(5_000));
    let response = post(at, &long, "{}").await;
    response.problem(404, "unknown-type");
    assert!(response.body.len() < 1_000);
    assert!(service.commands().is_empty() && service.queries().is_empty());
}

#[tokio::test]
async fn wrong_method_gets_405_with_allowed_methods() {
    let (service, server) = start().await;
    let at = server.address;
    let response = get(at, "/entities/cart/1/add-item").await;
    response.problem(405, "method-not-allowed");
    assert_eq!(response.header("allow"), Some("POST, OPTIONS"));
    let response = post(at, "/entities/cart/1/total", "{}").await;
    response.problem(405, "method-not-allowed");
    assert_eq!(response.header("allow"), Some("GET, HEAD, OPTIONS"));
    for method in ["PUT", "DELETE", "PATCH", "TRACE", "BREW"] {
        let response = send(at, method, "/entities/cart/1/checkout", &[], b"").await;
        response.problem(405, "method-not-allowed");
    }
    let response = send(at, "PUT", "/carts/1", &[], b"").await;
    response.problem(405, "method-not-allowed");
    assert_eq!(response.header("allow"), Some("GET, HEAD, DELETE, OPTIONS"));
    for (path, allow) in [
        ("/entities/cart/1/total", "GET, HEAD, OPTIONS"),
        ("/entities/cart/1/checkout", "POST, OPTIONS"),
        ("/carts/1/items", "POST, OPTIONS"),
        ("*", "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"),
    ] {
        let response = send(at, "OPTIONS", path, &[], b"").await;
        assert_eq!((response.status, response.header("allow")), (204, Some(allow)), "{path}");
    }
    assert!(service.commands().is_empty() && service.queries().is_empty());
}

#[tokio::test]
async fn deployment_applies_to_the_next_request() {
    let (service, server) = start().await;
    let at = server.address;
    post(at, "/entities/sensor/1/measure", "{}").await.problem(404, "unknown-type");
    let description = stead_model::Description {
        commands: vec![operation("measure", "application/json", None)],
        ..Default::default()
    };
    let route = serde_json::json!([
        {"method": "POST", "path": "/sensors/{id}", "command": "measure"}]);
    let manifest = serde_json::json!({"type": "sensor", "route": route});
    service.set_types(vec![cart(), deployed(manifest, description)]);
    assert_eq!(post(at, "/entities/sensor/1/measure", "{}").await.status, 200);
    assert_eq!(post(at, "/sensors/1", "{}").await.status, 200);
    assert_eq!(post(at, "/carts/1/items", "{}").await.status, 200);
    service.set_types(vec![]);
    post(at, "/entities/sensor/1/measure", "{}").await.problem(404, "unknown-type");
    post(at, "/sensors/1", "{}").await.problem(404, "unknown-route");
}

#[tokio::test]
async fn idempotency_keys_and_deadlines_are_validated() {
    let (service, server) = start().await;
    let at = server.address;
    let checkout = "/entities/cart/1/checkout";
    for key in ["", "two words", &"x".repeat(129)] {
        let response = send(at, "POST", checkout, &[("idempotency-key", key)], b"").await;
        response.problem(400, "malformed-idempotency-key");
    }
    let twice = [("idempotency-key", "a"), ("idempotency-key", "b")];
    send(at, "POST", checkout, &twice, b"").await.problem(400, "malformed-idempotency-key");
    for deadline in ["0", "-5", "soon", "1.5", "99999999999999999999999"] {
        let response = send(at, "POST", checkout, &[("stead-deadline-ms", deadline)], b"").await;
        response.problem(400, "malformed-deadline");
    }
    assert!(service.commands().is_empty());
    let wait_of = async |deadline: &str| {
        let before = std::time::Instant::now();
        send(at, "POST", checkout, &[("stead-deadline-ms", deadline)], b"").await;
        service.command_calls().last().expect("a call").1 - before
    };
    let wait = wait_of("250").await;
    assert!((250..2_250).contains(&wait.as_millis()), "{wait:?}");
    let wait = wait_of("86400000").await;
    assert!(wait < Duration::from_secs(13), "no longer than the limit: {wait:?}");
}

#[tokio::test]
async fn missing_fields_are_left_to_the_entity() {
    let (service, server) = start().await;
    service.on_command(|call| async move {
        assert_eq!(call.body.as_ref(), b"{}");
        Err(stead_api::CallError::Rejected(Rejection {
            status: 400,
            code: "malformed-body".into(),
            message: "the body: missing field `sku`".into(),
            details: Some(br#"{"path":""}"#.to_vec()),
        }))
    });
    let response = post(server.address, "/entities/cart/1/add-item", "{}").await;
    let problem = response.problem(400, "malformed-body");
    assert_eq!(problem["type"], "urn:stead:problem:rejected");
    assert_eq!(problem["details"]["path"], "");
}

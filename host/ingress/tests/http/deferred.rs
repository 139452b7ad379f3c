//! Commands whose result the client doesn't wait for.

use std::time::{Duration, Instant};

use stead_ingress::IngressOptions;

use crate::support::{Client, FakeService, Response, Server};

async fn request(server: &Server, head: &str) -> Response {
    let mut client = Client::connect(server.address).await;
    client.send(format!("{head}\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n")).await;
    client.response().await.expect("a response")
}

#[tokio::test]
async fn deferred_command_is_accepted() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let head = "POST /entities/cart/a%2Fb/checkout HTTP/1.1\r\nidempotency-key: order/1\r\n\
                prefer: wait=10, Respond-Async";
    let response = request(&server, head).await;
    assert_eq!((response.status, response.text()), (202, ""));
    assert_eq!(response.header("stead-request-id"), Some("order/1"));
    assert_eq!(response.header("location"), Some("/requests/cart/a%2Fb/order%2F1"));
    assert_eq!(response.header("preference-applied"), Some("respond-async"));
    assert!(matches!(service.command_calls()[0].0.origin, stead_model::Origin::DeferringClient(_)));

    let head = "POST /entities/cart/a/checkout HTTP/1.1\r\nprefer: wait=10";
    assert_eq!(request(&server, head).await.status, 204);
    assert!(matches!(service.command_calls()[1].0.origin, stead_model::Origin::Client(_)));
}

#[tokio::test]
async fn result_of_a_deferred_command_can_be_read() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let result = async |request_id: &str, headers: &str| {
        let head = format!("GET /requests/cart/a/{request_id} HTTP/1.1{headers}");
        request(&server, &head).await
    };
    let finished = result("order-1", "").await;
    assert_eq!((finished.status, finished.text()), (200, "7"));
    assert_eq!(finished.header("content-type"), Some("application/json"));
    result("order-2", "").await.problem(409, "sold-out");
    let begin = Instant::now();
    assert_eq!(result("order-3", "\r\nstead-deadline-ms: 200").await.status, 202);
    assert!(begin.elapsed() >= Duration::from_millis(200));
    assert_eq!(result("order-5", "").await.status, 202);
    assert_eq!(service.stopping_calls(), 1, "a node that stops is not asked again and again");
    result("order-4", "").await.problem(404, "unknown-request");
    result("order-1/x", "").await.problem(404, "unknown-route");
    let wrong = request(&server, "POST /requests/cart/a/order-1 HTTP/1.1").await;
    wrong.problem(405, "method-not-allowed");
}

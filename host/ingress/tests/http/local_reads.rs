//! Tests of local reads, and of the responses of a cluster that is not the primary.

use std::net::SocketAddr;

use http::{HeaderMap, Request};
use http_body_util::Full;
use serde_json::{Value, json};
use stead_api::CallError;
use stead_ingress::IngressOptions;
use stead_model::Rejection;

use crate::{
    http2::connect,
    support::{FakeService, Response, Server, cart, deployed, get, post, send},
};

const MAX_STALENESS: &str = "stead-max-staleness-ms";
const MIN_SEQUENCE: &str = "stead-min-sequence";
const STALENESS: &str = "stead-staleness-ms";
const PRIMARY: &str = "https://eu.example:8443/";

async fn start(service: &FakeService) -> Server {
    Server::ingress(service, IngressOptions::default()).await
}

async fn query(at: SocketAddr, headers: &[(&str, &str)]) -> Response {
    send(at, "GET", "/entities/cart/1/picture", headers, b"").await
}

/// Calls a method of `cart/1` without an argument, and returns the response's first metadata.
async fn call_grpc(at: SocketAddr, method: &str, metadata: &[(&str, &str)]) -> HeaderMap {
    let mut request = Request::post(format!("http://localhost/stead.cart.Cart/{method}"))
        .header("content-type", "application/grpc");
    for (name, value) in metadata {
        request = request.header(*name, *value);
    }
    // One frame with the field `id`, whose number is 9,598,403.
    let frame = vec![0, 0, 0, 0, 6, 0x9a, 0xdc, 0xce, 0x24, 1, b'1'];
    let request = request.body(Full::new(frame.into())).unwrap();
    connect(at).await.0.send_request(request).await.unwrap().into_parts().0.headers
}

#[tokio::test]
async fn headers_choose_a_local_read() {
    let service = FakeService::new();
    service.set_other_leader(Some(([127, 0, 0, 1], 9).into()));
    let server = start(&service).await;
    for (headers, required, staleness) in [
        (&[(MAX_STALENESS, "500")][..], "[0,false]", "250"),
        (&[(MAX_STALENESS, "any")], "[0,false]", "unknown"),
        (&[(MIN_SEQUENCE, "7")], "[7,false]", "unknown"),
        (&[(MIN_SEQUENCE, "7-deleted"), (MAX_STALENESS, "0")], "[7,true]", "0"),
    ] {
        let response = query(server.address, headers).await;
        assert_eq!((response.text(), response.header(STALENESS)), (required, Some(staleness)));
        assert_eq!(response.header("stead-leader"), None);
    }
    let linearizable = query(server.address, &[]).await;
    assert_eq!((linearizable.status, linearizable.header(STALENESS)), (204, None));
    let headers = [(MAX_STALENESS, "nonsense")];
    let command = send(server.address, "POST", "/entities/cart/1/checkout", &headers, b"").await;
    assert_eq!((command.status, command.header(STALENESS)), (204, None), "commands ignore them");

    let metadata = call_grpc(server.address, "Picture", &[(MAX_STALENESS, "500")]).await;
    assert_eq!(metadata[STALENESS], "250");
}

#[tokio::test]
async fn malformed_requirements_are_refused() {
    let service = FakeService::new();
    let server = start(&service).await;
    for headers in [
        &[(MAX_STALENESS, "-1")][..],
        &[(MAX_STALENESS, "1s")],
        &[(MAX_STALENESS, "")],
        &[(MAX_STALENESS, "1"), (MAX_STALENESS, "any")],
        &[(MIN_SEQUENCE, "-deleted")],
        &[(MIN_SEQUENCE, "99999999999999999999")],
    ] {
        query(server.address, headers).await.problem(400, "malformed-header");
    }
    assert_eq!(service.queries(), []);
}

#[tokio::test]
async fn rejection_has_a_staleness_too() {
    let rejection =
        Rejection { status: 404, code: "empty".into(), message: "No cart.".into(), details: None };
    let server = start(&FakeService::failing(CallError::Rejected(rejection))).await;
    let response = query(server.address, &[(MAX_STALENESS, "10")]).await;
    assert_eq!((response.status, response.header(STALENESS)), (404, Some("5")));
}

#[tokio::test]
async fn standby_sends_callers_to_the_primary() {
    let service = FakeService::failing(CallError::NotPrimary { primary: Some(PRIMARY.into()) });
    let manifest = json!({"type": "cart", "mcp": true});
    service.set_types(vec![deployed(manifest, cart().description.clone())]);
    let server = start(&service).await;
    let (command, query) = ("/entities/cart/a%2Fb/checkout", "/entities/cart/1/total?limit=3");
    for (response, target) in [
        (post(server.address, command, "").await, command),
        (get(server.address, query).await, query),
    ] {
        assert_eq!(response.problem(307, "not-primary")["primary"], PRIMARY);
        assert_eq!(response.header("location"), Some(&*format!("https://eu.example:8443{target}")));
    }

    let status = call_grpc(server.address, "Checkout", &[]).await;
    assert_eq!(status["grpc-status"], "9", "FAILED_PRECONDITION");
    assert_eq!(status["stead-primary"], PRIMARY);

    let call = json!({"name": "cart_checkout", "arguments": {"id": "1"}});
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call});
    let result = post(server.address, "/mcp", &call.to_string()).await.json()["result"].take();
    let problem: Value =
        serde_json::from_str(result["content"][0]["text"].as_str().unwrap()).unwrap();
    assert_eq!((&result["isError"], &problem["primary"]), (&json!(true), &json!(PRIMARY)));
}

#[tokio::test]
async fn unknown_primary_is_unavailable() {
    let server = start(&FakeService::failing(CallError::NotPrimary { primary: None })).await;
    let response = post(server.address, "/entities/cart/1/checkout", "").await;
    response.problem(503, "not-primary");
    assert_eq!((response.header("location"), response.header("retry-after")), (None, Some("1")));
    assert_eq!(
        call_grpc(server.address, "Checkout", &[]).await["grpc-status"],
        "14",
        "UNAVAILABLE"
    );
}

//! Tests of what browsers need: CORS, and streams that they connect to again.

use std::{future::pending, net::SocketAddr};

use stead_ingress::{AdminOptions, IngressOptions, Listener, listen, serve_admin, serve_ingress};

use crate::support::{FakeService, Server, get, send};

const ORIGIN: (&str, &str) = ("origin", "http://localhost:5173");
const FOLLOW: (&str, &str) = ("accept", "text/event-stream");

fn listener() -> (Listener, SocketAddr) {
    let socket = listen(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("an address");
    (
        Listener { allowed_hosts: vec![ORIGIN.1.parse().expect("an origin")], ..socket.into() },
        address,
    )
}

#[tokio::test]
async fn only_allowed_origin_can_call_and_read() {
    let (service, (listener, at)) = (FakeService::new(), listener());
    let ready = std::future::ready(service.clone());
    tokio::spawn(serve_ingress(listener, ready, IngressOptions::default(), pending()));
    let checkout = async |method, headers: &[(&str, &str)]| {
        send(at, method, "/entities/cart/1/checkout", headers, b"").await
    };
    let asks = ("access-control-request-method", "POST");
    for method in ["OPTIONS", "POST"] {
        let refused = checkout(method, &[("origin", "http://localhost:5174"), asks]).await;
        refused.problem(403, "foreign-origin");
        assert_eq!(refused.header("access-control-allow-origin"), None);
    }
    let names = "authorization,idempotency-key";
    let preflight =
        checkout("OPTIONS", &[ORIGIN, asks, ("access-control-request-headers", names)]).await;
    assert_eq!(preflight.header("access-control-allow-methods"), Some("POST"));
    assert_eq!(preflight.header("access-control-allow-headers"), Some(names));
    assert_eq!(service.commands(), []);

    let (reply, error) = (checkout("POST", &[ORIGIN]).await, checkout("GET", &[ORIGIN]).await);
    for (response, status) in [(&preflight, 204), (&reply, 204), (&error, 405)] {
        assert_eq!(response.status, status);
        assert_eq!(response.header("access-control-allow-origin"), Some(ORIGIN.1));
        assert_eq!(response.header("vary"), Some("origin"));
    }
    let exposed = reply.header("access-control-expose-headers").expect("a list");
    assert!(
        exposed.contains("stead-sequence") && exposed.contains("stead-request-id"),
        "{exposed}"
    );
    assert_eq!(get(at, "/carts/1").await.header("vary"), Some("origin"));
}

#[tokio::test]
async fn preflight_needs_no_token() {
    let (listener, at) = listener();
    let options = AdminOptions { trusts_loopback: false, ..AdminOptions::default() };
    tokio::spawn(serve_admin(listener, std::future::ready(FakeService::new()), options, pending()));
    let asks = ("access-control-request-method", "GET");
    assert_eq!(send(at, "OPTIONS", "/types", &[ORIGIN, asks], b"").await.status, 204);
    send(at, "GET", "/types", &[ORIGIN, asks], b"").await.problem(401, "missing-token");
}

#[tokio::test]
async fn starting_node_asks_event_sources_to_connect_again() {
    let (listener, starting) = listener();
    tokio::spawn(serve_ingress(
        listener,
        pending::<FakeService>(),
        IngressOptions::default(),
        pending(),
    ));
    let service = FakeService::new();
    service.set_types_synced(false);
    let loading = Server::ingress(&service, IngressOptions::default()).await;
    for (at, path) in [
        (starting, "/views/orders/open"),
        (starting, "/events/cart"),
        (loading.address, "/events/cart"),
    ] {
        let stream = send(at, "GET", path, &[FOLLOW, ("last-event-id", "7")], b"").await;
        assert_eq!((stream.status, stream.header("content-type")), (200, Some(FOLLOW.1)));
        assert_eq!(stream.header("x-accel-buffering"), Some("no"));
        assert!(
            stream.text().starts_with("retry: 1000\nid: 7\nevent: problem\n"),
            "{}",
            stream.text()
        );
        get(at, path).await.problem(503, "unavailable");
    }
    service.set_types_synced(true);
    send(loading.address, "GET", "/events/cart", &[FOLLOW], b"")
        .await
        .problem(404, "no-public-events");
}

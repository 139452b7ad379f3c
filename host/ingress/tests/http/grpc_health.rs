//! Tests of gRPC's health service.

use std::{net::SocketAddr, time::Duration};

use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use stead_ingress::IngressOptions;

use crate::{
    http2::connect,
    support::{FakeService, Server},
};

const SERVING: u8 = 1;
const NOT_SERVING: u8 = 2;
const SERVICE_UNKNOWN: u8 = 3;

async fn call(at: SocketAddr, method: &str, service: &str) -> Response<Incoming> {
    let length = u8::try_from(service.len()).expect("a short name");
    let body = [&[0, 0, 0, 0, length + 2, 0x0a, length], service.as_bytes()].concat();
    let request = Request::post(format!("http://localhost/grpc.health.v1.Health/{method}"))
        .header("content-type", "application/grpc")
        .body(Full::new(body.into()));
    connect(at).await.0.send_request(request.expect("a request")).await.expect("a response")
}

/// `None` at the end of the messages.
async fn next_status(response: &mut Response<Incoming>) -> Option<u8> {
    let frame = tokio::time::timeout(Duration::from_secs(20), response.frame()).await;
    let message = frame.expect("a frame in time")?.expect("a frame").into_data().ok()?;
    let [0, 0, 0, 0, 2, 0x08, status] = *message else { panic!("{message:?}") };
    Some(status)
}

#[tokio::test]
async fn check_reports_readiness_and_unknown_services() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    for (is_ready, status) in [(true, SERVING), (false, NOT_SERVING)] {
        service.set_ready(is_ready);
        for name in ["", "stead.cart.Cart"] {
            assert_eq!(
                next_status(&mut call(server.address, "Check", name).await).await,
                Some(status)
            );
        }
    }
    assert_eq!(call(server.address, "Check", "cart").await.headers()["grpc-status"], "5");
}

#[tokio::test]
async fn watch_reports_changes_until_the_server_stops() {
    let service = FakeService::new();
    service.set_types(Vec::new());
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let mut watch = call(server.address, "Watch", "stead.cart.Cart").await;
    assert_eq!(next_status(&mut watch).await, Some(SERVICE_UNKNOWN));
    service.set_types(vec![crate::support::cart()]);
    assert_eq!(next_status(&mut watch).await, Some(SERVING));
    server.start_shutdown();
    assert_eq!(next_status(&mut watch).await, Some(NOT_SERVING));
    assert_eq!(next_status(&mut watch).await, None);
}

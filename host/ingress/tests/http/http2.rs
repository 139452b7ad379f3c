//! Tests of HTTP/2 with prior knowledge.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, client::conn::http2::SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use stead_ingress::{ConnectionLimits, IngressOptions};
use tokio::{net::TcpStream, task::JoinHandle};

use crate::support::{FakeService, Server};

pub async fn connect(address: SocketAddr) -> (SendRequest<Full<Bytes>>, JoinHandle<()>) {
    let stream = TcpStream::connect(address).await.expect("a connection");
    let (sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .expect("HTTP/2");
    let driver = tokio::spawn(async move {
        let _ = connection.await;
    });
    (sender, driver)
}

fn command(id: usize, body: &str) -> Request<Full<Bytes>> {
    Request::post(format!("http://localhost/entities/cart/{id}/add-item"))
        .header("content-type", "application/json")
        .body(Full::new(Bytes::copy_from_slice(body.as_bytes())))
        .expect("a request")
}

async fn text(response: Response<Incoming>) -> String {
    let body = response.into_body().collect().await.expect("a body").to_bytes();
    String::from_utf8(body.to_vec()).expect("text")
}

#[tokio::test]
async fn http2_responses_arrive_out_of_order() {
    let service = FakeService::new();
    service.on_command(|call| async {
        if call.address.id.as_str() == "0" {
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
        Ok(crate::support::echo(call))
    });
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let (mut sender, _driver) = connect(server.address).await;
    let slow = sender.send_request(command(0, "0"));
    let slow = tokio::spawn(async move { text(slow.await.expect("a response")).await });
    let mut others = Vec::new();
    for id in 1..100 {
        let response = sender.send_request(command(id, &id.to_string()));
        others.push(tokio::spawn(async move { text(response.await.expect("a response")).await }));
    }
    for (at, other) in others.into_iter().enumerate() {
        assert_eq!(other.await.expect("it ends"), (at + 1).to_string());
    }
    assert!(!slow.is_finished());
    assert_eq!(slow.await.expect("it ends"), "0");
}

#[tokio::test]
async fn http2_errors_match_http1() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let (mut sender, _driver) = connect(server.address).await;
    let response = sender.send_request(command(1, "{oops")).await.expect("a response");
    assert_eq!(response.status(), 400);
    assert_eq!(response.headers()["content-type"], "application/problem+json");
    let large = format!("\"{}\"", "x".repeat(3 << 20));
    let response = sender.send_request(command(1, &large)).await.expect("a response");
    assert_eq!(response.status(), 413);
    let response =
        sender.send_request(command(1, "{}")).await.expect("the connection is still open");
    assert_eq!((response.status().as_u16(), text(response).await.as_str()), (200, "{}"));
    let mut request = command(1, "{}");
    let large = "x".repeat(100_000).parse().expect("a header");
    request.headers_mut().insert("x-large", large);
    let refused = sender.send_request(request).await;
    assert!(refused.map_or(true, |response| response.status() == 431));
}

#[tokio::test]
async fn idle_http2_connection_is_closed_but_not_busy_one() {
    let connections =
        ConnectionLimits { head_ms_max: 200, idle_ms_max: 500, ..ConnectionLimits::default() };
    let service = FakeService::new();
    service.on_command(|call| async {
        tokio::time::sleep(Duration::from_millis(1_000)).await;
        Ok(crate::support::echo(call))
    });
    let options = IngressOptions { connections, ..IngressOptions::default() };
    let server = Server::ingress(&service, options).await;
    let (mut sender, driver) = connect(server.address).await;
    let response = sender.send_request(command(1, "{}")).await.expect("a response");
    assert_eq!(text(response).await, "{}");
    assert!(!driver.is_finished());
    tokio::time::timeout(Duration::from_secs(5), driver).await.expect("it ends").expect("well");
}

/// A client that opens streams but never their flow-control windows keeps the responses in the
/// server's memory. On the socket, nothing is blocked.
#[tokio::test]
async fn client_with_closed_http2_window_is_disconnected() {
    let connections = ConnectionLimits {
        head_ms_max: 200,
        write_stall_ms_max: 300,
        ..ConnectionLimits::default()
    };
    let service = FakeService::new();
    service.on_command(|call| async {
        let mut reply = crate::support::echo(call);
        reply.body = vec![b' '; 1 << 20];
        Ok(reply)
    });
    let options = IngressOptions { connections, ..IngressOptions::default() };
    let server = Server::ingress(&service, options).await;
    let stream = TcpStream::connect(server.address).await.expect("a connection");
    let (mut sender, connection) = hyper::client::conn::http2::Builder::new(TokioExecutor::new())
        .initial_stream_window_size(70_000)
        .handshake(TokioIo::new(stream))
        .await
        .expect("HTTP/2");
    let driver = tokio::spawn(connection);
    // A client that reads slowly is not disconnected.
    let response = sender.send_request(command(1, "{}")).await.expect("a response");
    let mut body = response.into_body();
    let mut read = 0;
    while let Some(frame) = body.frame().await {
        read += frame.expect("a piece").into_data().map_or(0, |data| data.len());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(read, 1 << 20);
    let _unread = sender.send_request(command(1, "{}")).await.expect("a response");
    let ended = tokio::time::timeout(Duration::from_secs(5), async {
        // The connection is not idle.
        while !driver.is_finished() {
            let _ = sender
                .send_request(
                    Request::get("http://localhost/").body(Full::default()).expect("a request"),
                )
                .await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    });
    ended.await.expect("the server closes it");
    assert_eq!(server.stop().await.aborted, 0);
}

#[tokio::test]
async fn shutdown_finishes_active_http2_streams() {
    let service = FakeService::new();
    service.on_command(|call| async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        Ok(crate::support::echo(call))
    });
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let (mut sender, driver) = connect(server.address).await;
    let responses: Vec<_> = (0..10)
        .map(|id| {
            let response = sender.send_request(command(id, "{}"));
            tokio::spawn(async move { text(response.await.expect("a response")).await })
        })
        .collect();
    while service.commands().len() < 10 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let shutdown = server.start_shutdown();
    for response in responses {
        assert_eq!(response.await.expect("it ends"), "{}");
    }
    assert_eq!(shutdown.await.expect("it ends").aborted, 0);
    driver.await.expect("it ends");
    assert!(sender.send_request(command(1, "{}")).await.is_err());
}

/// The server accepts a connection, and begins to stop before the client's first bytes arrive.
#[tokio::test]
async fn new_http2_connection_is_served_during_shutdown() {
    let server = Server::ingress(&FakeService::new(), IngressOptions::default()).await;
    let new = TcpStream::connect(server.address).await.expect("a connection");
    let (mut sender, driver) = connect(server.address).await;
    let response = sender.send_request(command(1, "{}")).await.expect("a response");
    assert_eq!(text(response).await, "{}");
    let shutdown = server.start_shutdown();
    driver.await.expect("the server closes the other connection");
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(new))
            .await
            .expect("HTTP/2");
    tokio::spawn(connection);
    let response = sender.send_request(command(1, "{}")).await.expect("a response");
    assert_eq!(text(response).await, "{}");
    drop(sender);
    assert_eq!(shutdown.await.expect("it ends").aborted, 0);
}

#[tokio::test]
async fn http2_streams_beyond_limit_are_queued() {
    let connections = ConnectionLimits { http2_streams_max: 4, ..ConnectionLimits::default() };
    let service = FakeService::new();
    let under_way = std::sync::Arc::new(tokio::sync::Semaphore::new(4));
    service.on_command(move |call| {
        let place = std::sync::Arc::clone(&under_way).try_acquire_owned();
        async move {
            let _place = place.expect("no more than four at once");
            tokio::time::sleep(Duration::from_millis(20)).await;
            Ok(crate::support::echo(call))
        }
    });
    let options = IngressOptions { connections, ..IngressOptions::default() };
    let server = Server::ingress(&service, options).await;
    let (mut sender, _driver) = connect(server.address).await;
    // After the first response, the client knows the server's settings.
    sender.send_request(command(0, "{}")).await.expect("a response");
    let responses: Vec<_> = (0..20).map(|id| sender.send_request(command(id, "{}"))).collect();
    for response in futures::future::join_all(responses).await {
        assert_eq!(response.expect("a response").status(), 200);
    }
}

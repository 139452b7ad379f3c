//! Tests of connections: order of responses, timeouts and limits.

use std::time::{Duration, Instant};

use stead_ingress::{ConnectionLimits, IngressOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Client, FakeService, Server, get, post};

fn with(connections: ConnectionLimits) -> IngressOptions {
    IngressOptions { connections, ..IngressOptions::default() }
}

/// Timeouts that are short enough for a test.
fn short_timeouts() -> ConnectionLimits {
    ConnectionLimits {
        head_ms_max: 200,
        idle_ms_max: 600,
        write_stall_ms_max: 300,
        linger_ms_max: 200,
        ..ConnectionLimits::default()
    }
}

fn command(id: u32, body: &str) -> String {
    format!(
        "POST /entities/cart/{id}/add-item HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

#[tokio::test]
async fn pipelined_requests_get_responses_in_order() {
    let service = FakeService::new();
    // Later requests get their replies earlier.
    service.on_command(|call| async move {
        let id: u64 = call.address.id.as_str().parse().expect("a number");
        tokio::time::sleep(Duration::from_millis(40 - id)).await;
        Ok(crate::support::echo(call))
    });
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let mut client = Client::connect(server.address).await;
    let requests: String = (0..20).map(|id| command(id, &id.to_string())).collect();
    client.send(requests).await;
    for id in 0..20 {
        assert_eq!(client.response().await.expect("a response").text(), id.to_string());
    }
    // A failed request doesn't disturb those behind it.
    client
        .send(
            command(1, "{") + &command(2, "2") + "GET /nowhere HTTP/1.1\r\nhost: localhost\r\n\r\n",
        )
        .await;
    assert_eq!(client.response().await.expect("a response").status, 400);
    assert_eq!(client.response().await.expect("a response").status, 200);
    assert_eq!(client.response().await.expect("a response").status, 404);
}

#[tokio::test]
async fn slow_request_head_is_closed_without_delaying_others() {
    let service = FakeService::new();
    let server = Server::ingress(&service, with(short_timeouts())).await;
    let mut slow = Vec::new();
    for _ in 0..20 {
        slow.push(Client::connect(server.address).await);
    }
    let began = Instant::now();
    let mut aborted = false;
    for byte in "POST /entities/cart/1/checkout HTTP/1.1\r\nhost: localhost\r\n".bytes() {
        for client in &mut slow {
            aborted |= !client.try_send([byte]).await;
        }
        assert_eq!(post(server.address, "/entities/cart/1/add-item", "{}").await.status, 200);
        tokio::time::sleep(Duration::from_millis(20)).await;
        if aborted {
            break;
        }
    }
    for client in &mut slow {
        assert!(client.ends().await);
    }
    assert!(began.elapsed() < Duration::from_secs(2));
    // The same for the second request on a connection.
    let mut client = Client::connect(server.address).await;
    client.send(command(1, "{}")).await;
    assert_eq!(client.response().await.expect("a response").status, 200);
    let began = Instant::now();
    client.send("POST").await;
    assert!(client.ends().await);
    assert!(began.elapsed() < Duration::from_millis(500), "not as late as an idle one");
}

#[tokio::test]
async fn idle_connection_is_closed_after_timeout() {
    let service = FakeService::new();
    let server = Server::ingress(&service, with(short_timeouts())).await;
    let (mut silent, mut used) =
        (Client::connect(server.address).await, Client::connect(server.address).await);
    let began = Instant::now();
    tokio::time::sleep(Duration::from_millis(400)).await;
    used.send(command(1, "{}")).await;
    assert_eq!(used.response().await.expect("a response").status, 200);
    assert!(silent.ends().await);
    assert!(began.elapsed() >= Duration::from_millis(600));
    assert!(used.ends().await);
    assert!(began.elapsed() >= Duration::from_millis(1_000), "counted from its last request");
}

#[tokio::test]
async fn connection_with_slow_entity_stays_open() {
    let service = FakeService::new();
    service.on_command(|call| async {
        tokio::time::sleep(Duration::from_millis(1_000)).await;
        Ok(crate::support::echo(call))
    });
    let server = Server::ingress(&service, with(short_timeouts())).await;
    assert_eq!(post(server.address, "/entities/cart/1/add-item", "{}").await.status, 200);
}

#[tokio::test]
async fn client_that_does_not_read_is_disconnected() {
    let service = FakeService::new();
    service.on_query(|_| async { Ok(vec![b' '; 1 << 20]) });
    let server = Server::ingress(&service, with(short_timeouts())).await;
    let mut client = Client::connect(server.address).await;
    let request = "GET /entities/cart/1/total HTTP/1.1\r\nhost: localhost\r\n\r\n";
    client.send(request.repeat(50)).await;
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let mut whole = 0;
    while client.response().await.is_some() {
        whole += 1;
    }
    assert!(whole < 50, "no more is written than the sockets' buffers hold");
    assert_eq!(server.stop().await.aborted, 0);
}

/// The idle timeout began when the server had the whole response, and ended the download of a slow client.
#[tokio::test]
async fn slow_client_gets_its_whole_response() {
    const BYTES: usize = 2 << 20;
    let service = FakeService::new();
    service.on_query(|_| async { Ok(vec![b' '; BYTES]) });
    let limits = ConnectionLimits { write_stall_ms_max: 30_000, ..short_timeouts() };
    let duration = Duration::from_millis(2 * (limits.idle_ms_max + limits.head_ms_max));
    let server = Server::ingress(&service, with(limits)).await;
    let mut stream = tokio::net::TcpStream::connect(server.address).await.expect("a connection");
    let request = "GET /entities/cart/1/total HTTP/1.1\r\nhost: localhost\r\n\r\n";
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut part = vec![0; BYTES / 32];
    for nth in 0..32 {
        tokio::time::sleep(duration / 16).await;
        let read = stream.read_exact(&mut part).await;
        assert!(read.is_ok(), "part {nth}: {read:?}");
    }
}

/// The kernel queued megabytes for each client that didn't read. Copying these bytes delayed the other clients.
#[tokio::test]
async fn client_that_does_not_read_gets_few_responses() {
    let service = FakeService::new();
    service.on_query(|_| async { Ok(vec![b' '; 100_000]) });
    let server = Server::ingress(&service, with(short_timeouts())).await;
    let mut client = Client::connect(server.address).await;
    let request = "GET /entities/cart/1/total HTTP/1.1\r\nhost: localhost\r\n\r\n";
    client.send(request.repeat(50)).await;
    // Sending fails when the server has closed the connection.
    for attempt in 0.. {
        assert!(attempt < 600, "the connection is still open");
        if !client.try_send(request).await {
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let queries = service.queries().len();
    assert!((1..10).contains(&queries), "{queries}");
}

#[tokio::test]
async fn connection_beyond_limit_gets_503() {
    let service = FakeService::new();
    let limits = ConnectionLimits { connections_max: 3, ..ConnectionLimits::default() };
    let server = Server::ingress(&service, with(limits)).await;
    let mut taken = Vec::new();
    for id in 0..3 {
        let mut client = Client::connect(server.address).await;
        client.send(command(id, "{}")).await;
        assert_eq!(client.response().await.expect("a response").status, 200);
        taken.push(client);
    }
    for _ in 0..3 {
        let mut refused = Client::connect(server.address).await;
        refused.try_send(command(9, "{}")).await;
        let response = refused.response().await.expect("a response");
        response.problem(503, "too-many-connections");
        assert_eq!(response.header("retry-after"), Some("1"));
        assert!(refused.ends().await);
    }
    assert_eq!(service.commands().len(), 3);
    taken.pop();
    let mut client = loop {
        let mut client = Client::connect(server.address).await;
        client.try_send(command(4, "{}")).await;
        match client.response().await {
            Some(response) if response.status == 200 => break client,
            _ => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    client.send(command(5, "{}")).await;
    assert_eq!(client.response().await.expect("a response").status, 200);
    drop((client, taken));
    assert!(server.stop().await.refused >= 3);
}

#[tokio::test]
async fn connection_header_of_client_is_respected() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let request = |version: &str, header: &str| {
        format!(
            "GET /entities/cart/1/total?limit=1 HTTP/{version}\r\nhost: localhost\r\n{header}\r\n"
        )
    };
    for (version, header, kept) in [
        ("1.1", "", true),
        ("1.1", "connection: close\r\n", false),
        ("1.0", "", false),
        ("1.0", "connection: keep-alive\r\n", true),
    ] {
        let mut client = Client::connect(server.address).await;
        client.send(request(version, header)).await;
        assert_eq!(client.response().await.expect("a response").status, 200);
        if kept {
            client.send(request(version, header)).await;
            assert_eq!(client.response().await.expect("a response").status, 200);
        } else {
            assert!(client.ends().await, "{version} {header}");
        }
    }
}

#[tokio::test]
async fn disconnect_cancels_the_request() {
    let service = FakeService::new();
    service.on_command(|_| std::future::pending());
    let server = Server::ingress(&service, IngressOptions::default()).await;
    for id in 0..50 {
        let mut client = Client::connect(server.address).await;
        client.send(command(id, "{}")).await;
        drop(client);
    }
    let began = Instant::now();
    assert_eq!(server.stop().await.aborted, 0);
    assert!(began.elapsed() < Duration::from_secs(5), "the server does not wait for them");
}

#[tokio::test]
async fn absolute_request_uri_is_accepted() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let response = get(server.address, "http://localhost/entities/cart/1/total?limit=1").await;
    assert_eq!(response.text(), r#"{"limit":1}"#);
}

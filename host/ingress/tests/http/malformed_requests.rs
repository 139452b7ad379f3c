//! Tests of malformed and malicious requests.

use stead_ingress::{ConnectionLimits, IngressOptions};

use crate::support::{Client, FakeService, Server, get, post, send};

async fn start() -> (FakeService, Server) {
    let service = FakeService::new();
    let connections = ConnectionLimits {
        linger_ms_max: 200,
        head_bytes_max: 64 << 10,
        ..ConnectionLimits::default()
    };
    let options = IngressOptions { connections, ..IngressOptions::default() };
    let server = Server::ingress(&service, options).await;
    (service, server)
}

#[tokio::test]
async fn invalid_bytes_close_only_their_connection() {
    let (service, server) = start().await;
    let tls = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03";
    let long = "A".repeat(300_000);
    let garbage: [&[u8]; 12] = [
        b"\0\0\0\0\0\0",
        b"\xff\xfe\xfd\xfc\r\n\r\n",
        tls,
        b"hello\r\n\r\n",
        b"GET\r\n\r\n",
        b"GET / HTTP/9.9\r\n\r\n",
        b"GET / HTTP/1.1\r\nno colon\r\n\r\n",
        b"GET / HTTP/1.1\r\nbad name: x\r\n\r\n",
        b"GET / HTTP/1.1\r\nx: \0\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\ngarbage instead of frames",
        b"SSH-2.0-OpenSSH_9.2\r\n",
        long.as_bytes(),
    ];
    for bytes in garbage {
        let mut client = Client::connect(server.address).await;
        client.try_send(bytes).await;
        // HTTP/2 closes with frames; HTTP/1.1 with a `4xx` or nothing.
        if bytes.starts_with(b"PRI") {
            continue;
        }
        let shown = String::from_utf8_lossy(&bytes[..bytes.len().min(40)]).into_owned();
        drop_or_refuse(&mut client, &shown).await;
    }
    assert!(service.commands().is_empty() && service.queries().is_empty());
    assert_eq!(post(server.address, "/entities/cart/1/add-item", "{}").await.status, 200);
}

async fn drop_or_refuse(client: &mut Client, shown: &str) {
    use tokio::io::AsyncWriteExt;
    let _ = client.stream.shutdown().await;
    if let Some(response) = client.response().await {
        assert!((400..500).contains(&response.status), "{shown}: {}", response.status);
    }
    assert!(client.ends().await, "{shown}");
}

#[tokio::test]
async fn oversized_request_head_gets_431() {
    let (service, server) = start().await;
    let at = server.address;
    let large = "x".repeat(70_000);
    let response = send(at, "GET", "/entities/cart/1/total", &[("x-large", &large)], b"").await;
    assert_eq!(response.status, 431);
    let names: Vec<String> = (0..200).map(|n| format!("x-{n}")).collect();
    let many: Vec<_> = names.iter().map(|name| (name.as_str(), "1")).collect();
    assert_eq!(send(at, "GET", "/entities/cart/1/total", &many, b"").await.status, 431);
    let some: Vec<_> = many[..90].to_vec();
    assert_eq!(send(at, "GET", "/entities/cart/1/total?limit=1", &some, b"").await.status, 200);
    let large = "x".repeat(40_000);
    let response =
        send(at, "GET", "/entities/cart/1/total?limit=1", &[("x-large", &large)], b"").await;
    assert_eq!(response.status, 200);
    assert_eq!(service.queries().len(), 2);
}

#[tokio::test]
async fn endless_request_head_gets_431() {
    let (_, server) = start().await;
    let mut client = Client::connect(server.address).await;
    client.send("GET / HTTP/1.1\r\nhost: localhost\r\n").await;
    let line = format!("x: {}\r\n", "y".repeat(1_000));
    let mut sent = 0;
    while sent < 10_000_000 && client.try_send(&line).await {
        sent += line.len();
        if sent > 400_000 {
            break;
        }
    }
    assert!(client.response().await.is_none_or(|response| response.status == 431));
}

#[tokio::test]
async fn long_url_gets_414() {
    let (service, server) = start().await;
    for size in [20_000, 60_000] {
        let query = "x".repeat(size);
        let response = get(server.address, &format!("/entities/cart/1/total?q={query}")).await;
        response.problem(414, "uri-too-long");
    }
    let response = get(server.address, &format!("/{}", "x".repeat(70_000))).await;
    assert!(matches!(response.status, 414 | 431));
    assert!(service.queries().is_empty());
}

/// Request smuggling: a proxy and a server that disagree on the end of a body see different
/// requests. An ambiguous request must be refused, or the connection must close after it.
#[tokio::test]
async fn ambiguous_body_length_does_not_smuggle_requests() {
    let (service, server) = start().await;
    let smuggled = "POST /entities/cart/smuggled/checkout HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let head = "POST /entities/cart/1/checkout HTTP/1.1\r\nhost: localhost\r\n";
    let both_a = format!(
        "{head}content-length: {}\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n{smuggled}",
        5 + smuggled.len()
    );
    let both_b =
        format!("{head}transfer-encoding: chunked\r\ncontent-length: 4\r\n\r\n0\r\n\r\n{smuggled}");
    let two_lengths =
        format!("{head}content-length: 0\r\ncontent-length: {}\r\n\r\n{smuggled}", smuggled.len());
    let list = format!("{head}content-length: 0, 0\r\n\r\n{smuggled}");
    let signed = format!("{head}content-length: +0\r\n\r\n{smuggled}");
    let hex = format!("{head}content-length: 0x0\r\n\r\n{smuggled}");
    let other_coding = format!("{head}transfer-encoding: gzip\r\n\r\n{smuggled}");
    let chunked_twice =
        format!("{head}transfer-encoding: chunked, gzip\r\n\r\n0\r\n\r\n{smuggled}");
    let spaced = format!("{head}transfer-encoding : chunked\r\n\r\n0\r\n\r\n{smuggled}");
    let folded = format!("{head}x: y\r\n transfer-encoding: chunked\r\n\r\n0\r\n\r\n{smuggled}");
    let huge_chunk =
        format!("{head}transfer-encoding: chunked\r\n\r\n10000000000000000\r\n{smuggled}");
    let signed_chunk = format!("{head}transfer-encoding: chunked\r\n\r\n+0\r\n\r\n{smuggled}");
    for request in [
        both_a,
        both_b,
        two_lengths,
        list,
        signed,
        hex,
        other_coding,
        chunked_twice,
        spaced,
        folded,
        huge_chunk,
        signed_chunk,
    ] {
        let mut client = Client::connect(server.address).await;
        client.try_send(&request).await;
        let mut statuses = Vec::new();
        while let Some(response) = client.response().await {
            statuses.push(response.status);
        }
        let reached = service.commands().iter().any(|(address, _, _)| address.contains("smuggled"));
        assert!(!reached, "{request:?} got the responses {statuses:?}");
        assert!(statuses.len() <= 1, "{request:?} got the responses {statuses:?}");
    }
}

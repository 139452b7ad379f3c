//! Tests of request bodies: malformed, mislabelled, too large, too slow, too many.

use std::time::{Duration, Instant};

use stead_ingress::{BodyLimits, IngressOptions};
use stead_model::RequestLimits;

use crate::support::{Client, FakeService, Server, post, send};

const ADD_ITEM: &str = "POST /entities/cart/1/add-item HTTP/1.1\r\nhost: localhost\r\n";

fn options() -> IngressOptions {
    IngressOptions {
        requests: RequestLimits { body_bytes_max: 1_000, ..RequestLimits::default() },
        ..IngressOptions::default()
    }
}

#[tokio::test]
async fn malformed_json_is_refused_with_position() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let at = server.address;
    for (body, line, column, reason) in [
        ("{\n  \"sku\": oops\n}", 2, 10, "expected value"),
        ("{\"sku\"", 1, 6, "EOF while parsing an object"),
        ("{} {}", 1, 4, "trailing characters"),
        ("{'a': 1}", 1, 2, "key must be a string"),
        ("[1,]", 1, 4, "expected value"),
        ("\"a\nb\"", 1, 2, "control character (\\u0000-\\u001F) found while parsing a string"),
        ("NaN", 1, 1, "expected value"),
        ("   ", 1, 3, "EOF while parsing a value"),
    ] {
        let problem =
            post(at, "/entities/cart/1/add-item", body).await.problem(400, "malformed-body");
        let place = (&problem["line"], &problem["column"], problem["reason"].as_str());
        assert_eq!(place, (&line.into(), &column.into(), Some(reason)), "{body:?}");
        assert!(problem["detail"].as_str().expect("text").contains(reason));
    }
    let not_utf8 = send(at, "POST", "/entities/cart/1/add-item", &[], b"\"\xff\"").await;
    not_utf8.problem(400, "malformed-body");
    assert!(service.commands().is_empty());
    for body in ["{}", "null", "1e999", " [1] ", &"[".repeat(400).to_string()] {
        let response = post(at, "/entities/cart/1/add-item", body).await;
        let closed = !body.starts_with("[[");
        assert_eq!(response.status, if closed { 200 } else { 400 }, "{body}");
    }
    for (depth, status) in [(64, 200), (65, 400), (100_000, 400)] {
        let deep = format!(r#"{}"\"[{{"{}"#, "[".repeat(depth), "]".repeat(depth));
        assert_eq!(post(at, "/entities/cart/1/add-item", &deep).await.status, status, "{depth}");
    }
}

#[tokio::test]
async fn missing_body_is_an_empty_argument() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    assert_eq!(post(server.address, "/entities/cart/1/add-item", "").await.status, 204);
    assert_eq!(service.commands()[0].2, "");
}

#[tokio::test]
async fn wrong_content_type_gets_415() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let at = server.address;
    let with = async |path: &str, headers: &[(&str, &str)]| {
        send(at, "POST", &format!("/entities/cart/1/{path}"), headers, b"{}").await
    };
    for wrong in ["text/plain", "application/x-www-form-urlencoded", "", "application/jsonx", "é"]
    {
        let response = with("add-item", &[("content-type", wrong)]).await;
        let problem = response.problem(415, "unsupported-content-type");
        assert_eq!(problem["expected"], "application/json");
    }
    for coding in ["br", "deflate, gzip", "gzip, gzip", "snappy"] {
        let headers = [("content-type", "application/json"), ("content-encoding", coding)];
        with("add-item", &headers).await.problem(415, "unsupported-content-encoding");
    }
    assert!(service.commands().is_empty());
    for right in ["application/json", "Application/JSON", "application/json; charset=utf-8"] {
        assert_eq!(with("add-item", &[("content-type", right)]).await.status, 200, "{right}");
    }
    assert_eq!(with("add-item", &[]).await.status, 200, "without content type");
    assert_eq!(with("import", &[("content-type", "text/csv")]).await.status, 200);
    assert_eq!(
        with("checkout", &[("content-type", "text/plain")]).await.status,
        200,
        "no argument"
    );
}

#[tokio::test]
async fn oversized_body_gets_413() {
    let service = FakeService::new();
    let server = Server::ingress(&service, options()).await;
    let at = server.address;
    let body = |size: usize| format!("\"{}\"", "x".repeat(size - 2));
    assert_eq!(post(at, "/entities/cart/1/add-item", &body(1_000)).await.status, 200);
    for size in [1_001, 70_000, 3_000_000] {
        let response = post(at, "/entities/cart/1/add-item", &body(size)).await;
        let problem = response.problem(413, "body-too-large");
        assert_eq!(problem["bytes-max"], 1_000, "{size}");
    }
    // The announced length is enough to refuse the body.
    let mut client = Client::connect(at).await;
    client.send(format!("{ADD_ITEM}content-length: 1099511627776\r\n\r\n")).await;
    client.response().await.expect("a response").problem(413, "body-too-large");
    assert!(client.ends().await);
    // The body is refused before `100 Continue` is sent.
    let mut client = Client::connect(at).await;
    client.send(format!("{ADD_ITEM}expect: 100-continue\r\ncontent-length: 1001\r\n\r\n")).await;
    assert_eq!(client.head().await.expect("a response").status, 413);

    for chunks in [1, 2, 500] {
        let mut client = Client::connect(at).await;
        client.send(format!("{ADD_ITEM}transfer-encoding: chunked\r\n\r\n")).await;
        for _ in 0..chunks {
            client.try_send(format!("3e9\r\n{}\r\n", "x".repeat(1_001))).await;
        }
        let response =
            client.response().await.unwrap_or_else(|| panic!("no response to {chunks} chunks"));
        response.problem(413, "body-too-large");
        assert!(client.ends().await);
    }
    assert_eq!(service.commands().len(), 1);
}

/// Most clients read the response only after sending the whole request. If the server closed the
/// connection at once, sending would fail, and they would never read the reason.
#[tokio::test]
async fn client_can_finish_sending_a_refused_body() {
    let service = FakeService::new();
    let server = Server::ingress(&service, options()).await;
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}content-length: 3000000\r\n\r\n")).await;
    for _ in 0..30 {
        client.send("x".repeat(10_000)).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    client.response().await.expect("a response").problem(413, "body-too-large");
}

#[tokio::test]
async fn chunked_and_expect_continue_bodies_are_accepted() {
    let service = FakeService::new();
    let server = Server::ingress(&service, options()).await;
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}transfer-encoding: chunked\r\n\r\n")).await;
    for part in ["{\"sku\"", ": ", "\"a\"", "}"] {
        client.send(format!("{:x}\r\n{part}\r\n", part.len())).await;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    client.send("0\r\ntrailer: none\r\n\r\n").await;
    assert_eq!(client.response().await.expect("a response").text(), "{\"sku\": \"a\"}");

    client.send(format!("{ADD_ITEM}expect: 100-continue\r\ncontent-length: 2\r\n\r\n")).await;
    assert_eq!(client.head().await.expect("a go-ahead").status, 100);
    client.send("{}").await;
    assert_eq!(client.response().await.expect("a response").text(), "{}");
}

#[tokio::test]
async fn slow_body_gets_408() {
    let bodies = BodyLimits {
        stall_ms_max: 150,
        rate_min: 1_000,
        rate_grace_ms: 400,
        ..BodyLimits::default()
    };
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions { bodies, ..options() }).await;
    // The body stops in the middle.
    let mut client = Client::connect(server.address).await;
    let began = Instant::now();
    client.send(format!("{ADD_ITEM}content-length: 100\r\n\r\n{{")).await;
    client.response().await.expect("a response").problem(408, "body-too-slow");
    assert!(began.elapsed() >= Duration::from_millis(150));
    assert!(client.ends().await);
    // The body never stops, but stays below the minimum rate.
    let mut client = Client::connect(server.address).await;
    let began = Instant::now();
    client.send(format!("{ADD_ITEM}content-length: 1000\r\n\r\n{{")).await;
    let mut sent = 0;
    while client.try_send(" ").await && sent < 1_000 {
        sent += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
        if began.elapsed() > Duration::from_millis(900) {
            break;
        }
    }
    client.response().await.expect("a response").problem(408, "body-too-slow");
    assert!(service.commands().is_empty());
    // A slow body above the minimum rate is accepted.
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}content-length: 800\r\n\r\n\"{}", "x".repeat(299))).await;
    for _ in 0..5 {
        tokio::time::sleep(Duration::from_millis(50)).await;
        client.send("x".repeat(99) + " ").await;
    }
    assert_eq!(client.response().await.expect("a response").status, 400, "read, and no JSON");
}

#[tokio::test]
async fn incomplete_body_does_not_reach_the_entity() {
    let service = FakeService::new();
    let server = Server::ingress(&service, options()).await;
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}content-length: 100\r\n\r\n{{}}")).await;
    drop(client);
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}transfer-encoding: chunked\r\n\r\n2\r\n{{}}\r\n")).await;
    drop(client);
    let mut client = Client::connect(server.address).await;
    client.send(format!("{ADD_ITEM}transfer-encoding: chunked\r\n\r\nnot a size\r\n")).await;
    if let Some(response) = client.response().await {
        response.problem(400, "incomplete-body");
    }
    assert_eq!(post(server.address, "/entities/cart/2/add-item", "{}").await.status, 200);
    assert_eq!(service.commands().len(), 1);
}

#[tokio::test]
async fn memory_for_all_bodies_is_limited() {
    let service = FakeService::new();
    let (open, gate) = tokio::sync::watch::channel(false);
    service.on_command(move |call| {
        let mut gate = gate.clone();
        async move {
            let _ = gate.wait_for(|open| *open).await;
            Ok(crate::support::echo(call))
        }
    });
    let bodies = BodyLimits { total_bytes_max: 1_500, ..BodyLimits::default() };
    let server = Server::ingress(&service, IngressOptions { bodies, ..options() }).await;
    let at = server.address;
    let body = format!("\"{}\"", "x".repeat(798));
    let first = {
        let body = body.clone();
        tokio::spawn(async move { post(at, "/entities/cart/1/add-item", &body).await })
    };
    while service.commands().is_empty() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let response = post(at, "/entities/cart/2/add-item", &body).await;
    response.problem(503, "too-many-bodies");
    assert_eq!(response.header("retry-after"), Some("1"));
    open.send_replace(true);
    assert_eq!(first.await.expect("it ends").status, 200);
    let response = post(at, "/entities/cart/2/add-item", &body).await;
    assert_eq!(response.status, 200, "the memory is free again");
}

#[tokio::test]
async fn gzip_body_is_limited_after_inflating() {
    let gzip = |text: &str| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut encoder, text.as_bytes()).expect("written");
        encoder.finish().expect("finished")
    };
    let (service, mut options) = (FakeService::new(), IngressOptions::default());
    options.requests.body_bytes_max = 100_000;
    let server = Server::ingress(&service, options).await;
    let admin = Server::admin(&service, Default::default()).await;
    let post = async |at, path: &str, body: &[u8]| {
        send(at, "POST", path, &[("content-encoding", "GZIP")], body).await
    };
    let import = async |body: &[u8]| post(server.address, "/entities/cart/1/import", body).await;
    let largest = "x".repeat(100_000);
    assert_eq!(import(&gzip(&largest)).await.text(), largest);
    assert_eq!(import(&[gzip("a,"), gzip("b")].concat()).await.text(), "a,b");
    import(&gzip(&format!("{largest}x"))).await.problem(413, "body-too-large");
    let whole = gzip("a,b");
    for damaged in [b"a,b".as_slice(), &whole[..whole.len() - 1]] {
        import(damaged).await.problem(400, "malformed-body");
    }
    assert_eq!(service.commands().len(), 2);
    let rollback = gzip(r#"{"version": 1}"#);
    assert_eq!(post(admin.address, "/types/cart/rollback", &rollback).await.status, 200);
}

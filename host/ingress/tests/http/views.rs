//! Deployments and queries of views.

use std::time::Duration;

use stead_ingress::{AdminOptions, ConnectionLimits, IngressOptions};

use crate::support::{Client, FakeService, Server, get, post, send};

#[tokio::test]
async fn query_of_a_view_gets_its_arguments() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let rows = get(server.address, "/views/orders/of-customer?customer=a%26b+c&open").await;
    assert_eq!((rows.status, rows.header("content-type")), (200, Some("application/json")));
    assert_eq!(
        rows.json(),
        r#"Named { name: "of-customer", arguments: [("customer", "a&b c"), ("open", "")] }"#
    );
    let problem = get(server.address, "/views/others/all").await.problem(404, "unknown-view");
    assert_eq!(problem["known"][0], "orders");
    get(server.address, "/views/new/all").await.problem(503, "unavailable");
    get(server.address, "/views/orders").await.problem(404, "unknown-route");
    get(server.address, "/views/orders/a/b").await.problem(404, "unknown-route");
    get(server.address, "/views/Orders/all").await.problem(400, "malformed-path");
    get(server.address, "/views/orders/all?a=%zz").await.problem(400, "malformed-argument");
    post(server.address, "/views/orders/all", "").await.problem(405, "method-not-allowed");
}

#[tokio::test]
async fn query_names_the_entities_whose_events_it_needs() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let query = async |after| {
        send(server.address, "GET", "/views/after/all", &[("stead-after", after)], b"").await
    };
    assert_eq!(query("cart/7, cart/a%2Cb").await.json(), "[cart/7, cart/a,b]");
    query("cart").await.problem(400, "malformed-header");
}

const FOLLOW: [(&str, &str); 1] = [("accept", "text/event-stream")];

#[tokio::test]
async fn followed_query_sends_events() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let follow = async |path| send(server.address, "GET", path, &FOLLOW, b"").await;
    let events = follow("/views/orders/open?a=1").await;
    assert_eq!((events.status, events.header("content-type")), (200, Some("text/event-stream")));
    let (rows, problem) = events.text().split_once("\n\n").expect("two events");
    assert_eq!(rows, r#"data: ["open",1]"#);
    assert!(problem.starts_with("event: problem\ndata: {"), "{problem}");
    assert!(problem.contains("unknown-query") && problem.ends_with("}\n\n"), "{problem}");
    follow("/views/others/open").await.problem(404, "unknown-view");
    let after = [FOLLOW[0], ("stead-after", "cart/7")];
    let refused = send(server.address, "GET", "/views/orders/open", &after, b"").await;
    refused.problem(400, "malformed-header");
}

/// Follows a query whose rows don't change, and reads its first event.
async fn follow_quiet(server: &Server) -> Client {
    let mut client = Client::connect(server.address).await;
    client
        .send("GET /views/quiet/open HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\r\n")
        .await;
    assert_eq!(client.head().await.expect("a response").status, 200);
    let mut event = Vec::new();
    while !event.ends_with(b"\n\n") {
        event.extend(client.chunk().await.expect("a chunk"));
    }
    assert_eq!(event, b"data: [\"open\",0]\n\n");
    client
}

/// Otherwise commands would find no free connection.
#[tokio::test]
async fn clients_that_follow_queries_use_half_of_the_connections() {
    let connections = ConnectionLimits { connections_max: 4, ..ConnectionLimits::default() };
    let options = IngressOptions { connections, ..IngressOptions::default() };
    let server = Server::ingress(&FakeService::new(), options).await;
    let followers = [follow_quiet(&server).await, follow_quiet(&server).await];
    let follow = async || send(server.address, "GET", "/views/quiet/open", &FOLLOW, b"").await;
    follow().await.problem(503, "too-many-followers");
    let browser = [FOLLOW[0], ("cache-control", "no-cache")];
    let stream = send(server.address, "GET", "/views/quiet/open", &browser, b"").await;
    assert!(stream.status == 200 && stream.text().contains("too-many-followers"), "{stream:?}");
    assert_eq!(get(server.address, "/views/orders/open").await.status, 200);
    drop(followers);
    while send(server.address, "GET", "/views/orders/open", &FOLLOW, b"").await.status != 200 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Otherwise a client that follows a query would delay each stop by the drain timeout.
#[tokio::test]
async fn followed_query_ends_when_the_server_stops() {
    let service = FakeService::new();
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let _client = follow_quiet(&server).await;
    let counts = server.start_shutdown().await.expect("it ends");
    assert_eq!(counts.aborted, 0);
}

#[tokio::test]
async fn operators_deploy_views_and_query_them_with_sql() {
    let service = FakeService::new();
    let server = Server::admin(&service, AdminOptions::default()).await;
    let put =
        async |path, body: &str| send(server.address, "PUT", path, &[], body.as_bytes()).await;
    assert_eq!(put("/views/orders", "good").await.json()["version"], 3);
    let refused = put("/views/orders", "bad").await.problem(422, "view-refused");
    assert_eq!(refused["line"], 7);
    put("/views/Orders", "good").await.problem(400, "malformed-view");
    let body = r#"{"sql": "select :a", "parameters": {"a": 7}}"#;
    let rows = post(server.address, "/views/orders/query", body).await;
    assert_eq!(rows.json(), r#"Sql { sql: "select :a", parameters: [("a", Integer(7))] }"#);
    let body = r#"{"sql": "", "parameters": {"a": 18446744073709551615}}"#;
    let rows = post(server.address, "/views/orders/query", body).await;
    assert_eq!(
        rows.json(),
        r#"Sql { sql: "", parameters: [("a", Text("18446744073709551615"))] }"#
    );
    let body = r#"{"sql": "select :a", "parameters": {"a": [7]}}"#;
    post(server.address, "/views/orders/query", body).await.problem(400, "malformed-body");
    send(server.address, "DELETE", "/views/others", &[], b"").await.problem(404, "unknown-view");
}

//! The public events of a type, and their ids as the release has them.

use serde_json::json;
use stead_ingress::IngressOptions;
use stead_model::Description;

use crate::support::{Client, FakeService, Server, deployed, get};

/// Each partition of the fake has the three events.
async fn start() -> (FakeService, Server) {
    let service = FakeService::new();
    let manifest = json!({"type": "cart", "public-events": ["item-added"]});
    service.set_types(vec![deployed(manifest, Description::default())]);
    for _ in 1..=3 {
        service.record("cart/1", "item-added", b"{}");
    }
    let server = Server::ingress(&service, IngressOptions::default()).await;
    (service, server)
}

async fn follow(server: &Server, query: &str, headers: &str) -> Client {
    let mut client = Client::connect(server.address).await;
    let head = format!("GET /events/cart?{query} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n");
    client.send(head).await;
    assert_eq!(client.head().await.expect("a response").status, 200);
    client
}

async fn next_id(client: &mut Client) -> String {
    let event = String::from_utf8(client.chunk().await.expect("an event").to_vec()).unwrap();
    event.lines().find_map(|line| line.strip_prefix("id: ")).expect("an id").to_owned()
}

#[tokio::test]
async fn released_id_continues_with_ids_of_the_same_form() {
    let header = "last-event-id: 1-3-1.1-2-1\r\n";
    for (query, headers) in [("after=1-3-1.1-2-1", ""), ("after=0-0-0.0-0-0", header)] {
        let (_, server) = start().await;
        let mut client = follow(&server, &format!("partitions=6-7&{query}"), headers).await;
        assert_eq!(next_id(&mut client).await, "1-3-1.1-2-1");
        assert_eq!(next_id(&mut client).await, "1-3-1.1-3-1");
    }
}

#[tokio::test]
async fn client_that_starts_now_gets_each_new_event() {
    let (service, server) = start().await;
    let mut client = follow(&server, "partitions=7-7&start=now", "").await;
    assert_eq!(next_id(&mut client).await, "1-3-1");
    for number in 4..=6 {
        service.record("cart/1", "item-added", b"{}");
        assert_eq!(next_id(&mut client).await, format!("1-{number}-1"));
    }
}

#[tokio::test]
async fn foreign_or_lost_id_is_reported() {
    let (_, server) = start().await;
    let path = "/events/cart?partitions=6-7&after=1-3-1";
    get(server.address, path).await.problem(400, "malformed-argument");
    let mut client = follow(&server, "partitions=7-7&after=9-1-1", "").await;
    assert_eq!(next_id(&mut client).await, "9-1-1");
    let problem = client.chunk().await.expect("a problem");
    assert!(String::from_utf8_lossy(&problem).contains("position-lost"));
}

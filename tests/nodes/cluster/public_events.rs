//! HTTP clients follow the public events of a type.

use std::time::Duration;

use serde_json::{Value, json};
use stead_model::Random;
use stead_tests::{
    cluster::Cluster,
    exactly_once::EntityEvents,
    load::{Load, LoadOptions, OnFailure, Servers},
    node::Node,
    recorder,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// A client that follows the events of recorders.
struct Follower {
    stream: TcpStream,
    unparsed: String,
    events: Vec<Value>,
    /// The last id, which continues the stream.
    last_id: String,
}

impl Follower {
    async fn connect(node: &Node, query: &str, last_id: &str) -> Self {
        let mut stream = TcpStream::connect(node.ingress).await.expect("the node accepts");
        // In HTTP 1.0, the body is not divided into chunks.
        let path = format!("/events/recorder{query}");
        let request =
            format!("GET {path} HTTP/1.0\r\nhost: localhost\r\nlast-event-id: {last_id}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("sent");
        let (unparsed, events, last_id) = (String::new(), Vec::new(), last_id.to_owned());
        let mut follower = Self { stream, unparsed, events, last_id };
        while !follower.unparsed.contains("\r\n\r\n") {
            assert!(follower.read().await, "the response has no head: {}", follower.unparsed);
        }
        let (head, body) = follower.unparsed.split_once("\r\n\r\n").expect("a head");
        assert!(head.contains(" 200 "), "{}", follower.unparsed);
        follower.unparsed = body.to_owned();
        follower
    }

    /// Returns false at the end.
    async fn read(&mut self) -> bool {
        let mut bytes = Vec::new();
        let read = self.stream.read_buf(&mut bytes).await;
        self.unparsed.push_str(std::str::from_utf8(&bytes).expect("the serials are ASCII"));
        read.is_ok_and(|count| count > 0)
    }

    /// Reads until there are so many events, or the stream ends.
    async fn follow(&mut self, count: usize) {
        let read_all = async {
            loop {
                while let Some((event, rest)) = self.unparsed.split_once("\n\n") {
                    let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
                    let data = field("data: ").map(serde_json::from_str);
                    self.events.extend(data.map(|event| event.expect("JSON")));
                    if let Some(id) = field("id: ") {
                        self.last_id = id.to_owned();
                    }
                    self.unparsed = rest.to_owned();
                }
                if self.events.len() >= count || !self.read().await {
                    return;
                }
            }
        };
        let read = tokio::time::timeout(Duration::from_secs(60), read_all).await;
        assert!(read.is_ok(), "{} of {count} events", self.events.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_gets_each_event_once_although_its_node_is_lost() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[("STEAD_NODE_PARTITIONS", "8")]).await;
    recorder::deploy(cluster.node(0), json!({"public-events": ["recorded"]})).await;
    let load = LoadOptions {
        callers: 8,
        entities: recorder::entities("", 30),
        one_entity_each: false,
        on_failure: OnFailure::Retry,
        pause: Duration::from_millis(2),
    };
    let load = Load::start(&Servers::new(cluster.ingresses()), load, &mut Random::new(1));
    let (mut events, mut last_id) = (Vec::new(), String::new());
    for node in 0..3 {
        let mut follower = Follower::connect(cluster.node(node), "", &last_id).await;
        follower.follow(300).await;
        cluster.kill(node);
        follower.follow(usize::MAX).await;

        events.append(&mut follower.events);
        last_id = follower.last_id;
        cluster.restart(node).await;
        cluster.wait_stable().await;
    }
    let observed = load.finish().await;
    let journal = recorder::journal(cluster.node(0), observed.history.entities()).await;
    let count: usize = journal.values().map(Vec::len).sum();
    let mut follower = Follower::connect(cluster.node(1), "", &last_id).await;
    follower.follow(count - events.len()).await;
    events.append(&mut follower.events);

    let mut received = EntityEvents::new();
    for event in &events {
        let source = event["source"].as_str().expect("a text").trim_start_matches("/entities/");
        let sequence = event["id"].as_str().expect("a text").parse().expect("a number");
        let serial = event["data"]["serial"].as_str().expect("a text").to_owned();
        received.entry(source.to_owned()).or_default().push((sequence, serial));
    }
    let differences =
        journal.iter().filter(|(entity, events)| received.get(*entity) != Some(events));
    let differences: Vec<_> =
        differences.map(|(entity, events)| (events, received.get(entity))).collect();
    assert!(differences.is_empty(), "{differences:?}");

    let mut live = Follower::connect(cluster.node(2), "?start=now&partitions=0-7", "").await;
    let reply = cluster.node(0).call("recorder/0", "record", &json!({"serial": "live"})).await;
    assert_eq!(reply.status, 200, "{}", reply.text());
    live.follow(1).await;
    assert_eq!(live.events[0]["data"]["serial"], "live");
    let hidden = cluster.node(0).get("/events/cart").await;
    assert_eq!(hidden.json()["code"], "no-public-events");
}

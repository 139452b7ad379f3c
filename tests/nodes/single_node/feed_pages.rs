//! Programs read pages of the merged feed, and all readers learn of events that retention has dropped.

use std::time::Duration;

use http::Method;
use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{client::Response, node::Node, node_api::TIMEOUT, recorder};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{
    collections::Issuer,
    fixture::{FEW_PARTITIONS, Fixture, assert_detail, names, ok_json, problem, sequences},
};

const ONE_PARTITION: (&str, &str) = ("STEAD_NODE_PARTITIONS", "1");

/// Deploys a public topic whose snapshots drop all events but the last two.
pub async fn deploy_topic(node: &Node, name: &str, mut manifest: Value) {
    manifest["type"] = json!(name);
    manifest["public-events"] = json!(["published"]);
    manifest["retention"] = json!({"events-behind-snapshot": 2});
    manifest["snapshot"] = json!({"every-events": 1_000_000, "every-bytes": 1_000_000_000});
    node.deploy_bytes(topic::COMPONENT, &manifest).await;
}

pub async fn publish(node: &Node, entity: &str, count: usize, body: &str) {
    for _ in 0..count {
        let response =
            node.request(Method::POST, &format!("/topics/{entity}"), &[], body.to_owned()).await;
        assert!(response.status.is_success(), "{}", response.text());
    }
}

/// Publishes four values, and drops all but the last two. They are too large to be read from the log in memory.
pub async fn publish_and_drop(node: &Node, entity: &str) {
    publish(node, entity, 2, &json!("x".repeat(700_000)).to_string()).await;
    publish(node, entity, 2, "1").await;
    let path = format!("/entities/{entity}/snapshot");
    ok_json(&node.admin_request(Method::POST, &path, &Value::Null).await);
}

pub fn cursor(page: &Value) -> String {
    page["cursor"].as_str().expect("a cursor").to_owned()
}

/// Reads pages of the admin API until it has caught up. Returns their events, and the last cursor.
pub async fn read_all(node: &Node, query: &str, start: &str) -> (Vec<Value>, String) {
    let (mut events, mut at) = (Vec::new(), start.to_owned());
    for _ in 0..1_000 {
        let page = node.admin_get_json(&format!("/events?{query}&cursor={at}")).await;
        events.extend_from_slice(page["events"].as_array().expect("events"));
        at = cursor(&page);
        if page["caught-up"] == true {
            return (events, at);
        }
    }
    panic!("the reader doesn't catch up");
}

/// Returns the cursor after the gap.
#[track_caller]
pub fn expect_gap(response: &Response) -> String {
    let problem = problem(response, 410, "events-dropped");
    assert_detail(&problem, "events-behind-snapshot");
    problem["cursor-after-gap"].as_str().expect("a cursor").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_have_each_event_once_and_byte_for_byte() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    deploy_topic(&node, "a", json!({})).await;
    deploy_topic(&node, "b", json!({})).await;
    let body = r#"{"z": 98765432109876543210.10, "a": 1e2}"#;
    for key in 0..10 {
        publish(&node, &format!("a/k%20{key}"), 3, body).await;
    }
    publish(&node, "b/1", 1, "null").await;
    for limit in [1, 3, 7, 1_000] {
        let (events, _) = read_all(&node, &format!("types=a&limit={limit}"), "first").await;
        assert_eq!(events.len(), 30);
        for key in 0..10 {
            let own = events.iter().filter(|event| event["entity"] == format!("a/k {key}"));
            let ids: Vec<_> = own.map(|event| event["id"].clone()).collect();
            assert_eq!(ids, [1, 2, 3].map(|sequence| json!(format!("a/k%20{key}/{sequence}"))));
        }
    }
    let both = node.get("/events/a,b?cursor=first").await;
    assert_eq!(both.text().matches(body).count(), 30);
    assert_eq!(both.json()["events"].as_array().map(Vec::len), Some(31));
    assert_eq!((&both.json()["caught-up"], &both.json()["lag-ms"]), (&json!(true), &json!(0)));
    let short = node.get_json("/events/a?cursor=first&limit=5").await;
    assert_eq!(short["events"].as_array().map(Vec::len), Some(5));
    assert!(short["caught-up"] == false && short["lag-ms"].as_u64() > Some(0), "{short}");

    let whole = cursor(&short);
    let cut = whole.rsplit_once('.').expect("several partitions").0;
    for query in [
        &format!("cursor={cut}"),
        "cursor=",
        "cursor=now&events=publish",
        "cursor=now&start=now",
        "cursor=now&deletions=true",
    ] {
        problem(&node.get(&format!("/events/a?{query}")).await, 400, "malformed-argument");
    }
    problem(&node.admin_get("/events?types=c").await, 404, "unknown-type");
}

#[tokio::test(flavor = "multi_thread")]
async fn page_ends_at_its_limit_of_bytes() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    deploy_topic(&node, "a", json!({})).await;
    for key in 0..8 {
        publish(&node, &format!("a/{key}"), 1, &json!("x".repeat(900_000)).to_string()).await;
    }
    let page = node.get_json("/events/a?cursor=first").await;
    assert_eq!(page["events"].as_array().map(Vec::len), Some(4));
    assert_eq!(read_all(&node, "types=a", &cursor(&page)).await.0.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_passes_other_events_and_ends_with_its_own() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    deploy_topic(&node, "a", json!({})).await;
    deploy_topic(&node, "b", json!({})).await;
    publish(&node, "a/1", 1, "1").await;
    let start = node.get_json("/events/a?cursor=now&wait-ms=30000").await;
    assert_eq!(start["events"], json!([]));
    publish(&node, "b/1", 1, "1").await;
    let idle = node.get_json(&format!("/events/a?cursor={}&wait-ms=50", cursor(&start))).await;
    assert!(idle["events"] == json!([]) && cursor(&idle) != cursor(&start), "{idle}");
    let mut at = cursor(&idle);
    for sequence in 2..5 {
        let path = format!("/events/a?cursor={at}&wait-ms=30000");
        let (page, ()) = tokio::join!(node.get_json(&path), async {
            publish(&node, "b/1", 1, "1").await;
            tokio::time::sleep(Duration::from_millis(200)).await;
            publish(&node, "a/1", 1, "1").await;
        });
        assert_eq!(page["events"][0]["sequence"], sequence, "{page}");
        at = cursor(&page);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ingress_has_only_public_events_and_needs_the_scope() {
    let fixture = Fixture::new();
    let node = fixture.start(&[FEW_PARTITIONS]).await;
    recorder::deploy(&node, json!({"public-events": ["@deleted"]})).await;
    for (id, purge) in [("kept", false), ("purged", true)] {
        ok_json(&node.call(&format!("recorder/{id}"), "record", &json!({"serial": "a"})).await);
        let closed = node.call(&format!("recorder/{id}"), "close", &json!({"purge": purge})).await;
        assert_eq!(closed.status, 204);
    }
    assert_eq!(node.get_json("/events/recorder?cursor=first").await["events"], json!([]));
    let public = node.get_json("/events/recorder?cursor=first&deletions=true").await;
    assert_eq!(names(public["events"].as_array().expect("events")), ["@deleted"; 2]);
    problem(
        &node.get("/events/recorder?cursor=first&events=recorded").await,
        400,
        "malformed-argument",
    );
    for (query, count) in
        [("types=recorder", 1), ("deletions=true", 3), ("events=recorder/@deleted", 2)]
    {
        assert_eq!(read_all(&node, query, "first").await.0.len(), count, "{query}");
    }

    let jwks = fixture.path().join("jwks.json");
    let issuer = Issuer::new(&jwks);
    let authentication = json!({"issuer": "id", "audience": "shop", "jwks": jwks});
    deploy_topic(&node, "secret", json!({"authentication": authentication})).await;
    let path = "/events/recorder,secret?cursor=first";
    let get = async |scope| {
        node.request(Method::GET, path, &[("authorization", &issuer.bearer("ann", scope))], "")
            .await
    };
    problem(&node.get(path).await, 401, "missing-token");
    problem(&get("").await, 403, "forbidden");
    ok_json(&get("stead:read").await);
    recorder::deploy(&node, json!({})).await;
    problem(&get("stead:read").await, 404, "no-public-events");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_drop_of_unread_events_after_the_start_is_a_gap() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[ONE_PARTITION]).await;
    deploy_topic(&node, "a", json!({})).await;
    deploy_topic(&node, "b", json!({})).await;
    publish(&node, "a/early", 3, "1").await;
    publish_and_drop(&node, "a/1").await;
    // The reader starts before the dropped events, and gets what is left.
    let (events, at_end) = read_all(&node, "types=a&limit=1", "first").await;
    assert_eq!(sequences(&events), [1, 2, 3, 3, 4]);
    let on_its_way = cursor(&node.get_json("/events/a?cursor=first&limit=1").await);
    // Neither another type nor events that it has read make a gap.
    publish_and_drop(&node, "b/1").await;
    ok_json(&node.admin_request(Method::POST, "/entities/a/early/snapshot", &Value::Null).await);
    assert_eq!(read_all(&node, "types=a", &at_end).await.0.len(), 0);
    assert_eq!(read_all(&node, "types=a", &on_its_way).await.0.len(), 4);

    publish_and_drop(&node, "a/2").await;
    node.kill();
    let node = fixture.start(&[ONE_PARTITION]).await;
    expect_gap(&node.get(&format!("/events/a?cursor={on_its_way}")).await);
    let after_gap = expect_gap(&node.get(&format!("/events/a?cursor={at_end}&wait-ms=9000")).await);
    assert_eq!(sequences(&read_all(&node, "types=a&limit=1", &after_gap).await.0), [3, 4]);
}

/// Reads a stream of server-sent events until it has a text.
async fn stream_until(node: &Node, query: &str, end: &str) -> String {
    let mut stream = TcpStream::connect(node.ingress).await.expect("a connection");
    let request = format!("GET /events/a?{query} HTTP/1.0\r\nhost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let mut received = Vec::new();
    while !String::from_utf8_lossy(&received).contains(end) {
        let read = tokio::time::timeout(TIMEOUT, stream.read_buf(&mut received)).await;
        assert!(read.expect("an event in time").expect("no error") > 0, "the stream has ended");
    }
    String::from_utf8_lossy(&received).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn released_readers_learn_of_a_gap_and_go_on() {
    let fixture = Fixture::new();
    let node = fixture.start(&[ONE_PARTITION]).await;
    deploy_topic(&node, "a", json!({"consumer-groups": {"g": {"events": ["published"]}}})).await;
    publish(&node, "a/early", 1, "1").await;
    let group = async || node.admin_get_json("/subscriptions").await["subscriptions"][0].clone();
    node.wait_until("the group has read an event", async || group().await["unaccepted"] == 1).await;
    let change = async |verb: &str| {
        let path = format!("/subscriptions/a/g/{verb}");
        assert_eq!(node.admin_request(Method::POST, &path, &Value::Null).await.status, 204);
    };
    change("pause").await;
    let first = node.admin_get_json("/partitions/0/events").await;
    let position = first["position"].as_str().expect("a position");
    publish_and_drop(&node, "a/1").await;

    assert_eq!(
        node.admin_get_json("/partitions/0/events?refuse-gaps=true").await["has-gap"],
        false
    );
    let path = format!("/partitions/0/events?after={position}");
    let page = node.admin_get_json(&path).await;
    assert!(page["has-gap"] == true && page["events"][0]["sequence"] == 3, "{page}");
    problem(&node.admin_get(&format!("{path}&refuse-gaps=true")).await, 410, "events-dropped");
    let followed = node.admin_get(&format!("{path}&refuse-gaps=true&follow=true")).await;
    problem(&followed, 410, "events-dropped");

    let last = r#""id":"4""#;
    let resumed = stream_until(&node, &format!("after={position}"), last).await;
    assert_eq!(resumed.matches("event: gap\n").count(), 1, "{resumed}");
    assert!(!stream_until(&node, "start=first", last).await.contains("event: gap"));

    assert_eq!(group().await["skipped"]["count"], 0);
    change("resume").await;
    node.wait_until("the group has read the rest", async || group().await["unaccepted"] == 3).await;
    node.wait_until("the gap is reported", async || group().await["skipped"]["count"] == 1).await;
    assert!(group().await["skipped"]["last-error"].to_string().contains("retention has dropped"));
}

/// A node of an earlier level records no drops. So pages are refused, and the released feed goes on.
#[tokio::test(flavor = "multi_thread")]
async fn pages_need_the_level_and_then_read_an_older_store() {
    let fixture = Fixture::new();
    let mut node = fixture.start(&[ONE_PARTITION, ("STEAD_CLUSTER_FORMAT_LEVEL_MAX", "7")]).await;
    deploy_topic(&node, "a", json!({})).await;
    publish(&node, "a/early", 1, "1").await;
    let first = node.admin_get_json("/partitions/0/events").await;
    let position = first["position"].as_str().expect("a position");
    publish_and_drop(&node, "a/1").await;
    let page = node.admin_get_json(&format!("/partitions/0/events?after={position}")).await;
    assert!(page["has-gap"] == false && page["events"][0]["sequence"] == 3, "{page}");
    let refused = problem(&node.get("/events/a?cursor=first").await, 503, "unavailable");
    assert_detail(&refused, "format level 8");

    node.kill();
    let node = fixture.start(&[ONE_PARTITION]).await;
    let has_pages = async || node.get("/events/a?cursor=first").await.status == 200;
    node.wait_until("the format level has risen", has_pages).await;
    let (events, at_end) = read_all(&node, "types=a&limit=1", "first").await;
    assert_eq!(sequences(&events), [1, 3, 4]);
    publish_and_drop(&node, "a/2").await;
    expect_gap(&node.get(&format!("/events/a?cursor={at_end}")).await);
}

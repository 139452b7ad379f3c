//! Stored rejections, deletions, discarded snapshots, and timers that fail or have a time zone.

use http::Method;
use serde_json::{Value, json};
use stead_model::topic;
use stead_tests::{cli, cli::stead, node::Node};

use super::{
    fixture::{Fixture, ok_json},
    languages::projects::shell,
};

const ONE_PARTITION: (&str, &str) = ("STEAD_NODE_PARTITIONS", "1");

async fn run(fixture: &Fixture, node: &Node, script: &str) -> cli::Output {
    let mut command = shell(fixture.path(), script);
    command.env("STEAD_ADMIN", node.admin.to_string()).env("INGRESS", node.ingress.to_string());
    command.env("SOURCE", include_str!("entity_lifecycle.c"));
    cli::run(command).await
}

/// Starts a node with the type `jar`. `manifest` has further lines of its `entity.toml`.
async fn start(fixture: &Fixture, settings: &[(&str, &str)], manifest: &str) -> Node {
    let node = fixture.start(&[&[ONE_PARTITION], settings].concat()).await;
    let script = format!(
        r#"stead new jar --lang c
        echo "$SOURCE" > jar/src/entity.c
        printf 'type = "jar"\n{manifest}\n' > jar/entity.toml
        stead deploy jar --build"#
    );
    let output = run(fixture, &node, &script).await;
    assert_eq!(output.exit, 0, "{output:?}");
    node
}

async fn send(node: &Node, address: &str, command: &str) {
    let response = node.call(address, command, &json!({})).await;
    assert!(response.status.is_success(), "{}", response.text());
}

async fn add(node: &Node, address: &str, n: u64) {
    ok_json(&node.call(address, "add", &json!({"n": n})).await);
}

async fn total(node: &Node, address: &str) -> Value {
    node.get_json(&format!("/entities/{address}/total")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn key_of_a_rejected_command_keeps_its_answer() {
    let fixture = Fixture::new();
    let mut node = start(&fixture, &[], "").await;
    let take = async |node: &Node, key| node.call_with_key("jar/a", "take", key, &json!({})).await;
    let first = take(&node, "k").await;
    assert_eq!((first.status.as_u16(), &first.json()["code"]), (409, &json!("empty")));
    assert_eq!(node.admin_get_json("/types/jar/entities").await["entities"], json!([]));
    add(&node, "jar/a", 1).await;
    assert_eq!(take(&node, "k").await.json(), first.json());
    node.kill();
    let node = fixture.start(&[ONE_PARTITION]).await;
    assert_eq!(take(&node, "k").await.json(), first.json());
    assert_eq!(node.call_with_key("jar/a", "add", "k", &json!({"n": 1})).await.status, 422);
    assert_eq!(take(&node, "other").await.status, 204);
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_forgets_answers_and_drops_late_responses() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[], "").await;
    let add_seven = async || node.call_with_key("jar/a", "add", "add", &json!({"n": 7})).await;
    let purge = async || ok_json(&node.call_with_key("jar/a", "purge", "purge", &json!({})).await);
    assert_eq!(ok_json(&add_seven().await), 7);
    // The responses come late, because the worker isn't deployed yet.
    for address in ["jar/a", "jar/reborn"] {
        send(&node, address, "ask").await;
    }
    let zero = json!({"n": 0});
    let generated = node.call("jar/a", "add", &zero).await.header("stead-request-id").to_owned();
    assert_eq!(purge().await, 7);
    assert_eq!(add_seven().await.json()["type"], "urn:stead:problem:entity-purged");
    assert_eq!(node.call_with_key("jar/a", "add", &generated, &zero).await.status, 410);
    assert_eq!(purge().await, 7);
    send(&node, "jar/reborn", "purge").await;
    send(&node, "jar/reborn", "ask").await;
    node.deploy_bytes(topic::COMPONENT, &json!({"type": "worker"})).await;
    let is_done = async || {
        node.events("worker/1").await.len() == 3 && node.status().await.pending_messages == 0
    };
    node.wait_until("all messages are completed", is_done).await;
    assert_eq!(
        (total(&node, "jar/a").await, total(&node, "jar/reborn").await),
        (json!(0), json!(100))
    );
    assert_eq!(node.admin_get_json("/types/jar/entities").await["entities"], json!(["reborn"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn deferred_purge_keeps_only_its_own_result() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[], "").await;
    let defer = async |command: &str, body: &'static str| {
        let headers = [("content-type", "application/json"), ("prefer", "respond-async")];
        let path = format!("/entities/jar/a/{command}");
        node.request(Method::POST, &path, &headers, body).await.header("location").to_owned()
    };
    let (added, purged) = (defer("add", r#"{"n": 7}"#).await, defer("purge", "{}").await);
    node.wait_until("the purge has a result", async || node.get(&purged).await.status != 202).await;
    assert_eq!(node.get_json(&purged).await, 7);
    assert_eq!(node.get(&added).await.json()["code"], "entity-purged");
}

#[tokio::test(flavor = "multi_thread")]
async fn all_readers_can_follow_a_purge() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[], r#"public-events = ["@deleted"]"#).await;
    let view = "create table t (id text, n integer check (n < 9));\n\
        -- on: jar/added\ninsert into t values (@id, :n);\n\
        -- on: jar/@deleted\ndelete from t where id = @id;\n\
        -- query: all\nselect id, n from t order by id";
    node.deploy_view("jars", view).await;
    node.deploy_view("typo", &view.replace("id = @id", "id = :id")).await;
    let listed = stead(&node, &["views"]).await.stderr;
    assert_eq!(
        listed.matches("id is null, because it is no field of jar/@deleted").count(),
        1,
        "{listed}"
    );
    let subscription = json!({"type": "jar", "events": {"@deleted": "publish"}});
    let manifest = json!({"type": "graves", "subscriptions": {"all": subscription}});
    assert_eq!(
        node.deploy_bytes(topic::COMPONENT, &manifest).await["warnings"]
            .as_array()
            .map_or(0, Vec::len),
        0
    );
    let rows = async || {
        node.request(Method::GET, "/views/jars/all", &[("stead-after", "jar/a")], "").await
    };
    // The view ignores `jar/b` from its second event on.
    for (address, n) in [("jar/a", 1), ("jar/b", 2), ("jar/b", 9), ("jar/c", 3)] {
        add(&node, address, n).await;
    }
    node.wait_until("the view is built", async || rows().await.status == 200).await;
    assert_eq!(ok_json(&rows().await).as_array().map(Vec::len), Some(3));
    send(&node, "jar/a", "purge").await;
    send(&node, "jar/b", "purge").await;
    add(&node, "jar/a", 4).await;
    assert_eq!(ok_json(&rows().await), json!([{"id": "a", "n": 4}, {"id": "c", "n": 3}]));
    node.wait_until("the subscriber knows", async || node.events("graves/b").await.len() == 1)
        .await;
    let feed = async |query: &str| {
        let page = node.admin_get_json(&format!("/partitions/0/events?types=jar{query}")).await;
        let events = page["events"].as_array().expect("events").iter();
        events
            .map(|event| json!([event["entity"], event["name"], event["sequence"]]))
            .collect::<Value>()
    };
    assert_eq!(feed("").await, json!([["jar/c", "added", 1], ["jar/a", "added", 2]]));
    assert_eq!(
        feed("&deletions=true").await,
        json!([
            ["jar/c", "added", 1],
            ["jar/a", "@deleted", 1],
            ["jar/b", "@deleted", 2],
            ["jar/a", "added", 2]
        ])
    );
    let script = r#"curl -sN --max-time 30 "$INGRESS/events/jar" > streamed &
        for _ in $(seq 300); do grep -q deleted streamed && break; sleep 0.1; done; kill $!; cat streamed"#;
    let streamed = run(&fixture, &node, script).await.stdout;
    assert!(
        streamed.contains(r#""id":"1-deleted""#) && streamed.contains("jar.@deleted"),
        "{streamed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn lower_format_level_refuses_what_it_cannot_store() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[("STEAD_CLUSTER_FORMAT_LEVEL_MAX", "2")], "").await;
    let zoned =
        node.call("jar/a", "schedule", &json!({"cron": "CRON_TZ=Asia/Tokyo 0 9 * * *"})).await;
    assert_eq!(zoned.status, 500);
    assert!(node.log_text().contains("needs format level 5"));
    send(&node, "jar/a", "purge").await;
    assert_eq!(
        node.admin_get_json("/partitions/0/events?deletions=true").await["events"],
        json!([])
    );
    let script = r#"echo 'public-events = ["@deleted"]' >> jar/entity.toml; stead deploy jar"#;
    let refused = run(&fixture, &node, script).await;
    assert!(refused.exit != 0 && refused.stderr.contains("format level 5"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_of_a_type_are_discarded() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[], "").await;
    let take = async |address: &str| {
        assert_eq!(stead(&node, &["snapshot", address, "--take"]).await.exit, 0)
    };
    for address in ["jar/a", "jar/b"] {
        add(&node, address, 1).await;
    }
    take("jar/a").await;
    add(&node, "jar/a", 2).await;
    let script = r#"printf '[retention]\nevents-behind-snapshot = 0\n' >> jar/entity.toml; stead deploy jar"#;
    let discarded = stead(&node, &["snapshot", "jar", "--discard", "--json"]).await;
    assert_eq!(
        discarded.json(),
        json!({"discarded": 1, "without-snapshot": 1, "kept": 0, "reasons": []})
    );
    assert_eq!(node.admin_get_json("/entities/jar/a/snapshot").await["sequence"], 2);
    assert_eq!(run(&fixture, &node, script).await.exit, 0);
    take("jar/b").await;
    let kept = stead(&node, &["snapshot", "jar/b", "--discard"]).await;
    assert!(kept.exit == 1 && kept.stderr.contains("retention"), "{kept:?}");
    assert_eq!(total(&node, "jar/b").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn timers_show_their_zones_and_failures() {
    let fixture = Fixture::new();
    let node = start(&fixture, &[], "").await;
    let schedule =
        async |cron: &str| node.call("jar/a", "schedule", &json!({"cron": cron})).await.status;
    assert_eq!(schedule("CRON_TZ=Asia/Atlantis 0 9 * * *").await, 500);
    assert_eq!(schedule("CRON_TZ=Asia/Kolkata 0 9 * * *").await, 204);
    send(&node, "jar/a", "arm").await;
    let is_named = async || node.status().await.problems.concat().contains(r#""doomed" of jar/a"#);
    node.wait_until("the failing timer is a problem", is_named).await;
    let public = node.admin_get("/readyz").await.text();
    assert!(public.contains("timers keep failing") && !public.contains("jar/a"), "{public}");
    let timers = node.admin_get_json("/entities/jar/a/timers").await["timers"].clone();
    let due_minutes = timers[0]["due"].as_u64().map(|ms| ms / 60_000 % (24 * 60));
    assert_eq!((due_minutes, &timers[0]["failures"]), (Some(3 * 60 + 30), &json!(0)), "{timers}");
    assert!(
        timers[1]["failures"].as_u64() >= Some(5) && timers[1]["last-error"].is_string(),
        "{timers}"
    );
    assert!(stead(&node, &["timers", "jar/a"]).await.stderr.contains(r#""doomed" has failed"#));
    assert_eq!(stead(&node, &["timers", "jar/a", "--cancel", "doomed"]).await.exit, 0);
    node.wait_until("the problem is gone", async || node.status().await.problems.is_empty()).await;
}

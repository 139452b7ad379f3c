//! Commands that use only the admin API: `ls`, `entities`, `events`, `snapshot`, `inspect`,
//! `status`, `rollback` and `undeploy`.

use serde_json::{Value, json};

use crate::fake_node::{FakeNode, FakeResponse};

/// A deployed type as the admin API returns it.
pub fn deployed(component: &str) -> Value {
    json!({
        "manifest": {"type": "cart", "isolation": "shared",
            "snapshot": {"every-events": 1000, "every-bytes": 1_048_576},
            "retention": {"events-behind-snapshot": null}},
        "version": 3,
        "component": component,
        "component-bytes": 52_000,
        "deployed-at": 1_772_323_200_000_u64,
        "description": {
            "summary": "A cart.", "sdk": "rust stead-sdk/0.1.0",
            "commands": [{"name": "add-item", "summary": "Adds.", "request-type": "application/json",
                "request-schema": {"type": "object", "properties": {"sku": {"type": "string"}}},
                "reply-type": "application/json", "reply-schema": null}],
            "queries": [], "events": [], "effects": [], "state-schema": null,
        },
    })
}

#[test]
fn ls_prints_a_table_or_the_response_as_json() {
    let body = json!({"types": [deployed(&"ab".repeat(32))]});
    let node = FakeNode::new([FakeResponse::json(200, &body), FakeResponse::json(200, &body)]);
    let output = node.run(&["ls"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    let lines: Vec<&str> = output.stdout.lines().collect();
    assert!(lines[0].starts_with("TYPE"), "{}", output.stdout);
    for part in ["cart", " 3 ", "abababababab", "50.8 KiB", "2026-03-01T00:00:00.000Z", "A cart."] {
        assert!(lines[1].contains(part), "{part}: {}", output.stdout);
    }
    assert!(!output.stdout.contains('\x1b'), "color only on terminals");
    assert_eq!(node.run(&["ls", "--json"]).json(), body);
    assert_eq!(node.request_lines(), ["GET /types", "GET /types"]);
}

#[test]
fn ls_without_types_prints_a_hint_to_stderr() {
    let node = FakeNode::new([FakeResponse::json(200, &json!({"types": []}))]);
    let output = node.run(&["ls"]);
    assert_eq!((output.exit_code, output.stdout.as_str()), (0, ""));
    assert!(output.stderr.contains("stead deploy"), "{}", output.stderr);
}

#[test]
fn unknown_type_exits_5_and_lists_known_types() {
    let node = FakeNode::new([FakeResponse::problem(
        404,
        "unknown-type",
        &[("known", json!(["cart", "account"]))],
    )]);
    let output = node.run(&["ls", "basket"]);
    assert_eq!(output.exit_code, 5);
    assert!(output.stderr.contains("known: cart, account"), "{}", output.stderr);
}

#[test]
fn entities_fetches_all_pages() {
    let pages = || {
        [
            FakeResponse::json(200, &json!({"entities": ["a", "b/c"], "next": "b/c"})),
            FakeResponse::json(200, &json!({"entities": ["d\u{1b}"], "next": null})),
        ]
    };
    let node = FakeNode::new(pages().into_iter().chain(pages()));
    let output = node.run(&["entities", "cart", "--all"]);
    assert_eq!(output.stdout, "a\nb/c\nd\\u{1b}\n", "{}", output.stderr);
    let expected = json!({"entities": ["a", "b/c", "d\u{1b}"], "next": null});
    assert_eq!(node.run(&["entities", "cart", "--all", "--json"]).json(), expected);
    let pages =
        ["GET /types/cart/entities?limit=1000", "GET /types/cart/entities?limit=1000&after=b%2Fc"];
    assert_eq!(node.request_lines(), [pages, pages].concat());
}

#[test]
fn entities_says_if_there_are_more() {
    let node = FakeNode::new([FakeResponse::json(200, &json!({"entities": ["a"], "next": "a"}))]);
    let output = node.run(&["entities", "cart", "--limit", "1"]);
    assert_eq!(output.stdout, "a\n");
    assert!(output.stderr.contains("--after"), "{}", output.stderr);
    assert_eq!(node.request_lines(), ["GET /types/cart/entities?limit=1"]);
}

fn event(sequence: u64) -> Value {
    json!({"sequence": sequence, "name": "item-added", "recorded-at": 0, "version": 1, "body": {"n": sequence}})
}

fn page(sequences: &[u64], last: u64) -> Value {
    let events: Vec<Value> = sequences.iter().map(|sequence| event(*sequence)).collect();
    json!({"address": "cart/1", "last-sequence": last, "first-stored": 1, "deleted-through": 0, "events": events})
}

#[test]
fn events_merges_pages_into_one_document() {
    let node = FakeNode::new([
        FakeResponse::json(200, &page(&[2, 3], 4)),
        FakeResponse::json(200, &page(&[4], 4)),
    ]);
    let output = node.run(&["events", "cart/1", "--from", "2", "--json"]);
    assert_eq!(output.json(), page(&[2, 3, 4], 4));
    assert_eq!(
        node.request_lines(),
        [
            "GET /entities/cart/1/events?limit=1000&from=2",
            "GET /entities/cart/1/events?limit=998&from=4"
        ]
    );
}

#[test]
fn events_prints_a_table() {
    let node = FakeNode::new([FakeResponse::json(200, &page(&[1, 2], 2))]);
    let output = node.run(&["events", "cart/1", "--to", "2", "--limit", "10"]);
    assert_eq!(output.stdout.lines().count(), 3, "{}", output.stdout);
    assert!(
        output.stdout.contains("item-added") && output.stdout.contains("{\"n\":2}"),
        "{}",
        output.stdout
    );
    assert_eq!(node.request_lines(), ["GET /entities/cart/1/events?limit=10&to=2"]);
}

#[test]
fn snapshot_is_shown_or_taken() {
    let body = json!({"sequence": 5, "version": 1, "stored-at": 0, "state": {"a": 1}});
    let node = FakeNode::new([
        FakeResponse::json(200, &body),
        FakeResponse::json(200, &body),
        FakeResponse::problem(404, "no-snapshot", &[]),
    ]);
    let output = node.run(&["snapshot", "cart/1"]);
    assert_eq!(output.stdout, "{\n  \"a\": 1\n}\n");
    assert_eq!(node.run(&["snapshot", "cart/1", "--take", "--json"]).json(), body);
    let none = node.run(&["snapshot", "cart/2"]);
    assert_eq!(none.exit_code, 5);
    assert!(none.stderr.contains("stead snapshot cart/2 --take"), "{}", none.stderr);
    let lines = [
        "GET /entities/cart/1/snapshot",
        "POST /entities/cart/1/snapshot",
        "GET /entities/cart/2/snapshot",
    ];
    assert_eq!(node.request_lines(), lines);
}

#[test]
fn inspect_prints_the_status_of_an_entity() {
    let body = json!({"address": "cart/1", "partition": 9, "active": true, "last-sequence": 12_345,
        "snapshot-sequence": null, "queued-requests": 0, "last-replay-events": 3, "quarantined": true,
        "circuit-open-ms": 9_001, "replay-error": "event 3 is unknown",
        "replay-mismatch": "a replay gave another state"});
    let node = FakeNode::new([FakeResponse::json(200, &body)]);
    let output = node.run(&["inspect", "cart/1"]);
    for part in
        ["cart/1", "12,345", "its code failed", "for 10 s", "event 3 is unknown", "another state"]
    {
        assert!(output.stdout.contains(part), "{part}: {}{}", output.stdout, output.stderr);
    }
}

#[test]
fn status_prints_problems_as_warnings() {
    let mut body = json!({"node": "ab", "version": "0.1.0", "ready": false, "problems": ["the disk is full"],
        "started-at": 0});
    for count in [
        "recovery-ms",
        "recovery-entries",
        "partitions",
        "types",
        "active-entities",
        "queued-requests",
        "guest-memory-bytes",
        "journal-bytes",
        "commands",
        "queries",
        "events",
        "pending-messages",
        "rejections",
        "faults",
        "activations",
        "replayed-events",
        "snapshots",
        "log-entries",
        "log-fsyncs",
        "cpu-time-us",
    ] {
        body[count] = json!(1);
    }
    let node = FakeNode::new([FakeResponse::json(200, &body)]);
    let output = node.run(&["status"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("warning: the disk is full"), "{}", output.stderr);
    assert!(output.stdout.contains("log fsyncs"), "{}", output.stdout);
}

#[test]
fn rollback_returns_to_the_previous_version() {
    let version = |number: u32, current: bool| json!({"version": number, "component": "00".repeat(32), "deployed-at": 0, "current": current});
    let node = FakeNode::new([
        FakeResponse::json(
            200,
            &json!({"versions": [version(1, false), version(2, false), version(3, true)]}),
        ),
        FakeResponse::json(200, &deployed(&"00".repeat(32))),
    ]);
    let output = node.run(&["rollback", "cart"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert_eq!(node.request_lines(), ["GET /types/cart/versions", "POST /types/cart/rollback"]);
    assert_eq!(node.requests()[1].json(), json!({"version": 2}));
}

#[test]
fn rollback_drops_authentication_only_by_force() {
    let version = |number: u32, current: bool| json!({"version": number, "component": "00".repeat(32), "deployed-at": 0, "current": current, "has-authentication": number == 2});
    let versions = |is_deployed| {
        FakeResponse::json(200, &json!({"versions": [version(1, false), version(2, is_deployed)]}))
    };
    let rolled_back = FakeResponse::json(200, &deployed(&"00".repeat(32)));
    let node = FakeNode::new([versions(true), versions(false), versions(true), rolled_back]);
    for arguments in [&["rollback", "cart"][..], &["rollback", "cart", "--to", "1"]] {
        let output = node.run(arguments);
        assert_eq!(output.exit_code, 10, "{}", output.stderr);
        assert!(output.stderr.contains("version 1 has no authentication"), "{}", output.stderr);
    }
    assert_eq!(node.request_lines(), ["GET /types/cart/versions"; 2]);
    let output = node.run(&["rollback", "cart", "--force"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("anyone could call cart"), "{}", output.stderr);
    assert_eq!(node.requests()[3].json(), json!({"version": 1}));
}

#[test]
fn undeploy_deletes_the_type() {
    let node = FakeNode::new([FakeResponse::body(204, "".into())]);
    assert_eq!(node.run(&["undeploy", "cart", "--json"]).json(), json!({"undeployed": "cart"}));
    assert_eq!(node.request_lines(), ["DELETE /types/cart"]);
}

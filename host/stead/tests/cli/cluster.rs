//! `stead cluster`, `node drain`, `why`, `up` and `chaos`.

use serde_json::{Value, json};

use crate::fake_node::{CliOutput, FakeNode, FakeResponse, stead};

const ONE: &str = "aa111111111111111111111111111111";
const TWO: &str = "ab222222222222222222222222222222";

fn node(id: &str, members: &Value) -> Value {
    let mut node = json!({
        "node": id, "liveness": "alive", "is-self": id == ONE, "draining": false,
        "removed": false, "unreachable-since": null, "peer-address": format!("127.0.0.1:{}", &id[2..5]),
        "ingress-address": "127.0.0.1:1", "zone": null, "leader-count": 1, "voter-count": 2, "learner-count": 0, "replicas-to-drain": 2,
    });
    merge(&mut node, members);
    node
}

fn merge(into: &mut Value, members: &Value) {
    for (name, value) in members.as_object().expect("members") {
        into[name] = value.clone();
    }
}

fn status(two: &Value, members: &Value) -> Value {
    let mut status = json!({
        "cluster": "cc".repeat(16), "nodes": [node(ONE, &json!({})), node(TWO, two)],
        "partitions": [{
            "partition": 0, "leader": TWO, "term": 4, "last-index": 200, "voters": [ONE, TWO],
            "learners": [], "is-reconfiguring": false, "replica-lag": {ONE: 12},
            "placement": {"leader": TWO, "nodes": [ONE, TWO], "reason": null, "progress": null},
        }],
        "replicas-target": 2, "under-replicated": 0, "leaderless": 0, "reconfiguring": 0,
        "quorum-losses": [], "moves": [],
    });
    merge(&mut status, members);
    status
}

fn response(two: &Value, members: &Value) -> FakeResponse {
    FakeResponse::json(200, &status(two, members))
}

fn drained(draining: bool, warnings: &[&str]) -> FakeResponse {
    let response = json!({
        "node": TWO, "draining": draining, "nodes-remaining": 3, "warnings": warnings,
    });
    FakeResponse::json(200, &response)
}

fn healthy() -> FakeResponse {
    response(&json!({}), &json!({}))
}

#[test]
fn drain_waits_until_the_node_is_empty() {
    let draining = |holds: u64| {
        response(
            &json!({"draining": true, "leader-count": 0, "replicas-to-drain": holds}),
            &json!({}),
        )
    };
    let node = FakeNode::new([
        healthy(),
        drained(true, &["each partition will have 2 replicas"]),
        draining(2),
        draining(1),
        draining(0),
    ]);
    let output = node.run(&["node", "drain", "AB2", "--force"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(output.stdout.contains("node ab222222 is empty"), "{}", output.stdout);
    assert!(
        output.stderr.contains("warning: each partition will have 2 replicas"),
        "{}",
        output.stderr
    );
    let requests = node.requests();
    assert_eq!(requests[1].line, format!("PUT /cluster/nodes/{TWO}/drain"));
    assert_eq!(requests[1].json(), json!({"force": true}));
    assert_eq!(requests.len(), 5);
}

#[test]
fn drain_ends_if_the_node_is_unreachable_or_undone() {
    let node = FakeNode::new([
        healthy(),
        drained(true, &[]),
        response(
            &json!({"draining": true, "liveness": "unreachable", "unreachable-since": 1}),
            &json!({}),
        ),
    ]);
    let output = node.run(&["node", "drain", TWO]);
    assert_eq!(output.exit_code, 6, "{}", output.stderr);
    assert!(output.stderr.contains("became unreachable with 2 replicas left"), "{}", output.stderr);
    let node = FakeNode::new([healthy(), drained(true, &[]), healthy()]);
    let output = node.run(&["node", "drain", TWO]);
    assert_eq!(output.exit_code, 1, "{}", output.stderr);
    let node = FakeNode::new([healthy(), drained(false, &[])]);
    let output = node.run(&["node", "drain", "127.0.0.1:222", "--undo", "--json"]);
    assert_eq!(output.json()["draining"], false);
    assert_eq!(node.request_lines()[1], format!("DELETE /cluster/nodes/{TWO}/drain"));
}

#[test]
fn ambiguous_or_unknown_node_is_refused() {
    let node = FakeNode::new([healthy(), healthy()]);
    let output = node.run(&["node", "drain", "a"]);
    assert_eq!(output.exit_code, 2, "{}", output.stderr);
    assert!(output.stderr.contains(ONE) && output.stderr.contains(TWO), "{}", output.stderr);
    let output = node.run(&["node", "drain", "zz"]);
    assert_eq!(output.exit_code, 5, "{}", output.stderr);
    assert!(output.stderr.contains("aa111111, ab222222"), "{}", output.stderr);
    assert_eq!(node.request_lines(), ["GET /cluster", "GET /cluster"], "nothing was changed");
}

#[test]
fn node_command_accepts_settings() {
    let output =
        CliOutput::of(stead(&["node", "--set", "node.nonsense=1"]).output().expect("started"));
    assert_eq!(output.exit_code, 2, "{}", output.stderr);
    assert!(output.stderr.contains("node.nonsense"), "{}", output.stderr);
}

#[test]
fn cluster_status_shows_lost_majorities_and_moves() {
    let node = FakeNode::new([response(
        &json!({"liveness": "unreachable", "unreachable-since": 5}),
        &json!({
            "leaderless": 1,
            "quorum-losses": [{"partition": 0, "missing-voters": [TWO], "voters-needed": 1, "since": 0}],
            "moves": [{"partition": 0, "target": ONE, "lag": 50, "last-index": 200, "reason": "balance"}],
        }),
    )]);
    let output = node.run(&["cluster", "status"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(
        output.stdout.contains("75 %") && output.stdout.contains("balance"),
        "{}",
        output.stdout
    );
    assert!(!output.stdout.contains('█'), "bars only on terminals");
    let warning = "partition 0 has had no majority since 1970-01-01T00:00:00.000Z";
    assert!(output.stderr.contains(warning), "{}", output.stderr);
    assert!(output.stderr.contains("stead cluster recover"), "{}", output.stderr);
    assert!(!output.stderr.contains("add another one"), "a new node can't help: {}", output.stderr);
}

#[test]
fn cluster_status_says_what_happens_to_lost_replicas() {
    let gone = json!({"liveness": "unreachable", "unreachable-since": 5, "voter-count": 7});
    let few = response(&gone, &json!({"replicas-configured": 2}));
    let enough = response(&gone, &json!({"replicas-configured": 1}));
    let given_up = json!({"liveness": "unreachable", "removed": true, "voter-count": 7});
    // The command asks for the cluster's role, too.
    let role = || FakeResponse::json(200, &json!({"role": "primary", "diverged-after": {}}));
    let node =
        FakeNode::new([few, role(), enough, role(), response(&given_up, &json!({})), role()]);
    let output = node.run(&["cluster", "status"]);
    let warning = "node ab222222 is unreachable since 1970-01-01T00:00:00.005Z; it has 7 replicas";
    assert!(output.stderr.contains(warning), "{}", output.stderr);
    assert!(output.stderr.contains("add another one"), "{}", output.stderr);
    let output = node.run(&["cluster", "status"]);
    assert!(output.stderr.contains(warning), "{}", output.stderr);
    assert!(output.stderr.contains("are replaced on other nodes"), "{}", output.stderr);
    let output = node.run(&["cluster", "status"]);
    assert!(!output.stderr.contains("unreachable"), "it was removed for good: {}", output.stderr);
}

#[test]
fn why_shows_placement_replicas_and_replay() {
    let entity = json!({
        "address": "cart/1", "partition": 0, "active": true, "last-sequence": 9,
        "snapshot-sequence": 4, "queued-requests": 0, "last-replay-events": 5, "last-replay-us": 2_345,
        "instance-memory-bytes": 1_536, "quarantined": false, "replay-error": null,
        "replay-mismatch": "a replay gave another state",
    });
    let node = FakeNode::new([FakeResponse::json(200, &entity), healthy()]);
    let output = node.run(&["why", "cart/1"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    for part in [
        "node ab222222, elected in term 4",
        "leaders are spread evenly",
        "placed on nodes aa111111, ab222222",
        "lacks 12 log entries",
        "up to date",
        "1.5 KiB",
        "5 events in 2.3 ms",
    ] {
        assert!(output.stdout.contains(part), "{part}: {}", output.stdout);
    }
}

fn recovery(done: bool) -> FakeResponse {
    FakeResponse::json(
        200,
        &json!({
            "done": done, "healthy": 7,
            "recovered": [{
                "partition": 3, "is-metadata": false, "survivor": ONE, "last-index": 12,
                "commit-index": 11, "replicas": [
                    {"node": ONE, "is-reachable": true, "last-index": 12},
                    {"node": TWO, "is-reachable": false, "last-index": null},
                ],
            }, {
                "partition": 4, "is-metadata": false, "survivor": null, "last-index": 0,
                "commit-index": 0, "replicas": [],
            }],
            "skipped": [{"partition": 5, "awaited-nodes": [TWO]}],
        }),
    )
}

#[test]
fn recovery_needs_consent_to_data_loss() {
    let node = FakeNode::new([
        healthy(),
        recovery(false),
        healthy(),
        recovery(false),
        healthy(),
        recovery(true),
    ]);
    let output = node.run(&["cluster", "recover", "--lost", "ab"]);
    assert_eq!(output.exit_code, 1, "{}", output.stderr);
    assert!(
        output.stdout.contains("would continue from".to_uppercase().as_str()),
        "{}",
        output.stdout
    );
    assert!(output.stdout.contains("aa111111 12, ab222222 ? (lost)"), "{}", output.stdout);
    assert!(output.stdout.contains("nothing was changed"), "{}", output.stdout);
    let lost = "no replica remains of partition 4: all entities there are lost";
    assert!(output.stderr.contains(lost), "{}", output.stderr);
    assert!(
        output.stderr.contains(&format!("partition 5 is not recovered: node {TWO}")),
        "{}",
        output.stderr
    );
    assert_eq!(node.run(&["cluster", "recover", "--lost", "ab", "--dry-run"]).exit_code, 0);
    let output = node.run(&["cluster", "recover", "--lost", "ab", "--i-accept-data-loss"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    let requests = node.requests();
    for (at, accepted) in [(1, false), (3, false), (5, true)] {
        assert_eq!(requests[at].line, "POST /cluster/recover");
        let body = json!({"lost-nodes": [TWO], "accept-data-loss": accepted});
        assert_eq!(requests[at].json(), body);
    }
}

#[test]
fn chaos_without_a_local_cluster_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().to_str().expect("text");
    let output =
        CliOutput::of(stead(&["chaos", "kill", "1", "--data", data]).output().expect("started"));
    assert_eq!(output.exit_code, 1, "{}", output.stderr);
    assert!(output.stderr.contains("no local cluster is running"), "{}", output.stderr);
    let up = ["up", "--data", data, "--nodes", "0", "--json"];
    let output = CliOutput::of(stead(&up).output().expect("started"));
    assert_eq!(output.exit_code, 2, "{}", output.stderr);
    assert_eq!(output.error_json()["error"]["kind"], "usage");
}

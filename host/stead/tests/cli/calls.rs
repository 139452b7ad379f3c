//! `stead call` and `stead query`.

use std::{io::Write as _, process::Stdio};

use serde_json::json;

use crate::fake_node::{CliOutput, FakeNode, FakeResponse};

fn reply() -> FakeResponse {
    FakeResponse::json(200, &json!({"total": 3}))
        .with("stead-sequence", "7")
        .with("stead-request-id", "k1")
        .with("stead-replayed", "true")
}

#[test]
fn call_sends_key_deadline_and_argument() {
    let node = FakeNode::new([reply()]);
    let output = node.run(&[
        "call",
        "cart/a b/é",
        "add-item",
        "{\"sku\": \"tea\"}",
        "--key",
        "k1",
        "--deadline-ms",
        "500",
        "--json",
    ]);
    let expected =
        json!({"reply": {"total": 3}, "sequence": 7, "request-id": "k1", "replayed": true});
    assert_eq!(output.json(), expected);
    let request = &node.requests()[0];
    assert_eq!(request.line, "POST /entities/cart/a%20b%2F%C3%A9/add-item");
    assert_eq!(request.header("idempotency-key"), Some("k1"));
    assert_eq!(request.header("stead-deadline-ms"), Some("500"));
    assert_eq!(request.header("content-type"), Some("application/json"));
    assert_eq!(request.json(), json!({"sku": "tea"}));
}

#[test]
fn call_without_key_or_argument_sends_neither() {
    let node = FakeNode::new([FakeResponse::body(204, "".into())]);
    let output = node.run(&["call", "cart/1", "check-out"]);
    assert_eq!((output.exit_code, output.stdout.as_str()), (0, ""), "{}", output.stderr);
    let request = &node.requests()[0];
    assert_eq!((request.header("idempotency-key"), request.header("content-type")), (None, None));
    assert!(request.body.is_empty());
}

#[test]
fn call_prints_only_the_reply_to_stdout() {
    let node = FakeNode::new([reply()]);
    let output = node.run(&["call", "cart/1", "add-item", "{}"]);
    assert_eq!(output.stdout, "{\n  \"total\": 3\n}\n");
}

#[test]
fn rejection_exits_3_with_code_and_message() {
    let response = || {
        FakeResponse::problem(
            409,
            "rejected",
            &[("code", json!("out-of-stock")), ("detail", json!("None is left."))],
        )
    };
    let node = FakeNode::new([response(), response()]);
    let output = node.run(&["call", "cart/1", "add-item", "{}", "--retry", "5"]);
    assert_eq!(output.exit_code, 3);
    assert_eq!(output.stderr, "error: cart/1 add-item: rejected (out-of-stock): None is left.\n");
    assert_eq!(node.requests().len(), 1, "rejections are not retried");
    let output = node.run(&["call", "cart/1", "add-item", "{}", "--json"]);
    assert_eq!(output.exit_code, 3);
    let error = &output.error_json()["error"];
    assert_eq!((&error["kind"], &error["exit"]), (&json!("rejected"), &json!(3)));
    assert_eq!(error["problem"]["code"], json!("out-of-stock"));
}

#[test]
fn all_retries_have_the_same_key() {
    let busy = || FakeResponse::problem(503, "unavailable", &[]);
    let unknown = FakeResponse::problem(504, "outcome-unknown", &[("request-id", json!("x"))]);
    let node = FakeNode::new([busy(), unknown, busy(), reply()]);
    let output = node.run(&["call", "cart/1", "add-item", "{}", "--retry", "3"]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    let keys: Vec<_> = node
        .requests()
        .iter()
        .map(|request| request.header("idempotency-key").map(str::to_owned))
        .collect();
    assert_eq!(keys.len(), 4);
    let key = keys[0].clone().expect("a key");
    assert!(key.starts_with("stead-") && key.len() == 38, "{key}");
    assert!(keys.iter().all(|other| other.as_ref() == Some(&key)), "{keys:?}");
}

/// A busy node says nothing about the first attempt.
#[test]
fn refused_retry_leaves_the_outcome_unknown() {
    let unknown = || FakeResponse::problem(504, "outcome-unknown", &[("request-id", json!("x"))]);
    let unknown_type = FakeResponse::problem(404, "unknown-type", &[]);
    for refusal in [FakeResponse::problem(429, "mailbox-full", &[]), unknown_type] {
        let node = FakeNode::new([unknown(), refusal]);
        let output = node.run(&["call", "cart/1", "add-item", "--retry", "1"]);
        assert_eq!((output.exit_code, node.requests().len()), (7, 2), "{}", output.stderr);
        assert!(output.stderr.contains("--key x"), "{}", output.stderr);
    }
    let rejection = FakeResponse::problem(422, "rejected", &[]);
    let node = FakeNode::new([unknown(), rejection]);
    let output = node.run(&["call", "cart/1", "add-item", "--retry", "1"]);
    assert_eq!(output.exit_code, 3, "{}", output.stderr);
}

#[test]
fn call_gives_up_after_all_retries() {
    let busy = || FakeResponse::problem(429, "mailbox-full", &[]);
    let node = FakeNode::new([busy(), busy(), busy()]);
    let output = node.run(&["call", "cart/1", "add-item", "--retry", "1"]);
    assert_eq!((output.exit_code, node.requests().len()), (6, 2), "{}", output.stderr);
}

#[test]
fn unknown_outcome_exits_7_with_the_key_for_a_retry() {
    let node = FakeNode::new([FakeResponse::problem(
        504,
        "outcome-unknown",
        &[("request-id", json!("stead-12"))],
    )]);
    let output = node.run(&["call", "cart/1", "add-item"]);
    assert_eq!(output.exit_code, 7);
    assert!(output.stderr.contains("--key stead-12"), "{}", output.stderr);
}

#[test]
fn guest_failure_exits_8_with_the_incident() {
    let node =
        FakeNode::new([FakeResponse::problem(500, "entity-failed", &[("incident", json!("i-9"))])]);
    let output = node.run(&["call", "cart/1", "add-item"]);
    assert_eq!(output.exit_code, 8);
    assert!(output.stderr.contains("incident i-9"), "{}", output.stderr);
}

#[test]
fn argument_is_read_from_stdin() {
    let node = FakeNode::new([reply()]);
    let mut command = node.command(&["call", "cart/1", "add-item", "-"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().expect("started");
    child.stdin.take().expect("a pipe").write_all(b"[1, 2]").expect("written");
    assert!(child.wait().expect("exited").success());
    assert_eq!(node.requests()[0].json(), json!([1, 2]));
}

#[test]
fn invalid_json_is_not_sent() {
    let node = FakeNode::new([]);
    let output = node.run(&["call", "cart/1", "add-item", "{sku: 1}"]);
    assert_eq!((output.exit_code, node.requests().len()), (2, 0), "{}", output.stderr);
}

#[test]
fn query_sends_get_with_the_argument() {
    let node = FakeNode::new([FakeResponse::json(200, &json!([1]))]);
    let output = node.run(&["query", "cart/1", "contents", "{\"page\": 2}", "--json"]);
    assert_eq!(output.json(), json!({"reply": [1]}));
    let request = &node.requests()[0];
    assert_eq!(request.line, "GET /entities/cart/1/contents");
    assert_eq!(request.json(), json!({"page": 2}));
}

#[test]
fn binary_reply_is_raw_or_base64_in_json() {
    let response =
        || FakeResponse::body(200, vec![0_u8, 255].into()).with("content-type", "image/x");
    let node = FakeNode::new([response(), response()]);
    let output = node.command(&["query", "cart/1", "picture"]).output().expect("started");
    assert_eq!(output.stdout, [0, 255]);
    assert_eq!(
        node.run(&["query", "cart/1", "picture", "--json"]).json(),
        json!({"reply-base64": "AP8="})
    );
}

#[test]
fn unreachable_node_exits_4() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("bound");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    drop(listener);
    let output =
        crate::fake_node::stead(&["call", "cart/1", "add-item", "--ingress", &url]).output();
    let output = CliOutput::of(output.expect("started"));
    assert_eq!(output.exit_code, 4);
    assert!(
        output.stderr.contains(&url) && output.stderr.contains("stead node"),
        "{}",
        output.stderr
    );
}

#[test]
fn call_fails_after_the_timeout() {
    let never = axum::body::Body::from_stream(endless_body());
    let node = FakeNode::new([FakeResponse::body(200, never)]);
    let output = node.run(&["call", "cart/1", "add-item", "--timeout", "200ms"]);
    assert_eq!(output.exit_code, 7, "a command may have been recorded");
    assert!(output.stderr.contains("within 200ms"), "{}", output.stderr);
}

/// A body that never ends and has no data.
fn endless_body() -> impl futures::Stream<Item = Result<Vec<u8>, std::io::Error>> {
    futures::stream::pending()
}

#[test]
fn proxy_of_the_environment_is_used_except_for_loopback() {
    let [node, proxy] = [(); 2].map(|()| FakeNode::new([FakeResponse::body(204, "".into())]));
    for ingress in [node.url(), "http://stead.invalid".into()] {
        let mut command = node.command(&["call", "cart/1", "clear"]);
        command.env("STEAD_INGRESS", ingress).env("HTTP_PROXY", proxy.url());
        assert!(command.output().expect("started").status.success());
    }
    assert_eq!(node.request_lines(), ["POST /entities/cart/1/clear"]);
    assert_eq!(proxy.request_lines(), ["POST http://stead.invalid/entities/cart/1/clear"]);
}

#[test]
fn id_with_a_trailing_slash_gets_a_warning() {
    let node = FakeNode::new([FakeResponse::body(204, "".into())]);
    let output = node.run(&["call", "cart/1/", "clear"]);
    assert!(output.stderr.contains("the id \"1/\" ends with a slash"), "{}", output.stderr);
    assert_eq!(node.request_lines(), ["POST /entities/cart/1%2F/clear"]);
}

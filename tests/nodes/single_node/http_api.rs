//! The HTTP API: valid and invalid requests, idempotency keys, deadlines and limits.

use http::Method;
use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_tests::{node::Node, recorder};

use super::fixture::{Fixture, assert_detail, ok_json, ok_text, problem, problem_code, send_raw};

const JSON: (&str, &str) = ("content-type", "application/json");

async fn start_with_recorder(fixture: &Fixture) -> Node {
    let node = fixture.start(&[]).await;
    let manifest = json!({
        "route": [{"method": "POST", "path": "/recorders/{id}/{serial}", "command": "record"}],
    });
    recorder::deploy(&node, manifest).await;
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_request_is_located_and_records_nothing() {
    let fixture = Fixture::new();
    let node = start_with_recorder(&fixture).await;
    let send = async |body: &str| {
        let path = "/entities/recorder/a/record";
        node.request(Method::POST, path, &[JSON], body.to_owned()).await
    };
    let malformed = problem(&send("{\"serial\": \n  oops}").await, 400, "malformed-body");
    assert_eq!(malformed["line"], 2, "{malformed}");
    problem(&send("{\"serial\": \"x\"").await, 400, "malformed-body");
    problem(&send("\u{feff}{}").await, 400, "malformed-body");
    // Valid JSON that doesn't fit the command's argument.
    for (body, word) in
        [("{\"serial\": 7}", "serial"), ("{}", "serial"), ("[]", ""), ("null", ""), ("7", "")]
    {
        let response = send(body).await;
        assert_eq!(response.status, 400, "{body}: {}", response.text());
        assert_detail(&response.json(), word);
    }
    let latin1 = node
        .request(
            Method::POST,
            "/entities/recorder/a/record",
            &[JSON],
            b"{\"serial\":\"\xe9\"}".to_vec(),
        )
        .await;
    problem(&latin1, 400, "malformed-body");
    let form = [("content-type", "application/x-www-form-urlencoded")];
    let response =
        node.request(Method::POST, "/entities/recorder/a/record", &form, "serial=1").await;
    problem(&response, 415, "unsupported-content-type");
    let twice = node.post("/recorders/a/one", &json!({"serial": "two"})).await;
    assert_detail(&problem(&twice, 400, "malformed-argument"), "serial");
    assert_eq!(node.events("recorder/a").await, Vec::<Value>::new());

    ok_json(&node.post("/recorders/a/one", &json!({})).await);
    ok_json(&node.request(Method::POST, "/recorders/a/two", &[], "").await);
    assert_eq!(
        node.get_json("/entities/recorder/a/totals").await,
        json!({"count": 2, "last": "two"})
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_name_is_reported_with_the_known_names() {
    let fixture = Fixture::new();
    let node = start_with_recorder(&fixture).await;
    let body = json!({"serial": "x"});
    let unknown = problem(&node.call("legder/a", "record", &body).await, 404, "unknown-type");
    assert_eq!(unknown["known"], json!(["recorder"]));
    let unknown = problem(&node.call("recorder/a", "recrod", &body).await, 404, "unknown-command");
    assert!(unknown["known"].to_string().contains("record-many"), "{unknown}");
    problem(&node.get("/entities/recorder/a/total").await, 404, "unknown-query");
    problem(&node.get("/recorder/a").await, 404, "unknown-route");
    problem(&node.get("/").await, 404, "unknown-route");
    let wrong = node.request(Method::PUT, "/entities/recorder/a/record", &[JSON], "{}").await;
    problem(&wrong, 405, "method-not-allowed");
    assert!(!wrong.header("allow").is_empty());
    problem(&node.admin_get("/types/none").await, 404, "unknown-type");
    // The journal may have entities of a type that is no longer deployed.
    assert_eq!(node.admin_get_json("/entities/none/a").await["last-sequence"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn entity_ids_are_decoded_once_and_kept_distinct() {
    let fixture = Fixture::new();
    let node = start_with_recorder(&fixture).await;
    let long = "x".repeat(10_000);
    let longest = "y".repeat(512);
    let encoded = [
        ("a%2Fb", "a/b"),
        ("a", "a"),
        ("A", "A"),
        ("%C3%A9", "é"),
        ("e%CC%81", "e\u{301}"),
        ("%F0%9F%8D%B5", "🍵"),
        ("a%20b", "a b"),
        ("a%3Fb%23c", "a?b#c"),
        ("100%25", "100%"),
        (longest.as_str(), longest.as_str()),
    ];
    for (path, id) in encoded {
        let response =
            node.call(&format!("recorder/{path}"), "record", &json!({"serial": id})).await;
        assert_eq!(ok_json(&response), json!({"count": 1, "last": id}), "{path}");
    }
    let mut expected: Vec<&str> = encoded.iter().map(|(_, id)| *id).collect();
    expected.sort_unstable();
    let listed = node.admin_get_json("/types/recorder/entities").await;
    assert_eq!(listed["entities"], json!(expected));
    for (path, id) in encoded {
        let totals = node.get_json(&format!("/entities/recorder/{path}/totals")).await;
        assert_eq!(totals, json!({"count": 1, "last": id}));
        let events = node.events(&format!("recorder/{path}")).await;
        assert_eq!(events[0]["body"]["serial"], id);
    }

    let body = json!({"serial": "x"});
    let empty = node.call("recorder/", "record", &body).await;
    assert!([400, 404].contains(&empty.status.as_u16()), "{}", empty.text());
    problem(&empty, empty.status.as_u16(), &problem_code(&empty));
    let response = node.call(&format!("recorder/{long}"), "record", &body).await;
    assert!(
        [400, 414].contains(&response.status.as_u16()),
        "{} {}",
        response.status,
        response.text()
    );
    for path in ["recorder/%FF", "recorder/%2", "recorder/a%00b"] {
        let response = node.call(path, "record", &body).await;
        assert_eq!(response.status, 400, "{path}: {}", response.text());
    }
    let listed = node.admin_get_json("/types/recorder/entities").await;
    assert_eq!(listed["entities"].as_array().map(Vec::len), Some(encoded.len()));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_body_is_refused_with_and_without_a_length() {
    let fixture = Fixture::new();
    let node = fixture.start(&[("STEAD_REQUESTS_BODY_SIZE_MAX", "64KiB")]).await;
    recorder::deploy(&node, json!({})).await;
    let large = json!({"serial": "x".repeat(70_000)}).to_string();
    let head = "POST /entities/recorder/a/record HTTP/1.1\r\nhost: localhost\r\n\
                content-type: application/json\r\n";
    let length = format!("content-length: {}\r\n\r\n", large.len());
    let response = send_raw(node.ingress, &[head, &length, &large]).await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    assert!(response.contains("body-too-large") && response.contains("65536"), "{response}");
    let fits = json!({"serial": "x".repeat(65_000)});
    ok_json(&node.call("recorder/a", "record", &fits).await);

    // Chunked encoding announces no length.
    let head = "POST /entities/recorder/b/record HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
                content-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n";
    let chunk = format!("2000\r\n{}\r\n", "y".repeat(0x2000));
    let chunks = [vec![head], vec![chunk.as_str(); 9], vec!["0\r\n\r\n"]].concat();
    let response = send_raw(node.ingress, &chunks).await;
    assert!(response.starts_with("HTTP/1.1 413 "), "{response}");
    assert!(response.contains("body-too-large"), "{response}");
    assert_eq!(node.events("recorder/b").await, Vec::<Value>::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_with_the_same_key_gets_the_first_reply() {
    let fixture = Fixture::new();
    let node = start_with_recorder(&fixture).await;
    let send = async |key: &str, entity: &str, body: Value| {
        let path = format!("/entities/recorder/{entity}/record");
        node.request(Method::POST, &path, &[JSON, ("idempotency-key", key)], body.to_string()).await
    };
    let first = send("k1", "a", json!({"serial": "x"})).await;
    assert_eq!(first.header("stead-replayed"), "");
    ok_json(&send("k2", "a", json!({"serial": "y"})).await);
    for _ in 0..3 {
        let retry = send("k1", "a", json!({"serial": "x"})).await;
        assert_eq!(retry.header("stead-replayed"), "true");
        assert_eq!((retry.status, &retry.body), (first.status, &first.body));
        for header in ["stead-sequence", "stead-request-id", "content-type"] {
            assert_eq!(retry.header(header), first.header(header), "{header}");
        }
    }
    let misused = send("k1", "a", json!({"serial": "z"})).await;
    problem(&misused, 422, "idempotency-key-reused");
    let path = "/entities/recorder/a/record-new";
    let headers = [JSON, ("idempotency-key", "k1")];
    let other = node.request(Method::POST, path, &headers, "{\"serial\":\"x\"}").await;
    problem(&other, 422, "idempotency-key-reused");
    // Keys are scoped to an entity.
    ok_json(&send("k1", "b", json!({"serial": "z"})).await);
    assert_eq!(node.events("recorder/a").await.len(), 2);

    // A rejection is the first answer, too.
    let headers = [JSON, ("idempotency-key", "k3")];
    let rejected = node.request(Method::POST, path, &headers, "{\"serial\":\"y\"}").await;
    problem(&rejected, 409, "repeated");
    ok_json(&send("k4", "a", json!({"serial": "w"})).await);
    let again = node.request(Method::POST, path, &headers, "{\"serial\":\"y\"}").await;
    problem(&again, 409, "repeated");

    let too_long = "k".repeat(10_000);
    for key in ["", too_long.as_str()] {
        let response = send(key, "a", json!({"serial": "v"})).await;
        assert!([400, 431].contains(&response.status.as_u16()), "{}", response.text());
    }
    assert_eq!(node.events("recorder/a").await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_retries_are_executed_once() {
    let fixture = Fixture::new();
    let node = start_with_recorder(&fixture).await;
    let tasks: Vec<_> = (0..64)
        .map(|_| {
            let (client, server) = (node.client.clone(), node.ingress);
            tokio::spawn(async move {
                let headers = [("idempotency-key", "same")];
                let body = json!({"serial": "x"});
                let path = "/entities/recorder/a/record";
                client.post(server, path, &headers, &body).await.expect("a response")
            })
        })
        .collect();
    let mut firsts = 0;
    for task in tasks {
        let response = task.await.expect("the task ends");
        assert_eq!(ok_json(&response), json!({"count": 1, "last": "x"}));
        firsts += usize::from(response.header("stead-replayed").is_empty());
    }
    assert_eq!((firsts, node.events("recorder/a").await.len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_deadline_is_reported_with_the_request_id() {
    let fixture = Fixture::new();
    let node = fixture.start(&[("STEAD_GUESTS_CALL_TIMEOUT", "3s")]).await;
    node.deploy(&guest("faulty"), &json!({"type": "faulty"})).await;
    let text = ("content-type", "text/plain");
    for bad in ["0", "-1", "soon", "1.5"] {
        let headers = [text, ("stead-deadline-ms", bad)];
        let response = node.request(Method::POST, "/entities/faulty/a/add", &headers, "1").await;
        problem(&response, 400, "malformed-deadline");
    }
    // The guest runs longer than the deadline.
    let headers = [text, ("stead-deadline-ms", "200"), ("idempotency-key", "k1")];
    let start = std::time::Instant::now();
    let response = node.request(Method::POST, "/entities/faulty/a/act", &headers, "loop").await;
    assert!(start.elapsed().as_millis() < 2_000, "{:?}", start.elapsed());
    let unknown = problem(&response, 504, "outcome-unknown");
    assert!(unknown["request-id"].as_str().is_some_and(|id| id.contains("k1")), "{unknown}");
    assert_eq!(response.header("stead-request-id"), unknown["request-id"]);
    // Later the entity responds again. The command recorded nothing.
    assert_eq!(ok_text(&node.call_with_text("faulty/a", "add", "5").await), "5");
    assert_eq!(node.events("faulty/a").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn full_mailbox_is_reported_with_retry_after() {
    let fixture = Fixture::new();
    let settings =
        [("STEAD_ENTITIES_PARTITION_MAILBOX_MAX", "4"), ("STEAD_GUESTS_CALL_TIMEOUT", "2s")];
    let node = fixture.start(&settings).await;
    node.deploy(&guest("faulty"), &json!({"type": "faulty"})).await;
    let send = |command: &'static str, body: &'static str| {
        let (client, server) = (node.client.clone(), node.ingress);
        tokio::spawn(async move {
            let path = format!("/entities/faulty/a/{command}");
            let headers = [("content-type", "text/plain")];
            client.send(Method::POST, server, &path, &headers, body).await.expect("a response")
        })
    };
    let (client, server) = (node.client.clone(), node.ingress);
    let busy = tokio::spawn(async move {
        loop {
            let headers = [("content-type", "text/plain")];
            let sent =
                client.send(Method::POST, server, "/entities/faulty/a/act", &headers, "loop").await;
            let response = sent.expect("a response");
            // The mailbox may be full of other commands.
            if response.status != 429 {
                return response;
            }
        }
    });
    let (mut added, mut refused) = (0, 0);
    // Send more commands than the mailbox holds while the guest is busy.
    while !busy.is_finished() {
        let wave: Vec<_> = (0..32).map(|_| send("add", "1")).collect();
        for task in wave {
            let response = task.await.expect("the task ends");
            if response.status == 200 {
                added += 1;
                continue;
            }
            refused += 1;
            problem(&response, 429, "mailbox-full");
            assert!(response.has_retry_after(), "{:?}", response.headers);
        }
    }
    problem(&busy.await.expect("the task ends"), 500, "entity-failed");
    assert!(refused >= 1, "a mailbox of 4 can't hold 32 commands");
    assert_eq!(
        node.events("faulty/a").await.len(),
        added,
        "exactly the acknowledged commands are recorded"
    );
}

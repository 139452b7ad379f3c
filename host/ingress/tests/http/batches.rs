//! Tests of `POST /batch`. In the fake service, the partition of an entity is the length of its id.

use std::{io::Write as _, time::Duration};

use serde_json::{Value, json};
use stead_api::CallError;
use stead_ingress::IngressOptions;
use stead_model::{Description, Rejection, RequestLimits};

use crate::support::{Client, FakeService, Response, Server, deployed, echo, operation, send};

const JSON_LINES: (&str, &str) = ("content-type", "application/x-ndjson");
const CHUNKED_HEAD: &str =
    "POST /batch HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n";

/// A service whose commands fail as their body says.
async fn start(options: IngressOptions) -> (FakeService, Server) {
    let service = FakeService::new();
    service.on_command(|command| async move {
        let (request, reason) = (command.request_id.clone(), "it is gone".into());
        let (code, message) = ("no".into(), "It is sold out.".into());
        match &*command.body {
            b"\"reject\"" => {
                let details = Some(b"{\n\"left\": 0}".into());
                Err(CallError::Rejected(Rejection { status: 409, code, message, details }))
            }
            b"\"fail\"" => Err(CallError::KeyReused(request)),
            b"\"away\"" => Err(CallError::unavailable("there is no leader")),
            b"\"unknown\"" => Err(CallError::OutcomeUnknown { request, reason }),
            _ => Ok(echo(command)),
        }
    });
    let server = Server::ingress(&service, options).await;
    (service, server)
}

fn line(id: &str, body: impl Into<Value>) -> Value {
    json!({"entity": format!("cart/{id}"), "command": "add-item", "body": body.into()})
}

fn produced(producer: &str, sequence: u64, mut line: Value) -> Value {
    (line["producer"], line["producer-sequence"]) = (producer.into(), sequence.into());
    line
}

fn text(lines: &[Value]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}

fn chunk(text: &str) -> String {
    format!("{:x}\r\n{text}\r\n", text.len())
}

async fn batch(server: &Server, body: impl AsRef<[u8]>) -> Response {
    send(server.address, "POST", "/batch", &[JSON_LINES], body.as_ref()).await
}

#[track_caller]
fn results(response: &Response) -> Vec<Value> {
    assert_eq!(response.status, 200, "{}", response.text());
    response.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// The code or else the status of each result.
#[track_caller]
fn summary(response: &Response) -> String {
    let word = |result: &Value| match result["problem"]["code"].as_str() {
        Some(code) => code.to_owned(),
        None => result["status"].to_string(),
    };
    results(response).iter().map(word).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn each_line_gets_its_result_in_order() {
    let (service, server) = start(IngressOptions::default()).await;
    let exact = r#"{"z":98765432109876543210.10, "a":1e2}"#;
    let body = [
        format!(r#"{{"entity": "cart/a/é", "command": "add-item", "body": {exact}}}"#),
        " ".into(),
        line("b", "reject").to_string(),
        r#"{"entity": "cart/b", "command": "checkout"}"#.into(),
        r#"{"entity": "cart/b", "command": "import", "body-base64": "YSxi"}"#.into(),
    ];
    let response = batch(&server, format!("\u{feff}{}", body.join("\r\n"))).await;
    assert_eq!(response.header("content-type"), Some(JSON_LINES.1));
    assert_eq!(summary(&response), "200 no 204 200");
    assert!(
        response
            .text()
            .starts_with(&format!(r#"{{"line":1,"status":200,"sequence":3,"reply":{exact}}}"#))
    );
    let results = results(&response);
    assert_eq!((&results[1]["line"], &results[1]["status"]), (&json!(3), &json!(409)));
    assert_eq!(results[1]["problem"]["details"], json!({"left": 0}));
    assert_eq!(results[3]["reply-base64"], "YSxi");
    assert!(service.commands().contains(&("cart/a/é".into(), "add-item".into(), exact.into())));
}

#[tokio::test]
async fn invalid_line_fails_alone() {
    let requests = RequestLimits { body_bytes_max: 100, ..RequestLimits::default() };
    let (service, server) = start(IngressOptions { requests, ..IngressOptions::default() }).await;
    let with = |name: &str, value: Value| {
        let mut line = line("a", 1);
        line[name] = value;
        line.to_string()
    };
    for (invalid, code) in [
        ("{oops".into(), "malformed-line"),
        ("[]".into(), "malformed-line"),
        (with("boddy", json!(1)), "malformed-line"),
        (with("topic", json!("t")), "malformed-line"),
        (with("body-base64", json!("MQ==")), "malformed-line"),
        (with("entity", json!("cart")), "malformed-line"),
        (with("command", json!("import")), "malformed-line"),
        (with("entity", json!("cart/")), "malformed-id"),
        (with("entity", json!("car/1")), "unknown-type"),
        (with("command", json!("fly")), "unknown-command"),
        (with("idempotency-key", json!("a b")), "malformed-idempotency-key"),
        (with("producer", json!("p")), "malformed-producer"),
        (with("producer-sequence", json!(1)), "malformed-producer"),
        (with("body", json!("x".repeat(101))), "body-too-large"),
        (with("body", json!("x".repeat(300_000))), "body-too-large"),
    ] {
        let before = service.commands().len();
        let response =
            batch(&server, format!("{}\n{invalid}\n{}", line("a", 1), line("a", 2))).await;
        assert_eq!(summary(&response), format!("200 {code} 200"), "{invalid:.100}");
        assert_eq!(service.commands().len(), before + 2);
    }
}

#[tokio::test]
async fn common_mistakes_get_a_hint() {
    let (_, server) = start(IngressOptions::default()).await;
    let (array, joined) = (json!([line("a", 1)]).to_string(), line("a", 1).to_string().repeat(2));
    for (body, hint) in [
        (array.as_bytes(), "this is an array"),
        (joined.as_bytes(), "--data-binary"),
        (b"\x1f\x8b\x08", "Content-Encoding"),
    ] {
        let response = batch(&server, body).await;
        assert!(response.text().contains(hint), "{}", response.text());
    }
}

#[tokio::test]
async fn nothing_overtakes_a_line_that_may_be_sent_again() {
    let (service, server) = start(IngressOptions::default()).await;
    let lines = [line("a", "away"), line("b", 1), line("other", 1)];
    let response = batch(&server, text(&lines)).await;
    assert_eq!(summary(&response), "unavailable not-attempted 200");
    assert_eq!(results(&response)[1]["problem"]["failed-line"], 1);
    assert_eq!(service.commands().len(), 2);

    let response = batch(&server, text(&[line("a", "unknown"), line("a", 1), line("a", 2)])).await;
    assert_eq!(summary(&response), "outcome-unknown outcome-unknown not-attempted");
    assert!(results(&response)[1]["problem"]["request-id"].is_string(), "the key for a retry");
}

#[tokio::test]
async fn failed_line_of_a_producer_stops_only_that_producer() {
    let (_, server) = start(IngressOptions::default()).await;
    let after = |failing: Value| {
        let rest = [produced("p", 2, line("b", 1)), produced("q", 1, line("b", 1)), line("b", 1)];
        text(&[produced("p", 1, failing)]) + &text(&rest)
    };
    for (failing, expected) in [
        (line("a", "reject"), "no 200 200 200"),
        (line("a", "fail"), "idempotency-key-reused not-attempted 200 200"),
        (line("", 1), "malformed-id not-attempted 200 200"),
        // It can't be known whose line this is.
        (json!({"boddy": 1}), "malformed-line not-attempted not-attempted 200"),
    ] {
        assert_eq!(summary(&batch(&server, after(failing)).await), expected);
    }
}

#[tokio::test]
async fn numbers_of_a_producer_must_rise() {
    let (_, server) = start(IngressOptions::default()).await;
    let lines = [0, 5, 5, 6].map(|sequence| produced("p", sequence, line("a", 1)));
    let response = batch(&server, text(&lines)).await;
    assert_eq!(summary(&response), "204 200 malformed-producer not-attempted");
    assert_eq!(results(&response)[0], json!({"line": 1, "status": 204, "duplicate": true}));
}

#[tokio::test]
async fn headers_that_would_mislead_are_refused() {
    let (service, server) = start(IngressOptions::default()).await;
    let body = text(&[line("a", 1)]);
    for (header, status, code) in [
        (("content-type", "application/json"), 415, "unsupported-content-type"),
        (("content-encoding", "br"), 415, "unsupported-content-encoding"),
        (("idempotency-key", "k"), 400, "malformed-batch"),
        (("stead-producer", "p"), 400, "malformed-batch"),
    ] {
        send(server.address, "POST", "/batch", &[header], body.as_bytes())
            .await
            .problem(status, code);
    }
    send(server.address, "GET", "/batch", &[], b"").await.problem(405, "method-not-allowed");
    assert_eq!(service.commands(), []);
    assert_eq!(summary(&batch(&server, "").await), "");
}

#[tokio::test]
async fn own_route_keeps_the_id_batch() {
    let (service, server) = start(IngressOptions::default()).await;
    let commands = vec![operation("put", "application/json", None)];
    let route = json!({"method": "POST", "path": "/{id}", "command": "put"});
    let manifest = json!({"type": "note", "route": [route]});
    service.set_types(vec![deployed(manifest, Description { commands, ..Description::default() })]);
    assert_eq!(send(server.address, "POST", "/batch", &[], b"7").await.text(), "7");
    assert_eq!(service.commands()[0].0, "note/batch");
    assert_eq!(summary(&batch(&server, r#"{"entity": "note/1", "command": "put"}"#).await), "204");
}

#[tokio::test]
async fn damaged_gzip_ends_the_response_with_a_problem() {
    let (_, server) = start(IngressOptions::default()).await;
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text(&[line("a", 1), line("a", 2)]).as_bytes()).unwrap();
    let (body, headers) = (encoder.finish().unwrap(), [("content-encoding", "gzip")]);
    assert_eq!(summary(&send(server.address, "POST", "/batch", &headers, &body).await), "200 200");
    let cut = send(server.address, "POST", "/batch", &headers, &body[..body.len() - 4]).await;
    assert_eq!(summary(&cut), "200 200 malformed-body");
}

#[tokio::test]
async fn results_arrive_while_the_request_goes_on_and_a_cut_line_is_not_handled() {
    let (service, server) = start(IngressOptions::default()).await;
    let mut client = Client::connect(server.address).await;
    client.send(format!("{CHUNKED_HEAD}{}", chunk(&text(&[line("a", 1)])))).await;
    assert_eq!(client.head().await.unwrap().status, 200);
    assert!(client.chunk().await.unwrap().starts_with(br#"{"line":1,"status":200"#));
    client.send(chunk(&format!("{}\n{}", line("a", 2), line("a", 3)))).await;
    assert!(client.chunk().await.unwrap().starts_with(br#"{"line":2,"status":200"#));
    drop(client);
    server.stop().await;
    assert_eq!(service.commands().len(), 2);
}

#[tokio::test]
async fn stopping_node_ends_the_response_with_a_problem() {
    let (_, server) = start(IngressOptions::default()).await;
    let mut client = Client::connect(server.address).await;
    client.send(format!("{CHUNKED_HEAD}{}", chunk(&text(&[line("a", 1)])))).await;
    client.head().await.unwrap();
    client.chunk().await.unwrap();
    let stopped = server.start_shutdown();
    let last: Value = serde_json::from_slice(&client.chunk().await.unwrap()).unwrap();
    assert_eq!((&last["line"], &last["problem"]["code"]), (&Value::Null, &json!("unavailable")));
    drop(client);
    assert_eq!(stopped.await.unwrap().aborted, 0);
}

/// The sockets' buffers hold some megabytes, too.
#[tokio::test]
async fn client_that_reads_no_results_can_send_only_a_limited_amount() {
    let service = FakeService::keeping_commands(false);
    let server = Server::ingress(&service, IngressOptions::default()).await;
    let mut client = Client::connect(server.address).await;
    client.send(CHUNKED_HEAD).await;
    let megabyte = chunk(&text(&vec![line("a", "x".repeat(100_000)); 10]));
    for _ in 0..200 {
        if tokio::time::timeout(Duration::from_secs(2), client.send(&megabyte)).await.is_err() {
            return;
        }
    }
    panic!("the node has taken 200 MB");
}

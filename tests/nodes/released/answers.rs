//! Repeats the requests that a release has answered, and compares the answers. `tests/released/nodes.py` records them.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::{Value, json};
use stead_tests::{client::Response, node::Node, node_api::TIMEOUT};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

/// How long the answer to a read may differ. Components are compiled meanwhile, and messages are delivered.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends the requests of steps, and expects their answers. Reads are repeated until they match; changes take effect once.
pub async fn replay(node: &Node, monitoring: Option<SocketAddr>, steps: &[Value]) {
    for step in steps {
        let request = text(&step["request"]);
        let [server, method, path] = request.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{request} is not `SERVER METHOD PATH`");
        };
        let server = match server {
            "ingress" => node.ingress,
            "admin" => node.admin,
            "monitoring" => monitoring.expect("a server for monitoring"),
            other => panic!("unknown server {other}"),
        };
        let method: Method = method.parse().expect("a method");
        // A consumer that has received nothing has changed nothing.
        let is_read = method == Method::GET || path.ends_with("/receive");
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        while let Err(difference) = exchange(node, server, &method, path, step).await {
            assert!(
                is_read && Instant::now() < deadline,
                "{request}: {difference}\n{}",
                node.log_tail()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

async fn exchange(
    node: &Node,
    server: SocketAddr,
    method: &Method,
    path: &str,
    step: &Value,
) -> Result<(), String> {
    if let Some(expected) = step["stream"].as_array() {
        let events = tokio::time::timeout(TIMEOUT, follow(server, path, expected.len())).await;
        let events = events.map_err(|_| "too few events have arrived")?;
        return compare(&step["stream"], &events, "events");
    }
    let headers = step["headers"].as_object().into_iter().flatten();
    let headers: Vec<_> = headers.map(|(name, value)| (name.as_str(), text(value))).collect();
    let body = step["body"].as_str().unwrap_or_default().to_owned();
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    let response = loop {
        let response =
            node.client.send(method.clone(), server, path, &headers, body.clone()).await?;
        // A node refuses requests while a leader moves. Commands have idempotency keys.
        if !matches!(response.status.as_u16(), 500 | 503 | 504) || Instant::now() > deadline {
            break response;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    check(step, &response).map_err(|difference| format!("{difference}\n{:.2000}", response.text()))
}

fn check(step: &Value, response: &Response) -> Result<(), String> {
    compare(&step["status"], &json!(response.status.as_u16()), "status")?;
    if let Some(expected) = step.get("response-headers") {
        let names = response.headers.keys().map(http::HeaderName::as_str);
        let headers = names.map(|name| (name.to_owned(), json!(response.header(name))));
        compare(expected, &Value::Object(headers.collect()), "headers")?;
    }
    if let Some(expected) = step.get("json") {
        compare(expected, &response.json(), "body")?;
    }
    let body = response.text();
    let mut parts = step["contains"].as_array().into_iter().flatten().map(text);
    parts.find(|part| !body.contains(part)).map_or(Ok(()), |part| Err(format!("{part} is missing")))
}

/// The data of the first server-sent events. With HTTP/1.0, the body has no chunks.
async fn follow(server: SocketAddr, path: &str, count: usize) -> Value {
    let mut stream = TcpStream::connect(server).await.expect("a connection");
    let request =
        format!("GET {path} HTTP/1.0\r\nHost: {server}\r\nAccept: text/event-stream\r\n\r\n");
    stream.write_all(request.as_bytes()).await.expect("the request is sent");
    let (mut lines, mut events) = (BufReader::new(stream).lines(), Vec::new());
    while events.len() < count
        && let Ok(Some(line)) = lines.next_line().await
    {
        let data = line.strip_prefix("data:");
        events.extend(data.map(|data| serde_json::from_str::<Value>(data).expect("JSON")));
    }
    events.into()
}

/// Compares JSON with its pattern. Objects may have further fields. `<any>` matches all values, and `<number>`,
/// `<string>` and `<boolean>` match their type and null.
fn compare(expected: &Value, actual: &Value, place: &str) -> Result<(), String> {
    let is_equal = match (expected, actual) {
        (Value::Object(fields), Value::Object(actual)) => {
            return fields.iter().try_for_each(|(name, expected)| {
                let place = format!("{place}.{name}");
                compare(expected, actual.get(name).ok_or(format!("{place} is missing"))?, &place)
            });
        }
        (Value::Array(expected), Value::Array(actual)) if expected.len() == actual.len() => {
            let mut pairs = expected.iter().zip(actual).enumerate();
            return pairs.try_for_each(|(index, (expected, actual))| {
                compare(expected, actual, &format!("{place}[{index}]"))
            });
        }
        _ => match expected.as_str() {
            Some("<any>") => true,
            Some("<number>") => actual.is_number() || actual.is_null(),
            Some("<string>") => actual.is_string() || actual.is_null(),
            Some("<boolean>") => actual.is_boolean() || actual.is_null(),
            _ => expected == actual,
        },
    };
    if is_equal {
        return Ok(());
    }
    Err(format!("{place} was {:.500}, and is {:.500}", expected.to_string(), actual.to_string()))
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

#[test]
fn answers_may_only_gain_fields() {
    let expected = json!({"events": [{"id": 1, "at": "<number>"}], "next": "<any>"});
    for (actual, difference) in [
        (json!({"events": [{"id": 1, "at": 7, "new": 1}], "next": null}), None),
        (json!({"events": [{"id": 2, "at": 7}], "next": 1}), Some(".events[0].id was 1, and is 2")),
        (json!({"events": [{"id": 1, "at": "7"}], "next": 1}), Some(".events[0].at was")),
        (json!({"events": [], "next": 1}), Some(".events was")),
        (json!({"events": [{"id": 1, "at": 7}]}), Some(".next is missing")),
    ] {
        match (compare(&expected, &actual, ""), difference) {
            (Ok(()), None) => {}
            (Err(found), Some(difference)) if found.starts_with(difference) => {}
            (result, _) => panic!("{actual}: {result:?}"),
        }
    }
}

//! Prints the reply to a command or query.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::{HeaderName, header};
use serde_json::json;
use stead_client::Response;
use stead_terminal::{CliError, ExactJson, Screen};

/// The request header with the caller's deadline in milliseconds.
pub const DEADLINE_MS: HeaderName = HeaderName::from_static("stead-deadline-ms");

/// The response header of a local read.
const STALENESS_MS: &str = "stead-staleness-ms";

/// Prints a reply. For people, the reply goes to standard output and its metadata to standard
/// error. With `--json`, both are in one document.
pub fn print_reply(screen: &Screen, response: &Response) -> Result<(), CliError> {
    if screen.json {
        return screen.json(&to_json(response));
    }
    if let Some(value) = ExactJson::parse(&response.body) {
        screen.json(&format_args!("{value:#}"))?;
    } else if !response.body.is_empty() {
        screen.bytes(&response.body)?;
    }
    let mut metadata = Vec::new();
    if let Some(sequence) = response.header("stead-sequence") {
        metadata.push(format!("sequence number {sequence}"));
    }
    if let Some(id) = response.header("stead-request-id") {
        metadata.push(format!("request id {id}"));
    }
    match response.header(STALENESS_MS) {
        None => {}
        Some("unknown") => metadata.push("the age of the state is unknown".into()),
        Some(ms) => metadata.push(format!("the state is at most {ms} ms old")),
    }
    if is_replayed(response) {
        metadata.push("recorded reply of an earlier attempt".into());
    }
    if screen.interactive && !metadata.is_empty() {
        screen.detail(metadata.join(", "));
    }
    Ok(())
}

/// Whether the response is that of an earlier request with the same idempotency key.
pub fn is_replayed(response: &Response) -> bool {
    response.header("stead-replayed") == Some("true")
}

fn to_json(response: &Response) -> ExactJson {
    let mut document = BTreeMap::new();
    let is_json = response
        .header(header::CONTENT_TYPE.as_str())
        .is_some_and(|kind| kind.starts_with("application/json") || kind.contains("+json"));
    let parsed = is_json.then(|| ExactJson::parse(&response.body)).flatten();
    match parsed {
        Some(value) => document.insert("reply".into(), value),
        None if response.body.is_empty() => document.insert("reply".into(), ExactJson::Null),
        None => document
            .insert("reply-base64".into(), json!(BASE64_STANDARD.encode(&response.body)).into()),
    };
    if let Some(sequence) =
        response.header("stead-sequence").and_then(|text| text.parse::<u64>().ok())
    {
        document.insert("sequence".into(), json!(sequence).into());
        document.insert("replayed".into(), json!(is_replayed(response)).into());
    }
    if let Some(id) = response.header("stead-request-id") {
        document.insert("request-id".into(), json!(id).into());
    }
    if let Some(ms) = response.header(STALENESS_MS) {
        // `null` if it is unknown.
        document.insert("staleness-ms".into(), json!(ms.parse::<u64>().ok()).into());
    }
    ExactJson::Object(document)
}

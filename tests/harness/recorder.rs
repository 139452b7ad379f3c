//! The `recorder` guest, which records serials: its commands, and the check of its journal.

use std::net::SocketAddr;

use futures::{StreamExt, stream};
use http::Method;
use serde_json::{Value, json};
use stead_guest_builder::guest;
use stead_model::{PartitionCount, Random};

use crate::{
    client::{Client, Response},
    exactly_once::{Acknowledgement, CallResult, EntityEvents, History, Verdict},
    load::Failure,
    node::Node,
};

/// The maximum number of events in one outcome.
const EVENTS_PER_COMMAND_MAX: u64 = 1_000;
/// How many acknowledged commands are retried at the same time.
const CONCURRENT_RETRIES: usize = 8;

/// Deploys the recorder under a manifest, of which only the type is filled in here.
pub async fn deploy(node: &Node, mut manifest: Value) -> Value {
    manifest["type"] = json!("recorder");
    node.deploy(&guest("recorder"), &manifest).await
}

/// The addresses of `count` recorders.
#[must_use]
pub fn entities(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|nth| format!("recorder/{prefix}{nth}")).collect()
}

/// The address of one recorder in each partition, in the order of the partitions.
///
/// # Panics
/// If the number of partitions is invalid.
#[must_use]
pub fn one_in_each_partition(prefix: &str, partitions: u16) -> Vec<String> {
    let count = PartitionCount::new(partitions).expect("a number of partitions");
    let find = |partition| {
        let mut entities = (0..u32::MAX).map(|nth| format!("recorder/{prefix}{nth}"));
        entities.find(|entity| {
            count.partition_of(&entity.parse().expect("an address")).get() == partition
        })
    };
    (0..partitions).map(|partition| find(partition).expect("an entity")).collect()
}

/// Records events with as few commands as possible, and takes a snapshot if wanted.
///
/// # Panics
/// If a command or the snapshot fails.
pub async fn fill(node: &Node, entity: &str, events: u64, has_snapshot: bool) {
    let mut remaining = events;
    while remaining > 0 {
        let times = remaining.min(EVENTS_PER_COMMAND_MAX);
        let body = json!({"serial": "a serial of thirty-two bytes ...", "times": times});
        let response = node.call(entity, "record-many", &body).await;
        assert_eq!(response.status, 200, "{}", response.text());
        remaining -= times;
    }
    if has_snapshot {
        let path = format!("/entities/{entity}/snapshot");
        let response = node.admin_request(Method::POST, &path, &Value::Null).await;
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

/// Records a serial under an idempotency key.
///
/// # Errors
/// If the command isn't acknowledged.
pub async fn record(
    client: &Client,
    server: SocketAddr,
    entity: &str,
    serial: &str,
) -> Result<Acknowledgement, Failure> {
    let path = format!("/entities/{entity}/record");
    let headers = [("idempotency-key", serial)];
    acknowledged(client.post(server, &path, &headers, &json!({"serial": serial})).await)
}

/// The acknowledgement in a response.
///
/// # Errors
/// If there is no response, or one with another status than 200.
pub fn acknowledged(response: Result<Response, String>) -> Result<Acknowledgement, Failure> {
    match response {
        Ok(response) if response.status == 200 => Ok(acknowledgement(&response)),
        Ok(response) => {
            Err(Failure { status: Some(response.status.as_u16()), message: response.text() })
        }
        Err(message) => Err(Failure { status: None, message }),
    }
}

/// The acknowledgement in a response with status 200.
///
/// # Panics
/// If the response has no sequence number.
#[must_use]
pub fn acknowledgement(response: &Response) -> Acknowledgement {
    let sequence = response.header("stead-sequence").parse().expect("a sequence number");
    Acknowledgement { sequence, reply: response.body.to_vec() }
}

/// The number of events and the last serial in a recorder's reply.
///
/// # Panics
/// If the response has neither.
#[must_use]
pub fn totals(response: &Response) -> (u64, String) {
    let totals = response.json();
    let last = totals["last"].as_str().expect("a serial").to_owned();
    (totals["count"].as_u64().expect("a count"), last)
}

/// Retries a random sample of acknowledged commands. Each must get its first reply, marked
/// as replayed.
///
/// # Panics
/// If a retry fails, or no command was acknowledged.
pub async fn retry_sample(node: &Node, history: &mut History, count: usize, random: &mut Random) {
    let sample = history.sample(count, random);
    assert!(!sample.is_empty(), "no command was acknowledged");
    let retries = stream::iter(sample).map(async |(entity, serial)| {
        let body = json!({"serial": serial});
        let response = node.call_with_key(&entity, "record", &serial, &body).await;
        (entity, serial, response)
    });
    let mut responses = retries.buffered(CONCURRENT_RETRIES);
    while let Some((entity, serial, response)) = responses.next().await {
        assert_eq!(response.status, 200, "{entity} {serial}: {}", response.text());
        assert_eq!(response.header("stead-replayed"), "true", "{entity} {serial}");
        let acknowledgement = acknowledgement(&response);
        history.add(&entity, &serial, CallResult::Acknowledged(acknowledgement));
    }
}

/// Compares the results of commands with the journal as one node returns it.
pub async fn check(node: &Node, history: &History) -> Verdict {
    history.check(&journal(node, history.entities()).await)
}

/// The events of recorders as one node returns them.
///
/// # Panics
/// If they can't be read.
pub async fn journal<'a>(node: &Node, entities: impl Iterator<Item = &'a str>) -> EntityEvents {
    let mut journal = EntityEvents::new();
    for entity in entities {
        let events = node.events(entity).await.into_iter().map(|event| {
            let sequence = event["sequence"].as_u64().expect("a sequence number");
            (sequence, event["body"]["serial"].as_str().expect("a serial").to_owned())
        });
        journal.insert(entity.to_owned(), events.collect());
    }
    journal
}

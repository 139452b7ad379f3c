//! Makes the lines of a batch commands, with the checks of a single request.

use std::{borrow::Cow, collections::HashMap, sync::Arc};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use http::{Method, StatusCode};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use stead_auth::VerifiedCaller;
use stead_model::{
    Address, Attempt, Command, EntityId, EntityType, Origin, ProducerName, ProducerSequence,
    RequestId, topic,
};

use super::{
    reader::Lines,
    results::{self, LineContext},
    round::Round,
};
use crate::{
    entity::{
        Ingress, access, argument, producer,
        request::generate_request_id,
        target,
        type_entry::{OperationEntry, OperationKind},
        type_table::{TypeTable, reload_types},
    },
    json,
    problem::Problem,
    request_body,
};

/// A text that is borrowed from the line, unless it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a JSON object")]
struct Line<'a> {
    #[serde(borrow)]
    entity: Option<Text<'a>>,
    command: Option<Text<'a>>,
    topic: Option<Text<'a>>,
    key: Option<Text<'a>>,
    #[serde(default, deserialize_with = "present")]
    body: Option<&'a RawValue>,
    body_base64: Option<Text<'a>>,
    idempotency_key: Option<Text<'a>>,
    producer: Option<Text<'a>>,
    producer_sequence: Option<ProducerSequence>,
}

/// `null` is a body, too.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

/// A producer that earlier lines have named.
struct Producer {
    name: ProducerName,
    last: Option<ProducerSequence>,
    /// The line that was refused. Later lines would raise the number beyond it.
    refused_line: Option<u64>,
}

/// Parses the lines of one batch.
pub struct Parser {
    token: Option<String>,
    producers: HashMap<Box<str>, Producer>,
    /// The first line that could not be parsed. It may belong to any producer.
    unreadable_line: Option<u64>,
}

/// The verified token for each type. Each round verifies it again, because it may expire.
type Callers = HashMap<EntityType, Result<Option<VerifiedCaller>, Problem>>;

impl Parser {
    pub fn new(token: Option<&str>) -> Self {
        Self { token: token.map(str::to_owned), producers: HashMap::new(), unreadable_line: None }
    }

    /// Adds each line to a round, as a command or with its error.
    pub async fn parse(&mut self, ingress: &Ingress, lines: &Lines, round: &mut Round<'_>) {
        let (table, mut callers) =
            (ingress.type_table.get(ingress.service.types()), Callers::new());
        for (number, bytes) in lines.iter() {
            tokio::task::consume_budget().await;
            let (line, bytes) = match read(ingress, bytes) {
                Ok(read) => read,
                Err(problem) => {
                    self.unreadable_line.get_or_insert(number);
                    round.refuse(number, problem);
                    continue;
                }
            };
            let mut source =
                Source { ingress, table: &table, callers: &mut callers, number, bytes };
            match self.command(&line, &mut source).await {
                Ok((command, context)) => round.add(command, context),
                Err(problem) => {
                    if let Some(known) =
                        line.producer.and_then(|name| self.producers.get_mut(&*name.0))
                    {
                        known.refused_line.get_or_insert(number);
                    }
                    round.refuse(number, problem);
                }
            }
        }
    }

    async fn command(
        &mut self,
        line: &Line<'_>,
        source: &mut Source<'_>,
    ) -> Result<(Command, LineContext), Problem> {
        let Source { ingress, table, number, bytes, .. } = *source;
        let produced = self.producer(line, ingress.options.requests.producers_max)?;
        let (address, operation) =
            resolve(line, table).map_err(|problem| match problem.status() {
                StatusCode::NOT_FOUND => reload_types(ingress, table).err().unwrap_or(problem),
                _ => problem,
            })?;
        let caller = source.caller(&address.entity_type, self.token.as_deref()).await?;
        let body = body(line, bytes, operation, ingress.options.requests.body_bytes_max)?;
        let (request_id, origin, caller_id) = match (produced, &line.idempotency_key) {
            (Some(_), Some(_)) => {
                return Err(malformed("a line has an `idempotency-key` or a `producer`, not both"));
            }
            (Some((name, sequence)), None) => {
                let (id, origin) =
                    producer::identify(producer::stored_name(name, caller), sequence);
                (id, origin, None)
            }
            (None, key) => {
                let (id, attempt) = match key {
                    Some(key) => (parse_key(&key.0)?, Attempt::MaybeRepeated),
                    None => (generate_request_id(), Attempt::First),
                };
                let scoped =
                    caller.map_or_else(|| id.clone(), |caller| caller.scoped_request_id(&id));
                (scoped, Origin::Run(attempt), Some(id))
            }
        };
        let (name, principal) =
            (Arc::clone(&operation.name), caller.map(|one| Arc::clone(&one.principal)));
        let command = Command { address, name, body, request_id, origin, trace: None, principal };
        Ok((command, LineContext { number, caller_id, replies_json: operation.replies_json }))
    }

    /// Checks that a producer's line follows its earlier lines.
    fn producer(
        &mut self,
        line: &Line<'_>,
        producers_max: usize,
    ) -> Result<Option<(ProducerName, ProducerSequence)>, Problem> {
        let incomplete =
            || producer::malformed("give both `producer` and `producer-sequence`, or neither");
        let Some(Text(name)) = &line.producer else {
            return line.producer_sequence.map_or(Ok(None), |_| Err(incomplete()));
        };
        if !self.producers.contains_key(&**name) {
            if self.producers.len() >= producers_max {
                return Err(producer::malformed(format!(
                    "a batch may name {producers_max} producers"
                )));
            }
            let new = Producer {
                name: name.parse().map_err(producer::malformed)?,
                last: None,
                refused_line: None,
            };
            self.producers.insert((**name).into(), new);
        }
        let known = self.producers.get_mut(&**name).ok_or_else(incomplete)?;
        if let Some(earlier) = known.refused_line.or(self.unreadable_line) {
            return Err(results::not_attempted(earlier));
        }
        let sequence = line.producer_sequence.ok_or_else(incomplete)?;
        match known.last.replace(sequence).filter(|last| *last >= sequence) {
            None => Ok(Some((known.name.clone(), sequence))),
            Some(last) => Err(producer::malformed(format!(
                "the numbers of a producer must rise, but {sequence} follows {last}"
            ))),
        }
    }
}

/// Where a line comes from.
struct Source<'a> {
    ingress: &'a Ingress,
    table: &'a TypeTable,
    callers: &'a mut Callers,
    number: u64,
    bytes: &'a Bytes,
}

impl Source<'_> {
    async fn caller(
        &mut self,
        entity_type: &EntityType,
        token: Option<&str>,
    ) -> Result<Option<&VerifiedCaller>, Problem> {
        if !self.callers.contains_key(entity_type) {
            // Boxed, so that other lines don't reserve memory for it.
            let verified = Box::pin(access::authenticate(self.table, entity_type, token)).await;
            self.callers.insert(entity_type.clone(), verified);
        }
        let verified = self.callers.get(entity_type).expect("it was just inserted");
        verified.as_ref().map(Option::as_ref).map_err(Problem::clone)
    }
}

fn read<'a>(ingress: &Ingress, bytes: Option<&'a Bytes>) -> Result<(Line<'a>, &'a Bytes), Problem> {
    let bytes =
        bytes.ok_or_else(|| request_body::too_large(ingress.options.requests.body_bytes_max))?;
    let reason = match (json::parse(bytes), bytes.trim_ascii_start()) {
        // Serde also takes the members of a struct as an array.
        (_, [b'[', ..]) => "this is an array; send one JSON object on each line".into(),
        (Ok(line), _) => return Ok((line, bytes)),
        (Err(_), [0x1f, 0x8b, ..]) => "this is gzip; send `Content-Encoding: gzip`".into(),
        (Err(error), _) => format!(
            "{}, in column {}; send one JSON object on each line, with curl by --data-binary",
            error.reason, error.column
        ),
    };
    Err(malformed(reason))
}

fn resolve<'a>(
    line: &Line<'_>,
    table: &'a TypeTable,
) -> Result<(Address, &'a OperationEntry), Problem> {
    let (entry, id, name) = match (&line.entity, &line.command, &line.topic, &line.key) {
        (Some(Text(entity)), Some(Text(command)), None, None) => {
            let parts = entity.split_once('/');
            let (name, id) =
                parts.ok_or_else(|| malformed("`entity` is TYPE/ID, as in cart/42"))?;
            (target::find_type(table, name)?, id, &**command)
        }
        (None, None, Some(Text(name)), key) => {
            let key = key.as_ref().map_or(topic::DEFAULT_KEY, |key| &key.0);
            (target::find_topic(table, name)?, key, topic::PUBLISH)
        }
        _ => {
            return Err(malformed(
                "a line has `entity` and `command`, or `topic` and perhaps `key`",
            ));
        }
    };
    let operation = target::find_operation(entry, &Method::POST, name)?;
    if operation.kind != OperationKind::Command {
        return Err(malformed(format!("{name} is a query, and a batch has only commands")));
    }
    let id = EntityId::new(id)
        .map_err(|error| Problem::bad_request("malformed-id", error.to_string()))?;
    Ok((Address::new(entry.entity_type.clone(), id), operation))
}

fn body(
    line: &Line<'_>,
    bytes: &Bytes,
    operation: &OperationEntry,
    bytes_max: usize,
) -> Result<Bytes, Problem> {
    let body = match (line.body, &line.body_base64) {
        (None, None) => Bytes::new(),
        (Some(_), Some(_)) => {
            return Err(malformed("a line has `body` or `body-base64`, not both"));
        }
        (Some(_), None) if !operation.takes_json && !operation.request_type.is_empty() => {
            let OperationEntry { name, request_type, .. } = operation;
            return Err(malformed(format!(
                "{name} takes {request_type}; send it as `body-base64`"
            )));
        }
        (Some(json), None) => bytes.slice_ref(json.get().as_bytes()),
        (None, Some(Text(text))) => {
            let decoded = BASE64_STANDARD.decode(&**text);
            let decoded = decoded
                .map_err(|error| malformed(format!("`body-base64` is not base64: {error}")))?;
            argument::check_bytes(operation, &decoded)?;
            decoded.into()
        }
    };
    if body.len() > bytes_max {
        return Err(request_body::too_large(bytes_max));
    }
    argument::check_depth(operation, &body).map(|()| body)
}

fn parse_key(key: &str) -> Result<RequestId, Problem> {
    RequestId::parse(key)
        .map_err(|error| Problem::bad_request("malformed-idempotency-key", error.to_string()))
}

fn malformed(reason: impl Into<String>) -> Problem {
    Problem::bad_request("malformed-line", reason)
}

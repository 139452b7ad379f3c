//! `stead collections get`, `list` and `update`: the requests of callers, sent to the ingress.

use std::sync::Arc;

use http::Method;
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use stead_client::{Request, Response, path_segment, send_with_retries};
use stead_model::{EntityType, checked_name};
use stead_terminal::{CliError, ExactJson, Table};

use crate::{
    arguments,
    client_flags::{ClientFlags, Session},
    commands::{call, reply::is_replayed},
};

/// The number of keys per request.
const PAGE_SIZE: u64 = 1_000;

/// What all requests have.
#[derive(Debug, clap::Args)]
pub struct CallArgs {
    /// The collection
    #[arg(value_name = "NAME")]
    collection: EntityType,
    /// How many nodes take part [default: local; for an update, what the manifest says]
    #[arg(long, value_parser = ["local", "two", "majority"])]
    consistency: Option<String>,
    /// Wait for what an earlier request has seen: its `context` in the output of --json
    #[arg(long, value_name = "TOKEN", allow_hyphen_values = true)]
    context: Option<String>,
    /// Number of retries if the node is busy, doesn't respond, or doesn't know the outcome
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    retry: u32,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Print the value of a key.
#[derive(Debug, clap::Args)]
pub struct GetArgs {
    #[command(flatten)]
    pub call: CallArgs,
    /// The key
    #[arg(value_parser = key)]
    key: Arc<str>,
}

/// List keys with their values, in order.
#[derive(Debug, clap::Args)]
pub struct ListArgs {
    #[command(flatten)]
    pub call: CallArgs,
    /// List only keys that begin with this text
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// List only keys after this one
    #[arg(long, value_name = "KEY")]
    after: Option<String>,
    /// Maximum number of keys to list
    #[arg(long, value_name = "COUNT", default_value_t = 100, conflicts_with = "all",
        value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    /// List all keys
    #[arg(long)]
    all: bool,
}

/// Update or delete a key.
#[derive(Debug, clap::Args)]
pub struct UpdateArgs {
    #[command(flatten)]
    pub call: CallArgs,
    /// The key
    #[arg(value_parser = key)]
    key: Arc<str>,
    /// The update, as in '{"increment": 1}' or '{"delete": true}': JSON, @FILE, or - for standard input
    #[arg(value_name = "UPDATE")]
    update: String,
    /// Idempotency key; an update counts once per key [default: a generated one]
    #[arg(long = "key", value_name = "IDEMPOTENCY_KEY")]
    idempotency_key: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    keys: Vec<ListedKey>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct ListedKey {
    key: String,
    value: Box<RawValue>,
}

/// Prints the value.
pub async fn get(GetArgs { call, key }: &GetArgs, session: &Session) -> Result<(), CliError> {
    let action = format!("reading {key:?} in {}", call.collection);
    let response = call.send(session, &action, Request::get(call.path(Some(key), &[]))).await?;
    let value: ExactJson = response.json(&action)?;
    match session.screen.json {
        true => session.screen.json(&ExactJson::object([("value", value), context(&response)])),
        false => session.screen.json(&format_args!("{value:#}")),
    }
}

/// Lists keys page by page.
pub async fn list(args: &ListArgs, session: &Session) -> Result<(), CliError> {
    let (call, screen) = (&args.call, &session.screen);
    let action = format!("listing the keys of {}", call.collection);
    let wanted = if args.all { u64::MAX } else { args.limit };
    let (mut keys, mut after) = (Vec::new(), args.after.clone());
    let last_response = loop {
        let limit = Some((wanted - keys.len() as u64).min(PAGE_SIZE).to_string());
        let path =
            call.path(None, &[("prefix", &args.prefix), ("after", &after), ("limit", &limit)]);
        let response = call.send(session, &action, Request::get(path)).await?;
        let page: Page = response.json(&action)?;
        keys.extend(page.keys);
        after = page.next;
        if after.is_none() || keys.len() as u64 >= wanted {
            break response;
        }
    };
    if screen.json {
        let keys = keys.into_iter().map(|ListedKey { key, value }| {
            ExactJson::object([("key", ExactJson::String(key)), ("value", ExactJson::Text(value))])
        });
        let (keys, next) = (ExactJson::Array(keys.collect()), json!(after).into());
        let members = [("keys", keys), ("next", next), context(&last_response)];
        return screen.json(&ExactJson::object(members));
    }
    if keys.is_empty() {
        screen.detail("there are no such keys");
        return Ok(());
    }
    let mut table = Table::new(["key", "value"]);
    keys.into_iter().for_each(|ListedKey { key, value }| table.add_row([key, value.to_string()]));
    screen.table(&table)?;
    if let Some(next) = after {
        screen.detail(format_args!("there are more: --after {next:?} continues, --all lists all"));
    }
    Ok(())
}

/// Sends the update. After an increment, prints the counter.
pub async fn update(args: &UpdateArgs, session: &Session) -> Result<(), CliError> {
    let (UpdateArgs { call, key, .. }, screen) = (args, &session.screen);
    let action = format!("updating {key:?} in {}", call.collection);
    let mut request = Request::new(Method::POST, call.path(Some(key), &[]));
    if let Some(update) = arguments::argument(Some(&args.update), None)? {
        request = request.body(update.content_type, update.body);
    }
    // The node generates no key for an update, so an unknown outcome could not be repeated without one.
    let idempotency_key = call::idempotency_key(args.idempotency_key.as_deref(), true)?;
    let request = call::with_idempotency_key(request, idempotency_key.as_deref())?;
    let sent = call.send(session, &action, request).await;
    let response = sent.map_err(|error| call::naming_key(error, idempotency_key.as_deref()))?;
    let (counter, is_replayed) = (ExactJson::parse(&response.body), is_replayed(&response));
    if screen.json {
        let (value, replayed) = (counter.unwrap_or_default(), ExactJson::Bool(is_replayed));
        let members = [("value", value), ("replayed", replayed), context(&response)];
        return screen.json(&ExactJson::object(members));
    }
    if is_replayed {
        screen.detail("an earlier request with this idempotency key has made the update");
    }
    match counter {
        Some(counter) => screen.json(&counter)?,
        None => screen.success(format_args!("updated {key:?} in {}", call.collection)),
    }
    Ok(())
}

impl CallArgs {
    /// The path with its query string.
    fn path(&self, key: Option<&str>, own: &[(&str, &Option<String>)]) -> String {
        let common = [("consistency", &self.consistency), ("context", &self.context)];
        let parameters = own.iter().chain(&common).filter_map(|(name, value)| {
            Some(format!("{name}={}", path_segment(value.as_deref()?)))
        });
        let query = parameters.collect::<Vec<_>>().join("&");
        let key = key.map(|key| format!("/{}", path_segment(key))).unwrap_or_default();
        let separator = if query.is_empty() { "" } else { "?" };
        format!("/collections/{}{key}{separator}{query}", self.collection)
    }

    async fn send(
        &self,
        session: &Session,
        action: &str,
        request: Request,
    ) -> Result<Response, CliError> {
        send_with_retries(&session.ingress, action, &request, self.retry, &session.screen).await
    }
}

/// The member of the JSON output that has the context.
fn context(response: &Response) -> (&'static str, ExactJson) {
    ("context", json!(response.header("stead-context")).into())
}

fn key(text: &str) -> Result<Arc<str>, serde_json::Error> {
    checked_name("key", text)
}

//! `stead snapshot`: shows the newest snapshot of an entity, takes one, or discards snapshots.

mod discard;

use http::Method;
use stead_client::{Request, entity_path};
use stead_model::{Address, EntityType, TimestampMs, format_timestamp};
use stead_terminal::{CliError, ExactJson};

use crate::{arguments, client_flags::ClientFlags};

/// Show the newest snapshot of an entity, take one, or discard snapshots.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42; with --discard also a whole type
    #[arg(value_name = "TYPE/ID", value_parser = target)]
    address: Target,
    /// Take a snapshot now
    #[arg(long)]
    take: bool,
    /// Compute the state from all events again, and replace the snapshot
    #[arg(long, conflicts_with = "take")]
    discard: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Debug, Clone)]
enum Target {
    Type(EntityType),
    Entity(Address),
}

fn target(text: &str) -> Result<Target, String> {
    match text.strip_suffix('/').unwrap_or(text).parse() {
        Ok(entity_type) => Ok(Target::Type(entity_type)),
        Err(_) => arguments::address(text).map(Target::Entity).map_err(|error| error.to_string()),
    }
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Snapshot {
    sequence: u64,
    version: u32,
    stored_at: TimestampMs,
    state: Option<ExactJson>,
    state_base64: Option<String>,
}

/// Fetches or takes the snapshot and prints it.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let address = match (&args.address, args.discard) {
        (target, true) => return discard::run(&args.client.open()?, target).await,
        (Target::Entity(address), false) => address,
        (Target::Type(name), false) => {
            return Err(CliError::usage(format!(
                "{name} has no id: write {name}/ID, or add --discard"
            )));
        }
    };
    let session = args.client.open()?;
    let screen = &session.screen;
    let (method, action) = if args.take {
        (Method::POST, format!("taking a snapshot of {address}"))
    } else {
        (Method::GET, format!("fetching the snapshot of {address}"))
    };
    let path = format!("{}/snapshot", entity_path(address));
    let response = session.admin.send(&action, Request::new(method, path)).await;
    let response = response.map_err(|error| match error.problem_code() {
        Some("no-snapshot") => error.hint(format!("`stead snapshot {address} --take` takes one")),
        _ => error,
    })?;
    if screen.json {
        return screen.document(&response.body);
    }
    let snapshot: Snapshot = response.json(&action)?;
    screen.detail(format_args!(
        "{} at sequence number {}, version {}, taken {}",
        address,
        snapshot.sequence,
        snapshot.version,
        format_timestamp(snapshot.stored_at)
    ));
    match (snapshot.state, snapshot.state_base64) {
        (Some(state), _) => screen.json(&format_args!("{state:#}")),
        (None, Some(base64)) => {
            screen.detail("the state is not JSON; shown in base64");
            screen.line(base64)
        }
        (None, None) => screen.line("null"),
    }
}

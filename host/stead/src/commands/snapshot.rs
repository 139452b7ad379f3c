//! `stead snapshot`: shows the newest snapshot of an entity, or takes one.

use http::Method;
use stead_model::{Address, TimestampMs};

use crate::{
    arguments,
    client::{Request, entity_path},
    client_flags::ClientFlags,
    error::CliError,
    exact_json::ExactJson,
    output::format_timestamp,
};

/// Show the newest snapshot of an entity, or take one.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    /// Take a snapshot now
    #[arg(long)]
    take: bool,
    #[command(flatten)]
    pub client: ClientFlags,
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
    let session = args.client.open()?;
    let screen = &session.screen;
    let (method, action) = if args.take {
        (Method::POST, format!("taking a snapshot of {}", args.address))
    } else {
        (Method::GET, format!("fetching the snapshot of {}", args.address))
    };
    let path = format!("{}/snapshot", entity_path(&args.address));
    let response = session.admin.send(&action, Request::new(method, path)).await;
    let response = response.map_err(|error| match error.problem_code() {
        Some("no-snapshot") => {
            error.hint(format!("`stead snapshot {} --take` takes one", args.address))
        }
        _ => error,
    })?;
    if screen.json {
        return screen.document(&response.body);
    }
    let snapshot: Snapshot = response.json(&action)?;
    screen.detail(format_args!(
        "{} at sequence number {}, version {}, taken {}",
        args.address,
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

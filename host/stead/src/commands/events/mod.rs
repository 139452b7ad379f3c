//! `stead events`: shows the events of an entity.

mod follow;
mod list;

use serde::Deserialize;
use stead_api::{Cause, SenderKind};
use stead_model::{Address, TimestampMs};
use stead_terminal::{CliError, ExactJson, escape_controls};

use crate::{arguments, client_flags::ClientFlags};

/// Show the events of an entity.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    /// First sequence number to show [default: the first stored]
    #[arg(long, value_name = "SEQUENCE")]
    from: Option<u64>,
    /// Last sequence number to show
    #[arg(long, value_name = "SEQUENCE", conflicts_with = "follow")]
    to: Option<u64>,
    /// Maximum number of events to show
    #[arg(long, value_name = "COUNT", default_value_t = 1_000, conflicts_with = "follow")]
    limit: u64,
    /// Continue with new events until Ctrl-C; with --json, print one event per line
    #[arg(long)]
    follow: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// An event as the admin API returns it.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct EventView {
    sequence: u64,
    name: String,
    recorded_at: TimestampMs,
    version: u32,
    cause: Option<Cause>,
    body: Option<ExactJson>,
    body_base64: Option<String>,
}

impl EventView {
    /// The command that caused the event, and who sent it.
    fn cause(&self) -> String {
        let Some(cause) = &self.cause else { return String::new() };
        let sender = match (cause.sender, &cause.from) {
            (SenderKind::Client, _) => "a client".to_owned(),
            (SenderKind::Response, _) => "a response".to_owned(),
            (SenderKind::Timer, name) => {
                format!("timer {}", escape_controls(name.as_deref().unwrap_or_default()))
            }
            (SenderKind::Entity, from) => escape_controls(from.as_deref().unwrap_or_default()),
        };
        format!("{} of {sender}", cause.command)
    }

    /// The event's data as text.
    fn data(&self) -> String {
        match (&self.body, &self.body_base64) {
            (Some(body), _) => body.to_string(),
            (None, Some(base64)) => format!("(base64) {base64}"),
            (None, None) => String::new(),
        }
    }
}

/// Lists stored events, or follows new ones.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    match args.follow {
        true => follow::run(args, &session).await,
        false => list::run(args, &session).await,
    }
}

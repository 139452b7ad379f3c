//! `stead events --follow`: prints events as they are recorded.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Deserialize;
use stead_client::{Problem, Request, entity_path};
use stead_model::format_timestamp;
use stead_terminal::{CliError, ExactJson, ExitCode, escape_controls};

use super::{Args, EventView};
use crate::client_flags::Session;

/// How long to try to reconnect, for example while the node restarts.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The last line of the stream, if a problem has ended the stream.
#[derive(Deserialize)]
struct ProblemLine {
    problem: BTreeMap<String, ExactJson>,
}

/// How far the events have been printed.
struct Position {
    /// The next sequence number to print.
    next: u64,
    /// Whether there has been a connection. If not, errors are final.
    was_connected: bool,
}

/// Prints events until interrupted. Reconnects if the connection is lost.
pub async fn run(args: &Args, session: &Session) -> Result<(), CliError> {
    let mut position = Position { next: args.from.unwrap_or(1), was_connected: false };
    let mut disconnected_since: Option<Instant> = None;
    loop {
        let before = position.next;
        let error = match follow_connection(args, session, &mut position).await {
            Ok(()) => CliError::new(ExitCode::Unreachable, "the node closed the stream"),
            Err(error) => error,
        };
        if error.broken_pipe || !position.was_connected {
            return Err(error);
        }
        if position.next > before {
            disconnected_since = None;
        }
        let since = *disconnected_since.get_or_insert_with(Instant::now);
        let is_retriable = matches!(error.exit_code, ExitCode::Unreachable | ExitCode::Unavailable);
        if !is_retriable || since.elapsed() > RECONNECT_TIMEOUT {
            return Err(error);
        }
        session.screen.detail(format_args!("{}; reconnecting", error.message));
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Prints events until the connection ends.
async fn follow_connection(
    args: &Args,
    session: &Session,
    position: &mut Position,
) -> Result<(), CliError> {
    let action = format!("following the events of {}", args.address);
    let path = format!("{}/events?follow=true&from={}", entity_path(&args.address), position.next);
    let mut lines = session.admin.stream_lines(&action, Request::get(path)).await?;
    position.was_connected = true;
    while let Some(line) = lines.next().await? {
        // Empty lines are heartbeats.
        if line.iter().all(u8::is_ascii_whitespace) {
            continue;
        }
        let event: EventView =
            serde_json::from_slice(&line).map_err(|error| match serde_json::from_slice(&line) {
                Ok(ProblemLine { problem }) => Problem::from_members(problem).into_error(&action),
                Err(_) => CliError::failed(format!("{action}: could not parse an event: {error}")),
            })?;
        if session.screen.json {
            session.screen.document(&line)?;
        } else {
            session.screen.line(format_args!(
                "{:>8}  {}  {}  {}",
                event.sequence,
                format_timestamp(event.recorded_at),
                escape_controls(&event.name),
                escape_controls(&event.data())
            ))?;
        }
        position.next = event.sequence.saturating_add(1);
    }
    Ok(())
}

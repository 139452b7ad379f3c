//! `stead dead-letters`: lists messages whose receivers kept failing, sends them again, or drops them.

use http::Method;
use stead_api::DeadLetter;
use stead_client::{Request, entity_path, path_segment};
use stead_model::format_timestamp;
use stead_terminal::{CliError, Table, escape_controls, format_count};

use crate::{
    arguments,
    client_flags::{ClientFlags, Session},
};

/// List messages whose receivers kept failing, send them again, or drop them.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Send a message again: its sender, as in cart/42, and its id, as listed
    #[arg(long, num_args = 2, value_names = ["SENDER", "ID"], conflicts_with = "drop")]
    retry: Option<Vec<String>>,
    /// Drop a message for good
    #[arg(long, num_args = 2, value_names = ["SENDER", "ID"])]
    drop: Option<Vec<String>>,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
struct DeadLetterList {
    dead_letters: Vec<DeadLetter>,
    has_more: bool,
}

/// Lists the dead letters, sends one again, or drops one.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let (letter, method, suffix, done) = match (&args.retry, &args.drop) {
        (Some(letter), _) => (letter, Method::POST, "/retry", "retried"),
        (None, Some(letter)) => (letter, Method::DELETE, "", "dropped"),
        (None, None) => return list(&session).await,
    };
    let [sender, id] = letter.as_slice() else {
        return Err(CliError::usage("a message is named by its sender and its id"));
    };
    let sender = arguments::address(sender).map_err(CliError::usage)?;
    let path = format!("{}/dead-letters/{}{suffix}", entity_path(&sender), path_segment(id));
    let action = format!("changing the message {id} of {sender}");
    session.admin.send(&action, Request::new(method, path)).await?;
    if screen.json {
        return screen.json(&serde_json::json!({ done: id }));
    }
    screen.success(format_args!("the message {id} of {sender} is {done}"));
    Ok(())
}

async fn list(session: &Session) -> Result<(), CliError> {
    let screen = &session.screen;
    let action = "listing dead letters";
    let response = session.admin.send(action, Request::get("/dead-letters")).await?;
    if screen.json {
        return screen.document(&response.body);
    }
    let DeadLetterList { dead_letters, has_more } = response.json(action)?;
    if dead_letters.is_empty() {
        screen.detail("there are no dead letters");
        return Ok(());
    }
    let mut table = Table::new([
        "sender",
        "id",
        "receiver",
        "command",
        "parked behind it",
        "since",
        "last error",
    ]);
    for letter in dead_letters {
        table.add_row([
            escape_controls(&letter.from),
            letter.id,
            escape_controls(&letter.to),
            letter.command,
            format_count(letter.parked),
            format_timestamp(letter.since),
            escape_controls(&letter.reason),
        ]);
    }
    screen.table(&table)?;
    if has_more {
        screen.warning(
            "there are more dead letters; `stead subscriptions` counts those of subscriptions",
        );
    }
    Ok(())
}

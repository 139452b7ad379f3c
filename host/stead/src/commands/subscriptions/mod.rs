//! `stead subscriptions`: shows how far subscriptions are behind, and pauses, resumes, resets or skips them.

mod list;
pub mod retention;

use http::Method;
use stead_client::{Request, path_segment};
use stead_model::{EntityType, SubscriptionId, TimestampMs, format_timestamp, parse_timestamp};
use stead_terminal::CliError;

use crate::client_flags::{ClientFlags, Session};

/// List or change subscriptions, webhooks and consumer groups.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<SubscriptionCommand>,
    #[command(flatten)]
    client: ClientFlags,
}

#[derive(Debug, clap::Subcommand)]
enum SubscriptionCommand {
    /// Show how far a subscription is behind in each partition
    Show(Target),
    /// Send no further events until the subscription is resumed
    Pause(Target),
    /// Continue where the subscription was paused
    Resume(Target),
    /// Send stored events again. Their receivers get them a second time
    Reset {
        #[command(flatten)]
        target: Target,
        /// Start with the events of this time, as in 2026-03-01T00:00:00Z [default: the oldest event]
        #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
        to: Option<TimestampMs>,
    },
    /// Skip the events that were not read yet. Events in progress and parked events are still sent
    Skip {
        #[command(flatten)]
        target: Target,
        /// Continue with the events of this time, as in 2026-03-01T00:00:00Z [default: now]
        #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
        to: Option<TimestampMs>,
    },
    /// Send the subscription's dead letters again, and the events that are parked behind them
    Retry(Target),
}

#[derive(Debug, clap::Args)]
struct Target {
    /// The subscription, as in customer/orders
    #[arg(value_name = "TYPE/NAME", value_parser = subscription_id)]
    id: SubscriptionId,
    #[command(flatten)]
    client: ClientFlags,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Retries {
    retried: u64,
    has_more: bool,
}

impl Args {
    /// The flags of the command or its subcommand.
    pub fn client(&self) -> &ClientFlags {
        use SubscriptionCommand::{Pause, Reset, Resume, Retry, Show, Skip};
        match &self.command {
            None => &self.client,
            Some(
                Show(target)
                | Pause(target)
                | Resume(target)
                | Retry(target)
                | Reset { target, .. }
                | Skip { target, .. },
            ) => &target.client,
        }
    }
}

/// Runs the subcommand, or lists the subscriptions.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client().open()?;
    let Some(command) = &args.command else { return list::all(&session).await };
    match command {
        SubscriptionCommand::Show(target) => list::partitions(&session, &target.id).await,
        SubscriptionCommand::Pause(target) => {
            change(&session, &target.id, ("pause", "paused"), None).await?;
            retention::warn(&session, |subscription| subscription.id == target.id).await;
            Ok(())
        }
        SubscriptionCommand::Resume(target) => {
            change(&session, &target.id, ("resume", "resumed"), None).await
        }
        SubscriptionCommand::Reset { target, to } => {
            change(&session, &target.id, ("reset", "reset"), *to).await
        }
        SubscriptionCommand::Skip { target, to } => {
            change(&session, &target.id, ("skip", "skipped"), *to).await?;
            let statuses = list::statuses_of(&session, &target.id).await.unwrap_or_default();
            let left: u64 =
                statuses.iter().map(|report| report.status.unaccepted + report.status.parked).sum();
            if left > 0 {
                session
                    .screen
                    .warning(format_args!("{left} events were read already, and are still sent"));
            }
            Ok(())
        }
        SubscriptionCommand::Retry(target) => retry(&session, &target.id).await,
    }
}

async fn change(
    session: &Session,
    id: &SubscriptionId,
    (verb, done): (&str, &str),
    to: Option<TimestampMs>,
) -> Result<(), CliError> {
    let query = to.map(|to| format!("?to={}", format_timestamp(to))).unwrap_or_default();
    let request = Request::new(Method::POST, format!("/subscriptions/{id}/{verb}{query}"));
    session.admin.send(&format!("changing {id}"), request).await?;
    if session.screen.json {
        return session.screen.json(&serde_json::json!({ done: id }));
    }
    session.screen.success(format_args!("{done} {id}"));
    Ok(())
}

async fn retry(session: &Session, id: &SubscriptionId) -> Result<(), CliError> {
    list::statuses_of(session, id).await?;
    let action = format!("retrying the dead letters of {id}");
    let request = Request::new(Method::POST, format!("/subscriptions/{id}/retry"));
    let response = session.admin.send(&action, request).await?;
    if session.screen.json {
        return session.screen.document(&response.body);
    }
    let Retries { retried, has_more } = response.json(&action)?;
    session.screen.success(format_args!("dead letters of {id} that are sent again: {retried}"));
    if has_more {
        session.screen.warning("there are more dead letters; run the command again");
    }
    Ok(())
}

fn subscription_id(text: &str) -> Result<SubscriptionId, &'static str> {
    let parts =
        text.split_once('/').filter(|(_, name)| !name.is_empty() && path_segment(name) == *name);
    let id = parts.and_then(|(entity_type, name)| {
        Some(SubscriptionId::new(&EntityType::new(entity_type).ok()?, name))
    });
    id.ok_or("expected a type and a name, as in customer/orders")
}

//! `stead timers`: lists the timers of an entity, or cancels one.

use http::Method;
use stead_api::TimerReport;
use stead_client::{Request, entity_path, path_segment};
use stead_model::{Address, format_timestamp};
use stead_terminal::{CliError, Table, escape_controls};

use crate::{arguments, client_flags::ClientFlags};

/// List the timers of an entity, or cancel one.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    /// Cancel the timer with this name
    #[arg(long, value_name = "NAME")]
    cancel: Option<String>,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
struct TimerList {
    timers: Vec<TimerReport>,
}

/// Lists the timers, or cancels one.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let screen = &session.screen;
    let path = format!("{}/timers", entity_path(&args.address));
    if let Some(name) = &args.cancel {
        let action = format!("cancelling the timer {name:?} of {}", args.address);
        let path = format!("{path}/{}", path_segment(name));
        session.admin.send(&action, Request::new(Method::DELETE, path)).await?;
        if screen.json {
            return screen.json(&serde_json::json!({ "cancelled": name }));
        }
        screen.success(format_args!("the timer {name:?} of {} is cancelled", args.address));
        return Ok(());
    }
    let action = format!("listing the timers of {}", args.address);
    let response = session.admin.send(&action, Request::get(path)).await?;
    if screen.json {
        return screen.document(&response.body);
    }
    let TimerList { timers } = response.json(&action)?;
    if timers.is_empty() {
        screen.detail(format_args!("{} has no timers", args.address));
        return Ok(());
    }
    let mut table = Table::new(["timer", "due", "repeats", "command"]);
    let mut warnings = Vec::new();
    for TimerReport { timer, failures, last_error } in timers {
        warnings.extend(last_error.map(|error| {
            format!(
                "the command of {:?} has failed {failures} times: {}",
                timer.name,
                escape_controls(&error)
            )
        }));
        table.add_row([
            escape_controls(&timer.name),
            format_timestamp(timer.due),
            match (timer.every_ms, timer.cron) {
                (Some(interval_ms), _) => format!("every {interval_ms} ms"),
                (None, cron) => escape_controls(&cron.unwrap_or_default()),
            },
            timer.command,
        ]);
    }
    screen.table(&table)?;
    warnings.iter().for_each(|warning| screen.warning(warning));
    Ok(())
}

//! `stead events` without `--follow`: lists stored events, page by page.

use std::collections::BTreeMap;

use stead_client::{Request, entity_path};
use stead_model::format_timestamp;
use stead_terminal::{CliError, ExactJson, Table};

use super::{Args, EventView};
use crate::client_flags::Session;

/// The number of events per request.
const PAGE_SIZE: u64 = 1_000;

type Page = BTreeMap<String, ExactJson>;

/// Prints all requested events: as a table, or with `--json` as one document.
pub async fn run(args: &Args, session: &Session) -> Result<(), CliError> {
    let screen = &session.screen;
    let action = format!("reading the events of {}", args.address);
    let mut remaining = args.limit;
    let mut from = args.from;
    let (mut last_page, mut all_events) = (Page::new(), Vec::new());
    let mut is_first_page = true;
    while remaining > 0 {
        let path = page_path(args, from, remaining.min(PAGE_SIZE));
        let mut page: Page =
            session.admin.send(&action, Request::get(path)).await?.json(&action)?;
        let events = take_events(&mut page, &action)?;
        remaining = remaining.saturating_sub(u64::try_from(events.len()).unwrap_or(u64::MAX));
        let last_shown = events.last().and_then(sequence_of);
        let last_stored = page.get("last-sequence").and_then(ExactJson::as_u64).unwrap_or(0);
        if screen.json {
            last_page = page;
            all_events.extend(events);
        } else {
            screen.table(&table(events, is_first_page, &action)?)?;
        }
        is_first_page = false;
        let Some(last_shown) = last_shown else { break };
        if last_shown >= last_stored || args.to.is_some_and(|to| last_shown >= to) {
            break;
        }
        from = Some(last_shown.saturating_add(1));
    }
    if !screen.json {
        return Ok(());
    }
    last_page.insert("events".into(), ExactJson::Array(all_events));
    screen.json(&ExactJson::Object(last_page))
}

fn page_path(args: &Args, from: Option<u64>, limit: u64) -> String {
    let mut path = format!("{}/events?limit={limit}", entity_path(&args.address));
    for (name, value) in [("from", from), ("to", args.to)] {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={value}"));
        }
    }
    path
}

fn take_events(page: &mut Page, action: &str) -> Result<Vec<ExactJson>, CliError> {
    match page.remove("events") {
        Some(ExactJson::Array(events)) => Ok(events),
        _ => Err(CliError::failed(format!("{action}: the node's response has no events"))),
    }
}

fn sequence_of(event: &ExactJson) -> Option<u64> {
    let ExactJson::Object(members) = event else { return None };
    members.get("sequence")?.as_u64()
}

fn table(events: Vec<ExactJson>, with_header: bool, action: &str) -> Result<Table, CliError> {
    let mut table = match with_header {
        true => Table::new(["sequence", "recorded", "event", "version", "caused by", "data"]),
        false => Table::without_header(),
    }
    .align_right(0)
    .align_right(3);
    for event in events {
        let event: EventView = serde_json::from_str(&event.to_string()).map_err(|error| {
            CliError::failed(format!("{action}: could not parse an event: {error}"))
        })?;
        table.add_row([
            event.sequence.to_string(),
            format_timestamp(event.recorded_at),
            event.name.clone(),
            event.version.to_string(),
            event.cause(),
            event.data(),
        ]);
    }
    Ok(table)
}

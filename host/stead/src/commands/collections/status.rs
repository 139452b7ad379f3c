//! Shows one node's copy of the collections, and how far the other nodes are behind it.

use std::time::Duration;

use stead_api::{CollectionMember, CollectionStatus, CollectionsStatus};
use stead_config::duration;
use stead_terminal::{CliError, Screen, Table, format_bytes, format_count, short_id};

use crate::client_flags::Session;

/// Fetches and prints the status.
pub async fn show(session: &Session) -> Result<(), CliError> {
    let action = "fetching the status of the collections";
    let status = session.fetch_or_print(action, "/collections".into()).await?;
    let Some::<CollectionsStatus>(status) = status else { return Ok(()) };
    let screen = &session.screen;
    if status.collections.is_empty() {
        screen.detail(
            "there are no collections; `stead deploy --collection NAME --kind KIND` creates one",
        );
    } else {
        screen.table(&collections_table(&status.collections))?;
        screen.line("")?;
        screen.table(&overview(&status))?;
    }
    if status.members.len() > 1 {
        screen.line("")?;
        screen.table(&members_table(&status.members))?;
    }
    warn(&status, screen);
    Ok(())
}

fn collections_table(collections: &[CollectionStatus]) -> Table {
    let mut table =
        Table::new(["collection", "kind", "keys", "memory"]).align_right(2).align_right(3);
    for CollectionStatus { name, kind, keys, bytes } in collections {
        let kind = kind.as_deref().unwrap_or("(undeployed)").into();
        table.add_row([name.clone(), kind, format_count(*keys), format_bytes(*bytes)]);
    }
    table
}

fn overview(status: &CollectionsStatus) -> Table {
    let mut table = Table::without_header();
    let (bytes, bytes_max) = (format_bytes(status.bytes), format_bytes(status.bytes_max));
    table.add("memory", format!("{bytes} of {bytes_max}"));
    table.add("remembered requests", format_count(status.request_records));
    let unsent = match (format_count(status.unsent_updates), status.unsent_age_ms) {
        (count, 0) => count,
        (count, age_ms) => format!("{count}; the oldest for {}", format_ms(age_ms)),
    };
    table.add("unsent updates", unsent);
    table
}

fn members_table(members: &[CollectionMember]) -> Table {
    let mut table =
        Table::new(["node", "state", "updates behind", "cleanup has waited"]).align_right(2);
    for member in members {
        let state = match (member.is_self, member.responds) {
            (true, _) => "this node",
            (false, true) => "responds",
            (false, false) => "absent",
        };
        table.add_row([
            short_id(&member.node).into(),
            state.into(),
            member.lag_updates.map_or_else(|| "?".into(), format_count),
            if member.absent_ms == 0 { String::new() } else { format_ms(member.absent_ms) },
        ]);
    }
    table
}

fn warn(status: &CollectionsStatus, screen: &Screen) {
    if let Some(problem) = &status.problem {
        screen.warning(problem);
    }
    if status.lost_updates > 0 {
        screen.warning(format_args!(
            "updates that this node has lost, because it was absent for too long: {}",
            format_count(status.lost_updates)
        ));
    }
    if status.bytes_max > 0 && status.bytes >= status.bytes_max {
        screen.warning(
            "the memory for collections is used up; delete keys, or raise memory.collections-max",
        );
    }
}

/// Longer times are rounded down to seconds, and then to minutes.
fn format_ms(ms: u64) -> String {
    let unit_ms = [60_000, 1_000].into_iter().find(|unit_ms| ms >= 2 * unit_ms).unwrap_or(1);
    duration::format(Duration::from_millis(ms - ms % unit_ms))
}

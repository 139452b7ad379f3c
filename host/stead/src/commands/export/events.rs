//! Exports the events of an entity, of a type, or of all types.

use stead_files::export::{EventRows, RowWriter};
use stead_model::{Address, EntityType, RecordedEvent, TimestampMs, parse_timestamp};
use stead_terminal::{CliError, ExitCode};

use super::{entity_events, feed_events};
use crate::{arguments, client_flags::Session};

/// Which events are exported.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Events")]
#[group(conflicts_with = "view")]
pub struct EventFlags {
    /// A type, a topic, or an entity as in cart/42 [default: all types]
    #[arg(value_name = "TYPE[/ID]", value_parser = subject, help_heading = "Arguments")]
    subject: Option<Subject>,
    /// Only events from this time on, as in 2026-03-01T00:00:00Z
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    since: Option<TimestampMs>,
    /// Only events before this time
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    until: Option<TimestampMs>,
    /// Only events with these names
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    event: Vec<String>,
}

#[derive(Debug, Clone)]
enum Subject {
    Type(EntityType),
    Entity(Address),
}

fn subject(text: &str) -> Result<Subject, String> {
    match text.contains('/') {
        true => arguments::address(text).map(Subject::Entity),
        false => EntityType::new(text).map(Subject::Type).map_err(|error| error.to_string()),
    }
}

impl EventFlags {
    fn entity_type(&self) -> Option<&EntityType> {
        self.subject.as_ref().map(|subject| match subject {
            Subject::Type(entity_type) => entity_type,
            Subject::Entity(address) => &address.entity_type,
        })
    }

    fn selects_name(&self, name: &String) -> bool {
        self.event.is_empty() || self.event.contains(name)
    }

    fn selects(&self, recorded: &RecordedEvent) -> bool {
        self.since.is_none_or(|since| since <= recorded.at)
            && self.until.is_none_or(|until| recorded.at < until)
            && self.selects_name(&recorded.event.name)
    }
}

/// Writes the selected events. Those of an entity are in order.
pub async fn export(
    session: &Session,
    flags: &EventFlags,
    retries: u32,
    writer: &mut RowWriter,
) -> Result<(), CliError> {
    if flags.since.zip(flags.until).is_some_and(|(since, until)| until <= since) {
        return Err(CliError::usage("--until must be later than --since"));
    }
    let mut types = session.deployed_types().await?;
    types
        .retain(|found| flags.entity_type().is_none_or(|name| found.manifest.entity_type == *name));
    let kinds = types.iter().flat_map(|deployed| &deployed.description.events);
    let kinds: Vec<_> = kinds.filter(|kind| flags.selects_name(&kind.name)).collect();
    let rows = EventRows::new(kinds.iter().copied().filter(|_| writer.is_table()));
    writer.write_header(rows.columns())?;

    let write = |events: Vec<RecordedEvent>| {
        let selected = events.iter().filter(|event| flags.selects(event));
        writer.write(&selected.map(|event| rows.row(event)).collect::<Vec<_>>())
    };
    match &flags.subject {
        Some(Subject::Entity(address)) => {
            entity_events::read(session, address, retries, write).await?
        }
        Some(Subject::Type(_)) | None => {
            feed_events::read(session, flags.entity_type(), retries, write).await?
        }
    }
    // An undeployed type or an earlier version may have other events, so only an empty result shows a wrong name.
    let unknown = flags.event.iter().find(|name| kinds.iter().all(|kind| kind.name != **name));
    match unknown.filter(|_| writer.count() == 0) {
        Some(name) => Err(CliError::new(ExitCode::NotFound, format!("there is no event {name:?}"))
            .hint("`stead ls TYPE` lists the events of a type")),
        None => Ok(()),
    }
}

//! Reads the stored events of one entity, page by page.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;
use serde_json::value::RawValue;
use stead_client::{Request, entity_path, send_with_retries};
use stead_model::{Address, Event, RecordedEvent, SequenceNumber, TimestampMs};
use stead_terminal::{CliError, ExitCode};

use crate::client_flags::Session;

/// The number of events in a request.
const PAGE_SIZE: u64 = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Page {
    last_sequence: u64,
    first_stored: u64,
    events: Vec<StoredEvent>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct StoredEvent {
    sequence: u64,
    name: String,
    recorded_at: TimestampMs,
    /// `None` also stands for the body `null`.
    body: Option<Box<RawValue>>,
    body_base64: Option<String>,
}

/// Passes on the events that the entity has now. Fails if some of them are dropped meanwhile.
pub async fn read(
    session: &Session,
    address: &Address,
    retries: u32,
    mut write: impl FnMut(Vec<RecordedEvent>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let action = format!("reading the events of {address}");
    let fetch = async |from: u64, to: u64| {
        let path = format!("{}/events?from={from}&to={to}&limit={PAGE_SIZE}", entity_path(address));
        let request = Request::get(path);
        send_with_retries(&session.admin, &action, &request, retries, &session.screen)
            .await?
            .json::<Page>(&action)
    };
    let mut page = fetch(1, u64::MAX).await?;
    let (mut next, last) = (page.first_stored.max(1), page.last_sequence);
    if last == 0 {
        return Err(CliError::new(ExitCode::NotFound, format!("{address} has no events")));
    }
    if next > 1 {
        session
            .screen
            .warning(format_args!("the events of {address} before {next} aren't stored any more"));
    }
    while next <= last {
        if page.events.first().map(|event| event.sequence) != Some(next) {
            let message = format!("{action}: event {next} was dropped during the export");
            return Err(CliError::failed(message).hint("repeat the export"));
        }
        next += page.events.len() as u64;
        let events = page.events.drain(..).map(|event| event.into_recorded(address));
        let events = events.collect::<Result<_, _>>();
        write(
            events.map_err(|error| CliError::failed(format!("{action}: invalid body: {error}")))?,
        )?;
        if next <= last {
            page = fetch(next, last).await?;
        }
    }
    Ok(())
}

impl StoredEvent {
    fn into_recorded(self, address: &Address) -> Result<RecordedEvent, base64::DecodeError> {
        let body = match self.body_base64 {
            Some(encoded) => BASE64_STANDARD.decode(encoded)?,
            None => self.body.as_deref().map_or("null", RawValue::get).into(),
        };
        Ok(RecordedEvent {
            from: address.clone(),
            sequence: SequenceNumber(self.sequence),
            at: self.recorded_at,
            event: Event { name: self.name, body },
        })
    }
}

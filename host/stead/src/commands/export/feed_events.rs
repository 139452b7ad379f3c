//! Reads the stored events of a type, or of all types, to the end of the feed.

use std::time::Duration;

use stead_client::{CURSOR_FIRST, FeedApi, FeedPage, FeedReadError, FeedReader, FeedSelection};
use stead_config::duration;
use stead_model::{Backoff, EntityType, RecordedEvent};
use stead_terminal::{CliError, ExitCode};

use crate::client_flags::Session;

/// The most events in a page.
const PAGE_SIZE: u32 = 10_000;
const BACKOFF: Backoff = Backoff::from_millis(100, 10_000);

/// Passes on the events, page by page. Fails if a partition stays unavailable, or if unread events are dropped.
pub async fn read(
    session: &Session,
    entity_type: Option<&EntityType>,
    retries: u32,
    mut write: impl FnMut(Vec<RecordedEvent>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let types = entity_type.into_iter().cloned().collect();
    let selection = FeedSelection { types, limit: Some(PAGE_SIZE), ..FeedSelection::default() };
    let reader = FeedReader::new(session.admin.clone(), FeedApi::Admin, &selection);
    let (mut cursor, mut attempt) = (CURSOR_FIRST.to_owned(), 0);
    loop {
        let obstacle = match reader.read(&cursor, Duration::ZERO).await {
            Ok(page) => {
                let obstacle = unavailability(&page);
                write(page.events.into_iter().map(|event| event.recorded).collect())?;
                if page.is_caught_up && obstacle.is_none() {
                    return Ok(());
                }
                cursor = page.cursor;
                obstacle
            }
            Err(FeedReadError::Temporary(error)) => Some(error),
            Err(FeedReadError::EventsDropped { error, .. }) => {
                return Err(error.hint("repeat the export"));
            }
            Err(FeedReadError::Refused(error)) => return Err(error),
        };
        match obstacle {
            None => attempt = 0,
            Some(error) if attempt >= retries => return Err(error),
            Some(error) => {
                let delay = BACKOFF.delay(attempt);
                session.screen.detail(format_args!(
                    "{}; retrying in {}",
                    error.message,
                    duration::format(delay)
                ));
                tokio::time::sleep(delay).await;
                attempt += 1;
            }
        }
    }
}

/// The error for a page that misses partitions.
fn unavailability(page: &FeedPage) -> Option<CliError> {
    let partition = page.unavailable_partitions.first()?;
    let message = format!("could not read the events of partition {partition}");
    Some(CliError::new(ExitCode::Unavailable, message).hint("see `stead cluster status`"))
}

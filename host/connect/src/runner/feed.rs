//! Reads and maps the pages of a sink, one page ahead of the sink.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use stead_client::{
    CURSOR_FIRST, CURSOR_NOW, FeedApi, FeedPage, FeedReadError, FeedReader, FeedSelection,
};
use stead_terminal::{CliError, ExitCode};
use tokio::{sync::mpsc, time::sleep};
use tokio_util::task::AbortOnDropHandle;

use super::environment::Environment;
use crate::{
    dead_letters::Letter,
    error::{Error, Result},
    event::Event,
    mapping::{EventMapping, OnGap},
    retry::Retry,
    sink::Page,
    status::Side,
};

/// A transaction of Kafka takes about as long for many events as for one. The node also ends a page at 4 MiB.
const PAGE_EVENTS_MAX: u32 = 10_000;
/// How long the node waits for an event.
const WAIT: Duration = Duration::from_secs(5);
/// How many events `--check` maps.
const SAMPLE_EVENTS: u32 = 100;

/// The events of a sink.
#[derive(Clone)]
pub struct Feed {
    environment: Environment,
    mapping: Arc<EventMapping>,
    page_events_max: Arc<AtomicU32>,
    has_read: Arc<AtomicBool>,
}

/// A page for a sink.
pub struct MappedPage {
    pub page: Page,
    /// The events that don't fit the mapping.
    pub letters: Vec<Letter>,
    /// When the oldest event of the page was recorded.
    pub oldest: Option<SystemTime>,
    /// About when the oldest event after the page was recorded.
    pub oldest_unread: Option<SystemTime>,
}

/// The pages after a cursor. A fatal error is the last item.
pub struct Pages {
    pub receiver: mpsc::Receiver<Result<MappedPage>>,
    _reader: AbortOnDropHandle<()>,
}

impl Feed {
    pub fn new(environment: &Environment, mapping: EventMapping) -> Self {
        let page_events_max = Arc::new(AtomicU32::new(PAGE_EVENTS_MAX));
        Self {
            environment: environment.clone(),
            mapping: Arc::new(mapping),
            page_events_max,
            has_read: Arc::default(),
        }
    }

    /// Reads and maps the oldest events. Returns those that fit, and findings.
    pub async fn sample(&self) -> Result<(Vec<Event>, Vec<String>)> {
        let selection = self.mapping.selection(SAMPLE_EVENTS);
        let page = self.read(CURSOR_FIRST, &selection, Duration::ZERO, None).await?;
        let MappedPage { page: Page { events, .. }, letters, .. } = self.map(page);
        let count = events.len() + letters.len();
        let mut findings =
            vec![format!("the sink may read the events; the check has read {count}")];
        match letters.first() {
            Some(letter) if events.is_empty() => {
                return Err(Error::config(format!("no event fits `fields`, as {letter}")));
            }
            Some(letter) => findings
                .push(format!("warning: {} events don't fit `fields`, as {letter}", letters.len())),
            None => {}
        }
        findings.push(self.environment.dead_letters.verify(None).await?);
        Ok((events, findings))
    }

    /// Fails unless the feed has each of these events, given as `TYPE/NAME`.
    pub async fn require_events(
        &self,
        names: Vec<String>,
        retry: Option<&mut Retry>,
    ) -> Result<()> {
        let suffix = format!("/{}", stead_model::Event::DELETED);
        let (deletions, events): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|name| name.ends_with(&suffix));
        let selection = FeedSelection { events, ..self.mapping.selection(1) };
        if let Some(name) = deletions.first().filter(|_| !selection.deletions) {
            let error = Error::config(format!("the sink handles {name:?}, but gets no deletions"));
            return Err(error.hint("set `deletions = true` in [from.stead]"));
        }
        if selection.events.is_empty() {
            return Ok(());
        }
        self.read(CURSOR_NOW, &selection, Duration::ZERO, retry).await.map(drop)
    }

    /// Starts to read after a stored cursor, or else where the file says.
    pub fn pages(&self, stored: Option<&str>) -> Pages {
        let cursor = stored.unwrap_or(self.mapping.first_cursor()).to_owned();
        let (feed, (sender, receiver)) = (self.clone(), mpsc::channel(1));
        let reader = tokio::spawn(async move {
            if let Err(error) = feed.read_ahead(cursor, &sender).await {
                drop(sender.send(Err(error)).await);
            }
        });
        Pages { receiver, _reader: AbortOnDropHandle::new(reader) }
    }

    /// Whether an event follows a cursor.
    pub async fn has_event_after(&self, cursor: &str) -> Result<bool> {
        let (mut cursor, mut retry) = (cursor.to_owned(), self.retry());
        loop {
            let page = self
                .read(&cursor, &self.mapping.selection(1), Duration::ZERO, Some(&mut retry))
                .await?;
            retry.succeeded();
            if !page.events.is_empty()
                || page.is_caught_up
                || !page.unavailable_partitions.is_empty()
            {
                return Ok(!page.events.is_empty());
            }
            cursor = page.cursor;
        }
    }

    /// Makes later pages smaller than one that took too long. Otherwise a slow server would never finish one.
    pub fn shrink_pages(&self, events: usize) {
        let half = u32::try_from(events / 2).unwrap_or(PAGE_EVENTS_MAX);
        self.page_events_max.fetch_min(half.max(1), Ordering::Relaxed);
    }

    /// Makes later pages larger again.
    pub fn grow_pages(&self) {
        let limit = self.page_events_max.load(Ordering::Relaxed);
        self.page_events_max.store(PAGE_EVENTS_MAX.min(2 * limit), Ordering::Relaxed);
    }

    async fn read_ahead(
        &self,
        mut cursor: String,
        pages: &mpsc::Sender<Result<MappedPage>>,
    ) -> Result<()> {
        let mut retry = self.retry();
        self.environment.dead_letters.verify(Some(&mut retry)).await?;
        // The first read doesn't wait, so that the connector is ready at once.
        let (mut wait, mut unavailable) = (Duration::ZERO, Vec::new());
        while let Ok(slot) = pages.reserve().await {
            let limit = self.page_events_max.load(Ordering::Relaxed);
            let page =
                self.read(&cursor, &self.mapping.selection(limit), wait, Some(&mut retry)).await?;
            retry.succeeded();
            self.has_read.store(true, Ordering::Relaxed);
            if page.unavailable_partitions != unavailable {
                unavailable.clone_from(&page.unavailable_partitions);
                match unavailable.is_empty() {
                    true => tracing::info!("all partitions of Stead are available again"),
                    false => tracing::warn!(
                        "the partitions {unavailable:?} of Stead are unavailable; their events come later"
                    ),
                }
            }
            let is_stuck = page.events.is_empty() && !unavailable.is_empty();
            (cursor, wait) = (page.cursor.clone(), WAIT);
            slot.send(Ok(self.map(page)));
            if is_stuck {
                sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    async fn read(
        &self,
        cursor: &str,
        selection: &FeedSelection,
        wait: Duration,
        mut retry: Option<&mut Retry>,
    ) -> Result<FeedPage> {
        let (nodes, api) = match self.mapping.private {
            true => (&self.environment.admin, FeedApi::Admin),
            false => (&self.environment.ingress, FeedApi::Ingress),
        };
        let (mut cursor, has_read) = (cursor.to_owned(), self.has_read.load(Ordering::Relaxed));
        loop {
            let from = cursor.as_str();
            let read = |client| async move {
                match FeedReader::new(client, api, selection).read(from, wait).await {
                    Err(FeedReadError::Temporary(error)) => Err(Error::transient(error.message)),
                    // The types were found before, so a node may be starting.
                    Err(FeedReadError::Refused(error))
                        if has_read && error.exit_code == ExitCode::NotFound =>
                    {
                        Err(Error::transient(error.message))
                    }
                    result => Ok(result),
                }
            };
            match nodes.call(retry.as_deref_mut(), read).await? {
                Ok(page) => return Ok(page),
                Err(FeedReadError::EventsDropped { error, cursor_after_gap }) => {
                    self.accept_gap(&error.message)?;
                    cursor = cursor_after_gap;
                }
                Err(error) => return Err(refusal(error.into_error())),
            }
        }
    }

    fn accept_gap(&self, message: &str) -> Result<()> {
        match self.mapping.on_gap {
            OnGap::Stop => Err(Error::fatal(message).hint(
                "with on-gap = \"continue\" in [from.stead], the sink goes on without these events",
            )),
            OnGap::Continue => {
                tracing::warn!("{message}; the sink goes on without these events");
                self.environment.status.lock().gaps += 1;
                Ok(())
            }
        }
    }

    fn map(&self, page: FeedPage) -> MappedPage {
        let oldest_ms = page.events.iter().map(|event| event.recorded.at.0).min();
        let oldest = oldest_ms.and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
        let oldest_unread = SystemTime::now().checked_sub(page.lag).filter(|_| !page.is_caught_up);
        let (mut events, mut letters) = (Vec::with_capacity(page.events.len()), Vec::new());
        for event in page.events {
            match self.mapping.map(event).map_err(|unusable| *unusable) {
                Ok(event) => events.push(event),
                Err((event, reason)) => letters.push(Letter::of_event(&event, reason.0)),
            }
        }
        MappedPage { page: Page { events, cursor: page.cursor }, letters, oldest, oldest_unread }
    }

    fn retry(&self) -> Retry {
        Retry::new(Side::Stead, &self.environment.status)
    }
}

fn refusal(error: CliError) -> Error {
    match error.problem_code() {
        Some("no-public-events") => Error::not_found("a type or topic of [from.stead] has no public events, or is not deployed")
            .hint("set private = true in [from.stead], or list the events in `public-events` of the manifest")
            .hint("the event of a topic is `published`"),
        Some("position-lost") => Error::from(error)
            .hint("a connector with another name starts anew, and repeats the events that are still stored"),
        _ => error.into(),
    }
}

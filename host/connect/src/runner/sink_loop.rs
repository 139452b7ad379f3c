//! Writes the pages of the feed to a sink.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    environment::Environment,
    feed::{Feed, MappedPage},
    standby::Standby,
};
use crate::{
    config::ConnectorFile,
    error::{Error, ErrorKind, Result},
    mapping::EventMapping,
    retry::Retry,
    sink::{Sink, Written},
    status::Side,
};

const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a cursor is stored that has only passed other events. A restart reads those again.
const EMPTY_PAGE_INTERVAL: Duration = Duration::from_secs(30);

/// A sink with its settings.
pub struct SinkConnector<S: Sink> {
    feed: Feed,
    system: &'static str,
    config: S::Config,
    environment: Environment,
}

/// What a connection has written.
struct Progress {
    /// The latest cursor that the sink has got.
    cursor: Option<String>,
    written_at: Instant,
    /// The events that only the sink's buffer has.
    buffered: u64,
}

impl<S: Sink> SinkConnector<S> {
    pub fn new(
        system: &'static str,
        file: &ConnectorFile,
        environment: &Environment,
    ) -> Result<Self> {
        let (mapping, config) = file.tables::<EventMapping, S::Config>()?;
        Ok(Self {
            feed: Feed::new(environment, mapping),
            system,
            config,
            environment: environment.clone(),
        })
    }

    pub async fn check_sink(&self) -> Result<Vec<String>> {
        self.limit(S::check(&self.config, &self.environment.context)).await
    }

    pub async fn check_feed(&self) -> Result<Vec<String>> {
        let (events, findings) = self.feed.sample().await?;
        self.feed.require_events(S::event_names(&self.config)?, None).await?;
        Ok([findings, S::check_events(&self.config, &events)?].concat())
    }

    /// Opens the sink again after each error that isn't fatal.
    pub async fn write_until(&self, stop: &CancellationToken) -> Result<()> {
        let mut retry = Retry::new(Side::Stead, &self.environment.status);
        let verify = self.feed.require_events(S::event_names(&self.config)?, Some(&mut retry));
        stop.run_until_cancelled(verify).await.transpose()?;
        let mut retry = Retry::new(Side::System, &self.environment.status);
        while !stop.is_cancelled() {
            let Err(error) = self.connection(&mut retry, stop).await else { break };
            match error.kind {
                ErrorKind::Fatal(_) => return Err(error),
                _ if stop.is_cancelled() => tracing::warn!("{error}"),
                ErrorKind::Transient => drop(stop.run_until_cancelled(retry.pause(&error)).await),
                ErrorKind::Fenced => {
                    self.environment.enter_standby(&error);
                    stop.run_until_cancelled(self.stand_by(&mut retry)).await.transpose()?;
                }
            }
        }
        Ok(())
    }

    /// Succeeds only after `stop`.
    async fn connection(&self, retry: &mut Retry, stop: &CancellationToken) -> Result<()> {
        let open = self.limit(S::open(&self.config, &self.environment.context));
        let Some(opened) = stop.run_until_cancelled(open).await else { return Ok(()) };
        let (mut sink, cursor) = opened?;
        let start = if cursor.is_some() { "from its stored cursor" } else { "for the first time" };
        tracing::info!("writing to {}, {start}", self.system);
        self.environment.status.lock().is_standby = false;
        retry.connected();
        let mut pages = self.feed.pages(cursor.as_deref());
        let mut progress = Progress { cursor, written_at: Instant::now(), buffered: 0 };
        let mut tick_due = Instant::now() + TICK_INTERVAL;
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return self.limit(sink.close()).await,
                () = sleep_until(tick_due) => {
                    let written = self.limit(sink.tick()).await?;
                    self.count(&mut progress, written);
                }
                page = pages.receiver.recv() => {
                    let page = page.ok_or_else(|| Error::fatal("the task that reads from Stead has panicked"))??;
                    if !progress.needs(&page) {
                        self.note_lag(&progress, &page);
                        continue;
                    }
                    self.write(&mut sink, page, &mut progress).await?;
                    retry.succeeded();
                }
            }
            tick_due = Instant::now() + TICK_INTERVAL;
        }
    }

    async fn write(
        &self,
        sink: &mut S,
        mut mapped: MappedPage,
        progress: &mut Progress,
    ) -> Result<()> {
        let Environment { context, status, dead_letters, .. } = &self.environment;
        if progress.buffered == 0 {
            status.lock().behind_since = mapped.oldest.or(mapped.oldest_unread);
        }
        progress.buffered += (mapped.page.events.len() + mapped.letters.len()) as u64;
        dead_letters.store(std::mem::take(&mut mapped.letters)).await?;
        let start = Instant::now();
        let result = self.limit(sink.write(&mapped.page, dead_letters)).await;
        match start.elapsed() {
            time if time >= context.timeout => self.feed.shrink_pages(mapped.page.events.len()),
            time if time < context.timeout / 2 && result.is_ok() => self.feed.grow_pages(),
            _ => {}
        }
        self.count(progress, result?);
        self.note_lag(progress, &mapped);
        (progress.cursor, progress.written_at) = (Some(mapped.page.cursor), Instant::now());
        Ok(())
    }

    fn count(&self, progress: &mut Progress, written: Written) {
        if written == Written::Stored && progress.buffered > 0 {
            let mut status = self.environment.status.lock();
            status.records += std::mem::take(&mut progress.buffered);
            status.behind_since = None;
        }
    }

    fn note_lag(&self, progress: &Progress, page: &MappedPage) {
        if progress.buffered == 0 {
            self.environment.status.lock().behind_since = page.oldest_unread;
        }
    }

    /// Returns when the other instance has left events unwritten for longer than a healthy one would.
    async fn stand_by(&self, retry: &mut Retry) -> Result<()> {
        let context = &self.environment.context;
        let mut standby =
            Standby::new(context.timeout.saturating_add(S::buffer_time(&self.config)));
        loop {
            match self.limit(S::stored_cursor(&self.config, context)).await {
                Ok(cursor) => {
                    retry.succeeded();
                    let has_work = match &cursor {
                        Some(cursor) => self.feed.has_event_after(cursor).await?,
                        None => true,
                    };
                    if standby.must_take_over(cursor, has_work, Instant::now()) {
                        tracing::info!(
                            "events wait, and the other instance doesn't write; taking over"
                        );
                        return Ok(());
                    }
                    tokio::time::sleep(context.timeout / 4).await;
                }
                Err(error) if error.is_fatal() => return Err(error),
                Err(error) => {
                    standby.reset();
                    retry.pause(&error).await;
                }
            }
        }
    }

    async fn limit<T>(&self, call: impl Future<Output = Result<T>>) -> Result<T> {
        self.environment.limit(self.system, call).await
    }
}

impl Progress {
    /// The first cursor is stored at once. Otherwise `start = "now"` would mean a later time after a crash.
    fn needs(&self, MappedPage { page, letters, .. }: &MappedPage) -> bool {
        let is_due = |cursor: &String| {
            *cursor != page.cursor && self.written_at.elapsed() >= EMPTY_PAGE_INTERVAL
        };
        !page.events.is_empty() || !letters.is_empty() || self.cursor.as_ref().is_none_or(is_due)
    }
}

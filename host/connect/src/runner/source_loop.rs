//! Reads and maps the chunks of a source while the sender works, and commits those that are finished.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, SystemTime},
};

use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};

use super::{
    environment::Environment,
    sender::{Delivery, Sender},
};
use crate::{
    config::ConnectorFile,
    dead_letters::Letter,
    error::{Error, ErrorKind, Result},
    format::Format,
    mapping::{OnRejection, RecordMapping},
    retry::Retry,
    source::{Chunk, Record, Source},
    status::Side,
};

/// No chunk is read while this much is unfinished: one request that is sent, and one that is ready.
const WINDOW_RECORDS_MAX: usize = 2 * Chunk::RECORDS_MAX + 1;
const WINDOW_BYTES_MAX: usize = 2 * Chunk::BYTES_MAX;
/// A read can't be cancelled, so its wait delays commits and the stop.
const READ_WAIT_MIN: Duration = Duration::from_millis(1);
const READ_WAIT_MAX: Duration = Duration::from_millis(250);
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const LAG_INTERVAL: Duration = Duration::from_secs(2);

/// A source with its settings.
pub struct SourceConnector<S: Source> {
    system: &'static str,
    config: S::Config,
    mapping: Arc<RecordMapping>,
    environment: Environment,
}

/// The chunks that the sender has yet to finish. They bound the two channels.
///
/// The window outlives a connection, so that the records of the next connection don't overtake these.
struct Window<C> {
    chunks: VecDeque<SentChunk<C>>,
    records: usize,
    bytes: usize,
    /// The checkpoints of finished chunks.
    finished: Vec<C>,
    deliveries: mpsc::UnboundedSender<Delivery>,
    reports: mpsc::UnboundedReceiver<Result<usize>>,
    environment: Environment,
    _sender: AbortOnDropHandle<()>,
}

struct SentChunk<C> {
    /// `None` if the chunk's connection is gone.
    checkpoint: Option<C>,
    records: usize,
    bytes: usize,
    read_at: SystemTime,
}

impl<S: Source> SourceConnector<S> {
    pub fn new(
        system: &'static str,
        file: &ConnectorFile,
        environment: &Environment,
    ) -> Result<Self> {
        let (config, mapping) = file.tables::<S::Config, RecordMapping>()?;
        if S::format(&config) == Format::Bytes && !mapping.field_names().is_empty() {
            return Err(file
                .invalid("[to.stead] uses a field, and the format `bytes` has none")
                .hint("use attributes, such as {@key} or {@header.NAME}"));
        }
        if let Some(conflict) = mapping.conflict(S::HAS_KEYS, S::OPERATIONS) {
            return Err(file.invalid(format!("[to.stead]: {conflict}")));
        }
        let needs_topic =
            mapping.entity_type().is_some() && mapping.on_rejection == OnRejection::DeadLetter;
        if needs_topic && file.settings.dead_letter_topic.is_none() {
            return Err(file
                .invalid("a source for a `type` needs `dead-letter-topic`: a record that an entity rejects can't be sent again")
                .hint("run `stead deploy --topic unusable`, and put dead-letter-topic = \"unusable\" at the top of the file")
                .hint("with on-rejection = \"skip\" in [to.stead], such records are only counted, and are lost"));
        }
        Ok(Self { system, config, mapping: Arc::new(mapping), environment: environment.clone() })
    }

    pub fn sender(&self) -> Sender {
        Sender {
            environment: self.environment.clone(),
            mapping: Arc::clone(&self.mapping),
            format: S::format(&self.config),
            topic_separator: S::TOPIC_SEPARATOR,
        }
    }

    pub async fn check_source(&self) -> Result<Vec<String>> {
        let findings = self.limit(S::check(&self.config, &self.environment.context)).await?;
        self.require_fields().await.map(|()| findings)
    }

    /// Fails if a template uses a field that no record can have.
    async fn require_fields(&self) -> Result<()> {
        let known = self.limit(S::field_names(&self.config, &self.environment.context)).await?;
        let Some(known) = known else { return Ok(()) };
        match self.mapping.field_names().into_iter().find(|name| !known.iter().any(|it| it == name))
        {
            Some(name) => Err(Error::config(format!(
                "[to.stead] uses {{{name}}}, which the records don't have"
            ))
            .hint(format!("their fields: {}", known.join(", ")))),
            None => Ok(()),
        }
    }

    /// Opens the source again after each error that isn't fatal.
    pub async fn read_until(&self, stop: &CancellationToken) -> Result<()> {
        let environment = &self.environment;
        let mut window = Window::new(self.sender());
        let mut retry = Retry::new(Side::System, &environment.status);
        while !stop.is_cancelled() {
            let Err(error) = self.connection(&mut window, &mut retry, stop).await else { break };
            window.forget_checkpoints();
            match error.kind {
                ErrorKind::Fatal(_) => return Err(error),
                _ if stop.is_cancelled() => tracing::warn!("{error}"),
                ErrorKind::Transient => drop(stop.run_until_cancelled(retry.pause(&error)).await),
                ErrorKind::Fenced => {
                    retry.succeeded();
                    environment.enter_standby(&error);
                    stop.run_until_cancelled(sleep(environment.context.timeout)).await;
                }
            }
            window.collect()?;
        }
        Ok(())
    }

    /// Succeeds only after `stop`.
    async fn connection(
        &self,
        window: &mut Window<S::Checkpoint>,
        retry: &mut Retry,
        stop: &CancellationToken,
    ) -> Result<()> {
        let open = async {
            self.require_fields().await?;
            self.limit(S::open(&self.config, &self.environment.context)).await
        };
        let Some(source) = stop.run_until_cancelled(open).await else { return Ok(()) };
        let mut source = source?;
        tracing::info!("reading from {}", self.system);
        self.environment.status.lock().is_standby = false;
        retry.connected();
        let mut lag_due = Instant::now() + READ_WAIT_MAX;
        while !stop.is_cancelled() || window.can_drain() {
            if window.has_room() && !stop.is_cancelled() {
                if let Some(chunk) = self.limit(source.read(window.read_wait())).await? {
                    let (records, bytes) =
                        (chunk.records.len(), chunk.records.iter().map(size).sum());
                    window.push(chunk.checkpoint, records, bytes, self.map(chunk.records));
                }
            } else if !window.wait(KEEP_ALIVE_INTERVAL).await? {
                self.limit(source.keep_alive()).await?;
            }
            window.collect()?;
            if !window.finished.is_empty() {
                self.limit(source.commit(std::mem::take(&mut window.finished))).await?;
                retry.succeeded();
            }
            if Instant::now() >= lag_due {
                let lag = self.limit(source.lag()).await?;
                self.environment.status.lock().lag = lag;
                lag_due = Instant::now() + LAG_INTERVAL;
            }
        }
        self.limit(source.close()).await
    }

    fn map(&self, records: Vec<Record>) -> Delivery {
        let (mut delivery, format) = (Delivery::default(), S::format(&self.config));
        for record in records {
            match self
                .mapping
                .map(&record, format, S::TOPIC_SEPARATOR, |line| delivery.batch.push(line))
            {
                Ok(true) => delivery.records.push(record),
                Ok(false) => {}
                Err(reason) => delivery.letters.push(Letter::of_record(&record, reason.0, None)),
            }
        }
        delivery
    }

    async fn limit<T>(&self, call: impl Future<Output = Result<T>>) -> Result<T> {
        self.environment.limit(self.system, call).await
    }
}

fn size(record: &Record) -> usize {
    let headers = record.headers.iter().map(|(name, value)| name.len() + value.len());
    record.payload.len() + record.key.as_ref().map_or(0, |key| key.len()) + headers.sum::<usize>()
}

impl<C> Window<C> {
    fn new(sender: Sender) -> Self {
        let (deliveries, queue) = mpsc::unbounded_channel();
        let (reporter, reports) = mpsc::unbounded_channel();
        Self {
            chunks: VecDeque::new(),
            records: 0,
            bytes: 0,
            finished: Vec::new(),
            deliveries,
            reports,
            environment: sender.environment.clone(),
            _sender: AbortOnDropHandle::new(tokio::spawn(sender.run(queue, reporter))),
        }
    }

    /// Chunks may be empty, so their number counts too.
    fn has_room(&self) -> bool {
        self.records.max(self.chunks.len()) < WINDOW_RECORDS_MAX && self.bytes < WINDOW_BYTES_MAX
    }

    /// Whether a connector that stops should wait for the sender.
    fn can_drain(&self) -> bool {
        !self.chunks.is_empty() && self.environment.status.lock().reaches_stead()
    }

    /// Short while a commit can be expected soon. A server may send no more until then.
    fn read_wait(&self) -> Duration {
        let age = self.chunks.front().and_then(|chunk| chunk.read_at.elapsed().ok());
        age.map_or(READ_WAIT_MAX, |age| (age / 4).clamp(READ_WAIT_MIN, READ_WAIT_MAX))
    }

    fn push(&mut self, checkpoint: C, records: usize, bytes: usize, delivery: Delivery) {
        let (checkpoint, read_at) = (Some(checkpoint), SystemTime::now());
        self.chunks.push_back(SentChunk { checkpoint, records, bytes, read_at });
        (self.records, self.bytes) = (self.records + records, self.bytes + bytes);
        self.environment.status.lock().behind_since.get_or_insert(read_at);
        // A sender that has ended has reported why.
        drop(self.deliveries.send(delivery));
    }

    /// Waits for a report of the sender. Returns whether one came in time.
    async fn wait(&mut self, wait: Duration) -> Result<bool> {
        let Ok(report) = timeout(wait, self.reports.recv()).await else { return Ok(false) };
        self.finish(report.ok_or_else(sender_panicked)??);
        Ok(true)
    }

    /// Takes the reports that have come.
    fn collect(&mut self) -> Result<()> {
        loop {
            match self.reports.try_recv() {
                Ok(report) => self.finish(report?),
                Err(mpsc::error::TryRecvError::Empty) => return Ok(()),
                Err(mpsc::error::TryRecvError::Disconnected) => return Err(sender_panicked()),
            }
        }
    }

    fn finish(&mut self, count: usize) {
        let mut status = self.environment.status.lock();
        for chunk in self.chunks.drain(..count) {
            (self.records, self.bytes) = (self.records - chunk.records, self.bytes - chunk.bytes);
            status.records += chunk.records as u64;
            self.finished.extend(chunk.checkpoint);
        }
        status.behind_since = self.chunks.front().map(|chunk| chunk.read_at);
    }

    /// A checkpoint is valid only on its own connection.
    fn forget_checkpoints(&mut self) {
        self.finished.clear();
        self.chunks.iter_mut().for_each(|chunk| chunk.checkpoint = None);
    }
}

fn sender_panicked() -> Error {
    Error::fatal("the task that sends to Stead has panicked")
}

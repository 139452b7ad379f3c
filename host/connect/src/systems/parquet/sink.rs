//! Collects pages in a file, and commits the file when it is large or old.

use std::time::Duration;

use async_trait::async_trait;
use parquet::errors::ParquetError;
use tokio::time::Instant;

use super::{
    config::ParquetConfig,
    dataset::{Dataset, inspect, newest_manifest},
    file_writer::FileWriter,
    schema::Schema,
    storage::Storage,
};
use crate::{
    context::Context,
    dead_letters::{DeadLetters, Letter},
    error::{Error, Result},
    event::Event,
    sink::{Page, Sink, Written},
};

/// The sink `[to.parquet]`.
pub struct ParquetSink {
    dataset: Dataset,
    schema: Schema,
    file_size: usize,
    file_age: Duration,
    pending: Option<PendingCommit>,
}

/// The pages since the last commit.
struct PendingCommit {
    file: FileWriter,
    cursor: String,
    due: Instant,
}

#[async_trait]
impl Sink for ParquetSink {
    type Config = ParquetConfig;

    fn buffer_time(config: &ParquetConfig) -> Duration {
        config.file_age
    }

    async fn check(config: &ParquetConfig, context: &Context) -> Result<Vec<String>> {
        let name = &config.location;
        let Some(storage) = Storage::open_existing(name)? else {
            return Ok(vec![format!("the directory {name} will be created")]);
        };
        let state = match inspect(&storage, &context.name, &config.columns).await? {
            Some(manifest) => format!("{name} has {} commits", manifest.number.0),
            None => format!("{name} has no commit yet"),
        };
        Ok([state].into_iter().chain(storage.location.warnings()).collect())
    }

    fn check_events(config: &ParquetConfig, sample: &[Event]) -> Result<Vec<String>> {
        let (schema, total) = (&config.columns, sample.len());
        let describe = |event: &Event| Some(format!("{}: {}", event.id, schema.row(event).err()?));
        let unusable: Vec<_> = sample.iter().filter_map(describe).collect();
        let mut findings = Vec::new();
        if let Some(first) = unusable.first() {
            let finding =
                format!("{} of {total} events don't fit `columns`; {first}", unusable.len());
            if unusable.len() == total {
                return Err(Error::config(finding));
            }
            findings.push(format!("warning: {finding}"));
        }
        findings.extend(schema.absent_fields(sample).map(|(column, field)| {
            format!("warning: the column {column:?} stays empty: none of {total} events has the field {field}")
        }));
        Ok(findings)
    }

    async fn stored_cursor(config: &ParquetConfig, _: &Context) -> Result<Option<String>> {
        let Some(storage) = Storage::open_existing(&config.location)? else { return Ok(None) };
        Ok(newest_manifest(&storage).await?.and_then(|manifest| manifest.cursor))
    }

    async fn open(config: &ParquetConfig, context: &Context) -> Result<(Self, Option<String>)> {
        let storage = Storage::open(&config.location)?;
        for warning in storage.location.warnings() {
            tracing::warn!("{warning}");
        }
        let dataset = Dataset::open(storage, &context.name, &config.columns).await?;
        let cursor = dataset.cursor().map(String::from);
        let sink = Self {
            dataset,
            schema: config.columns.clone(),
            file_size: config.file_size,
            file_age: config.file_age,
            pending: None,
        };
        Ok((sink, cursor))
    }

    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written> {
        let (mut file, due) = match self.pending.take() {
            Some(pending) => (pending.file, pending.due),
            None => (self.new_file()?, Instant::now() + self.file_age),
        };
        let mut letters = Vec::new();
        for event in &page.events {
            match self.schema.row(event) {
                Ok(row) => file.push(&row).map_err(encoding_error)?,
                Err(reason) => letters.push(Letter::of_event(event, reason.to_string())),
            }
        }
        dead_letters.store(letters).await?;
        self.pending = Some(PendingCommit { file, cursor: page.cursor.clone(), due });
        self.tick().await
    }

    async fn tick(&mut self) -> Result<Written> {
        let Some(pending) = &self.pending else { return Ok(Written::Stored) };
        // The first cursor is stored at once. Otherwise `start = "now"` would mean a later time after a crash.
        let is_first = self.dataset.cursor().is_none();
        if !is_first && !pending.file.is_full() && Instant::now() < pending.due {
            return Ok(Written::Buffered);
        }
        self.commit().await?;
        Ok(Written::Stored)
    }

    async fn close(mut self) -> Result<()> {
        self.commit().await
    }
}

impl ParquetSink {
    fn new_file(&self) -> Result<FileWriter> {
        FileWriter::new(&self.schema, self.file_size).map_err(encoding_error)
    }

    async fn commit(&mut self) -> Result<()> {
        let Some(PendingCommit { file, cursor, .. }) = self.pending.take() else { return Ok(()) };
        let file = file.finish().map_err(encoding_error)?;
        self.dataset.commit(file, cursor).await
    }
}

fn encoding_error(error: ParquetError) -> Error {
    Error::fatal(format!("can't encode a Parquet file: {error}"))
}

//! The interface of systems from which records come.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use stead_model::{ProducerName, ProducerSequence};

use crate::{context::Context, error::Result, format::Format};

/// A connection to a system from which records come.
///
/// The runner makes one call at a time. After an error or a timeout it drops the source and opens another, which
/// starts after the last commit and so repeats records. The runner cancels a call only if it then drops the source.
#[async_trait]
pub trait Source: Sized + Send + 'static {
    /// The table `[from.SYSTEM]`. It denies unknown keys.
    type Config: DeserializeOwned + Send + Sync + 'static;
    /// What [`Self::commit`] needs to acknowledge a chunk.
    type Checkpoint: Send + 'static;
    /// What is between the levels of a topic, for `{@topic.N}`.
    const TOPIC_SEPARATOR: char = '.';
    /// Whether a record can have a key.
    const HAS_KEYS: bool = true;
    /// All values of `{@operation}`, if records have one.
    const OPERATIONS: &'static [&'static str] = &[];

    /// The format of the payloads.
    fn format(_config: &Self::Config) -> Format {
        Format::Json
    }

    /// Tests the connection and the settings, and changes nothing. Returns one line for each finding.
    async fn check(config: &Self::Config, context: &Context) -> Result<Vec<String>>;

    /// All outermost fields that a payload can have, if the system knows them. Templates may use no others.
    async fn field_names(
        _config: &Self::Config,
        _context: &Context,
    ) -> Result<Option<Vec<String>>> {
        Ok(None)
    }

    /// Connects, and creates what the connector needs on the server.
    async fn open(config: &Self::Config, context: &Context) -> Result<Self>;

    /// Waits up to `wait` for a record, and returns it with those that have arrived too, until
    /// [`Chunk::is_full`]. A transaction may span any number of chunks.
    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Self::Checkpoint>>>;

    /// Acknowledges chunks that Stead has stored. Each chunk's checkpoint comes once, in the order of reading.
    async fn commit(&mut self, checkpoints: Vec<Self::Checkpoint>) -> Result<()>;

    /// Keeps the connection alive without reading. Called each second while Stead takes no more records.
    async fn keep_alive(&mut self) -> Result<()> {
        Ok(())
    }

    /// How far the commits are behind the system, if it can tell. Called every few seconds.
    async fn lag(&mut self) -> Result<Option<Lag>> {
        Ok(None)
    }

    /// Disconnects after the last commit, when the program stops.
    async fn close(self) -> Result<()> {
        Ok(())
    }
}

/// Records that were read together.
#[derive(Debug)]
pub struct Chunk<C> {
    /// The records, in order. May be empty if only the position has moved.
    pub records: Vec<Record>,
    /// Returned to [`Source::commit`] when these records and all earlier ones are finished.
    pub checkpoint: C,
}

impl Chunk<()> {
    /// Bounds the records of a chunk.
    pub const RECORDS_MAX: usize = 4096;
    /// A chunk ends with the record that reaches this size.
    pub const BYTES_MAX: usize = 2 << 20;

    /// Whether a chunk with this many records and bytes of payload must end.
    pub fn is_full(records: usize, bytes: usize) -> bool {
        records >= Self::RECORDS_MAX || bytes >= Self::BYTES_MAX
    }
}

/// A message, or a change of a row.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// How Stead recognizes the record if it comes again.
    pub identity: Identity,
    /// The topic, subject or table: `{@topic}` in templates.
    pub topic: Arc<str>,
    /// The message's key, or the row's primary key: `{@key}`.
    pub key: Option<Bytes>,
    /// What happened to the row, or `delete` for a tombstone: `{@operation}`.
    pub operation: Option<&'static str>,
    /// The headers: `{@header.NAME}`.
    pub headers: Vec<(String, Bytes)>,
    /// The payload. Empty for a tombstone.
    pub payload: Bytes,
    /// Set if the source can't decode the record: the reason. The record becomes a dead letter.
    pub defect: Option<String>,
}

/// How Stead recognizes a repeated record.
#[derive(Debug, Clone, Default)]
pub enum Identity {
    /// By its position. A producer's numbers rise, except where the source goes back and repeats records.
    Sequence(Arc<ProducerName>, ProducerSequence),
    /// Only by the mapping's `idempotency-key`, if it has one.
    #[default]
    None,
}

/// What a source has yet to commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lag {
    /// A number of records.
    Records(u64),
    /// Bytes of a log.
    Bytes(u64),
}

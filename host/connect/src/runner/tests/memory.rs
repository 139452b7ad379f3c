//! A source and a sink in memory. A connector finds its server by its own name.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use stead_model::ProducerSequence;

use crate::{
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    event::Event,
    sink::{Page, Sink, Written},
    source::{Chunk, Identity, Record, Source},
};

const CHUNK_RECORDS: usize = 700;

static SERVERS: Mutex<BTreeMap<String, Server>> = Mutex::new(BTreeMap::new());

pub type Server = Arc<Mutex<State>>;

#[derive(Default)]
pub struct State {
    pub payloads: Vec<Bytes>,
    /// The furthest that a source has read.
    pub read: usize,
    pub committed: usize,
    pub keep_alives: usize,
    /// The errors of the next commits.
    pub errors: VecDeque<Error>,
    pub events: Vec<Event>,
    pub cursor: Option<String>,
    /// How often a sink was opened.
    pub epoch: usize,
    /// A larger page gets no response.
    pub page_events_max: Option<usize>,
}

pub fn server(name: &str) -> Server {
    Arc::clone(SERVERS.lock().entry(name.into()).or_default())
}

pub struct MemorySource {
    server: Server,
    position: usize,
}

#[async_trait]
impl Source for MemorySource {
    type Config = IgnoredAny;
    type Checkpoint = std::ops::Range<usize>;

    async fn check(_: &Self::Config, _: &Context) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    async fn open(_: &Self::Config, context: &Context) -> Result<Self> {
        let server = server(&context.name);
        let position = server.lock().committed;
        Ok(Self { server, position })
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Self::Checkpoint>>> {
        let producer = Arc::new("memory".parse().expect("a name"));
        let record = |(number, payload): (u64, &Bytes)| Record {
            identity: Identity::Sequence(Arc::clone(&producer), ProducerSequence(number, 0)),
            payload: payload.clone(),
            ..Record::default()
        };
        let start = self.position;
        let records: Vec<_> = (0..)
            .zip(&self.server.lock().payloads)
            .skip(start)
            .take(CHUNK_RECORDS)
            .map(record)
            .collect();
        if records.is_empty() {
            tokio::time::sleep(wait).await;
            return Ok(None);
        }
        self.position += records.len();
        let mut state = self.server.lock();
        state.read = state.read.max(self.position);
        Ok(Some(Chunk { records, checkpoint: start..self.position }))
    }

    async fn commit(&mut self, checkpoints: Vec<Self::Checkpoint>) -> Result<()> {
        let mut state = self.server.lock();
        state.errors.pop_front().map_or(Ok(()), Err)?;
        for range in checkpoints {
            assert_eq!(range.start, state.committed, "commits are contiguous");
            assert!(range.end <= self.position, "a checkpoint is from this connection");
            state.committed = range.end;
        }
        Ok(())
    }

    async fn keep_alive(&mut self) -> Result<()> {
        self.server.lock().keep_alives += 1;
        Ok(())
    }
}

pub struct MemorySink {
    server: Server,
    epoch: usize,
}

#[async_trait]
impl Sink for MemorySink {
    type Config = IgnoredAny;

    async fn check(_: &Self::Config, _: &Context) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    async fn stored_cursor(_: &Self::Config, context: &Context) -> Result<Option<String>> {
        Ok(server(&context.name).lock().cursor.clone())
    }

    async fn open(_: &Self::Config, context: &Context) -> Result<(Self, Option<String>)> {
        let server = server(&context.name);
        let mut state = server.lock();
        state.epoch += 1;
        Ok((Self { server: Arc::clone(&server), epoch: state.epoch }, state.cursor.clone()))
    }

    async fn write(&mut self, page: &Page, _: &DeadLetters) -> Result<Written> {
        if self.server.lock().page_events_max.is_some_and(|max| page.events.len() > max) {
            std::future::pending::<()>().await;
        }
        let mut state = self.server.lock();
        if state.epoch != self.epoch {
            return Err(Error::fenced("another instance has opened the sink"));
        }
        state.events.extend(page.events.iter().cloned());
        state.cursor = Some(page.cursor.clone());
        Ok(Written::Stored)
    }
}

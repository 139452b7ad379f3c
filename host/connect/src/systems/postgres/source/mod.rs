//! The source: a first copy of a table, and then its changes from a logical replication slot.
//!
//! Start reading at `reader.rs`. `first_start.rs` explains why the copy fits the stream, and `state.rs` how a gap is
//! found.

mod catalog;
mod changes;
mod config;
mod copy;
mod first_start;
mod json_form;
mod pgoutput;
mod reader;
mod records;
mod replication;
mod session;
mod state;
mod subject;

use std::time::Duration;

use async_trait::async_trait;
use tokio_util::task::AbortOnDropHandle;

use self::{
    config::{Config, Operation, UnchangedValues},
    first_start::FirstStart,
    reader::{Checkpoint, Reader},
    subject::Subject,
};
use super::{database::Database, server::Server};
use crate::{
    context::Context,
    error::{Error, Result},
    source::{Chunk, Lag, Source},
};

/// An instance of a source.
pub struct PostgresSource {
    database: Database,
    subject: Subject,
    stage: Stage,
}

enum Stage {
    /// The first start may take longer than the runner allows for a call.
    Starting(AbortOnDropHandle<Result<()>>),
    Reading(Box<Reader>),
}

#[async_trait]
impl Source for PostgresSource {
    type Config = Config;
    type Checkpoint = Checkpoint;
    const OPERATIONS: &'static [&'static str] = &["insert", "update", "delete", "truncate"];

    async fn check(config: &Config, context: &Context) -> Result<Vec<String>> {
        let (database, subject) = connect(config, context).await?;
        session::replication(&database.server).await?;
        // The transaction tests the privileges for what a first start creates.
        database.run("begin").await?;
        let started = subject.create_objects(&database).await?;
        if started.is_none() {
            verify_first_start(&database, &subject).await?;
        }
        database.run("rollback").await?;
        let slot = &subject.state.slot;
        let mut findings = vec![
            format!("{} accepts the login, and allows logical replication", database.server),
            match started {
                Some(started) => {
                    format!("the slot {slot} continues at {}", started.progress.position)
                }
                None => format!("the first start creates the slot {slot}"),
            },
        ];
        findings.extend(describe_table(&subject));
        Ok(findings)
    }

    async fn field_names(config: &Config, context: &Context) -> Result<Option<Vec<String>>> {
        let (database, subject) = connect(config, context).await?;
        subject.payload_columns(&database).await.map(Some)
    }

    async fn open(config: &Config, context: &Context) -> Result<Self> {
        let (database, subject) = connect(config, context).await?;
        let stage = match subject.create_objects(&database).await? {
            Some(_) => Stage::Reading(Reader::open(&database, subject.clone()).await?.into()),
            None => {
                verify_first_start(&database, &subject).await?;
                let start =
                    FirstStart { server: database.server.clone(), subject: subject.clone() };
                Stage::Starting(AbortOnDropHandle::new(tokio::spawn(
                    async move { start.run().await },
                )))
            }
        };
        Ok(Self { database, subject, stage })
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Chunk<Checkpoint>>> {
        let start = match &mut self.stage {
            Stage::Reading(reader) => return reader.read(&self.database, wait).await,
            Stage::Starting(start) => start,
        };
        if let Ok(result) = tokio::time::timeout(wait, start).await {
            result.map_err(Error::fatal)??;
            self.stage =
                Stage::Reading(Reader::open(&self.database, self.subject.clone()).await?.into());
        }
        Ok(None)
    }

    async fn commit(&mut self, checkpoints: Vec<Checkpoint>) -> Result<()> {
        if let Stage::Reading(reader) = &mut self.stage {
            checkpoints.into_iter().for_each(|checkpoint| reader.finish(checkpoint));
        }
        self.keep_alive().await
    }

    async fn keep_alive(&mut self) -> Result<()> {
        match &mut self.stage {
            Stage::Reading(reader) => reader.keep_alive(&self.database).await,
            Stage::Starting(_) => Ok(()),
        }
    }

    async fn lag(&mut self) -> Result<Option<Lag>> {
        match &self.stage {
            Stage::Reading(reader) => reader.lag(&self.database).await.map(Some),
            // The first start has no time limit, so this request finds a server that has fallen silent.
            Stage::Starting(_) => self.database.run("select").await.map(|()| None),
        }
    }

    async fn close(mut self) -> Result<()> {
        match &mut self.stage {
            Stage::Reading(reader) => reader.store(&self.database).await,
            Stage::Starting(_) => Ok(()),
        }
    }
}

async fn connect(config: &Config, context: &Context) -> Result<(Database, Subject)> {
    let database = session::database(&Server::new(&config.server, context)?).await?;
    let subject = Subject::find(&database, &context.name, &config.selection).await?;
    Ok((database, subject))
}

/// Fails if the copy would, so that no slot is left behind that keeps WAL.
async fn verify_first_start(database: &Database, subject: &Subject) -> Result<()> {
    let publication = subject.require_publication(database).await?;
    if subject.selection.copy {
        let query = first_start::copy_query(&subject.table, &publication, &subject.selection);
        database.run(&format!("{query} limit 0")).await?;
    }
    Ok(())
}

fn describe_table(Subject { table, selection, .. }: &Subject) -> Vec<String> {
    let columns = table.columns.iter().filter(|name| selection.has_column(name));
    let columns: Vec<_> = columns.map(String::as_str).collect();
    let key = if table.key.is_empty() { "none".into() } else { table.key.join(", ") };
    let mut findings =
        vec![format!("{} has the columns {}; key: {key}", table.name, columns.join(", "))];
    if !table.has_full_identity
        && selection.operations.contains(&Operation::Update)
        && selection.unchanged_values == UnchangedValues::Refuse
    {
        findings.push(
            "without `replica identity full`, an update that keeps a value of more than about 2 kB \
             is a dead letter; see `unchanged-values`"
                .into(),
        );
    }
    findings
}

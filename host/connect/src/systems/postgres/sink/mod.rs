//! The sink: runs SQL statements for each page of events, in one transaction with the feed's cursor.

mod argument;
mod cursor_table;
mod sample;
mod script;
mod sql_text;
mod statements;

use std::{collections::BTreeSet, path::PathBuf};

use async_trait::async_trait;
use serde::Deserialize;
use stead_terminal::text_file;

use self::{
    cursor_table::{Claim, CursorRow},
    script::{Script, Statement},
    statements::{Refusal, Statements, at_line},
};
use super::{
    database::Database,
    server::{Server, ServerConfig},
};
use crate::{
    context::Context,
    dead_letters::DeadLetters,
    error::{Error, Result},
    event::Event,
    sink::{Page, Sink, Written},
};

const SQL_BYTES_MAX: u64 = 256 << 10;
/// Bounds the events whose statements are sent without waiting for a response.
const PIPELINE_EVENTS_MAX: usize = 1024;
/// Bounds the kinds of events that the log names because they have no statement.
const UNHANDLED_KINDS_MAX: usize = 64;

/// The table `[to.postgres]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Config {
    #[serde(flatten)]
    server: ServerConfig,
    sql: Option<String>,
    sql_file: Option<PathBuf>,
}

impl Config {
    fn script(&self) -> Result<Script> {
        let text = match (&self.sql, &self.sql_file) {
            (Some(text), None) => text.clone(),
            (None, Some(path)) => text_file::read_text(path, SQL_BYTES_MAX)
                .map_err(|error| Error::config(error.message))?,
            _ => return Err(Error::config("[to.postgres] needs either `sql` or `sql-file`")),
        };
        Script::parse(&text).map_err(Error::config)
    }

    async fn connect(&self, context: &Context) -> Result<(Database, CursorRow)> {
        let database = Database::connect(&Server::new(&self.server, context)?).await?;
        let row = CursorRow::new(&database, &context.name);
        Ok((database, row))
    }
}

/// The instance of a sink that may write.
pub struct PostgresSink {
    database: Database,
    row: CursorRow,
    claim: Claim,
    statements: Statements,
    /// The kinds of events without a statement that the log has named.
    unhandled: BTreeSet<String>,
}

#[async_trait]
impl Sink for PostgresSink {
    type Config = Config;

    async fn check(config: &Config, context: &Context) -> Result<Vec<String>> {
        let script = config.script()?;
        let events = script.event_names();
        let Script { setup, sections } = script;
        let (database, row) = config.connect(context).await?;
        let mut findings = vec![format!("{} accepts the login", database.server)];
        begin(&database).await?;
        row.create_table(&database).await?;
        if row.read(&database).await?.is_none() {
            run_setup(&database, &setup).await?;
            findings.push("the connector has no cursor yet".into());
        }
        Statements::prepare(&database, sections).await?;
        database.run("rollback").await?;
        findings.push(format!("the server accepts the statements for {}", events.join(", ")));
        Ok(findings)
    }

    fn event_names(config: &Config) -> Result<Vec<String>> {
        Ok(config.script()?.event_names())
    }

    fn check_events(config: &Config, sample: &[Event]) -> Result<Vec<String>> {
        Ok(sample::findings(&config.script()?, sample))
    }

    async fn stored_cursor(config: &Config, context: &Context) -> Result<Option<String>> {
        let (database, row) = config.connect(context).await?;
        Ok(row.read(&database).await?.and_then(|claim| claim.cursor))
    }

    async fn open(config: &Config, context: &Context) -> Result<(Self, Option<String>)> {
        let Script { setup, sections } = config.script()?;
        let (database, row) = config.connect(context).await?;
        row.create_table(&database).await?;
        row.end_silent_holder(&database).await?;
        // An instance whose statements are invalid fences no other, since it doesn't commit.
        begin(&database).await?;
        let claim = row.take_over(&database).await?;
        if claim.epoch == 1 {
            run_setup(&database, &setup).await?;
        }
        let statements = Statements::prepare(&database, sections).await?;
        database.run("commit").await?;
        let cursor = claim.cursor.clone();
        Ok((Self { database, row, claim, statements, unhandled: BTreeSet::new() }, cursor))
    }

    async fn write(&mut self, page: &Page, dead_letters: &DeadLetters) -> Result<Written> {
        self.log_unhandled(&page.events);
        begin(&self.database).await?;
        self.row.advance(&self.database, &self.claim, &page.cursor).await?;
        self.apply(&page.events, dead_letters).await?;
        self.database.run("commit").await?;
        self.claim.cursor = Some(page.cursor.clone());
        Ok(Written::Stored)
    }

    async fn tick(&mut self) -> Result<Written> {
        self.row.verify(&self.database, &self.claim).await?;
        Ok(Written::Stored)
    }
}

impl PostgresSink {
    /// An event without a statement is skipped, as in a view.
    fn log_unhandled(&mut self, events: &[Event]) {
        for event in events.iter().filter(|event| !self.statements.handles(event)) {
            let kind = format!("{}/{}", event.address.entity_type, event.name);
            if self.unhandled.len() < UNHANDLED_KINDS_MAX && self.unhandled.insert(kind.clone()) {
                tracing::warn!("the SQL has no header for {kind:?}, so such events are skipped");
            }
        }
    }

    /// Applies the events in groups, each behind a savepoint. A refusal undoes its group, whose earlier events then
    /// run again. Groups are small after a refusal, so that many refusals don't cause quadratic work.
    async fn apply(&self, mut events: &[Event], dead_letters: &DeadLetters) -> Result<()> {
        let Self { database, statements, .. } = self;
        let mut group_size = PIPELINE_EVENTS_MAX;
        let mut are_types_verified = false;
        database.run("savepoint events").await?;
        while let Some(first) = events.first() {
            let (group, rest) = events.split_at(group_size.min(events.len()));
            let Some(Refusal { index, reason }) = statements.apply(database, group).await? else {
                database.run("release events; savepoint events").await?;
                (events, group_size) = (rest, PIPELINE_EVENTS_MAX.min(2 * group_size));
                continue;
            };
            database.run("rollback to events").await?;
            if !std::mem::replace(&mut are_types_verified, true) {
                statements.verify_types(database).await?;
            }
            if index == 0 {
                dead_letters.refuse(first, reason).await?;
                events = events.split_at(1).1;
            }
            group_size = index.max(1);
        }
        Ok(())
    }
}

/// Begins a transaction that a frozen instance can't keep open. Deferred constraints are checked at once, since a
/// failed commit would not tell which event has caused it.
async fn begin(database: &Database) -> Result<()> {
    let timeout_ms = database.server.timeout.as_millis();
    let sql = format!(
        "begin; set local idle_in_transaction_session_timeout = {timeout_ms}; \
         set local statement_timeout = {timeout_ms}; set local lock_timeout = {}; \
         set constraints all immediate",
        timeout_ms * 3 / 4
    );
    database.run(&sql).await
}

async fn run_setup(database: &Database, setup: &[Statement]) -> Result<()> {
    for statement in setup {
        database.run(&statement.sql).await.map_err(|error| at_line(error, statement))?;
    }
    Ok(())
}

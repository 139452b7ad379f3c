//! The replication slot of a source, and its row in the table of sources.
//!
//! The row outlives the slot, and its position is stored before the slot is confirmed. So a slot that is missing, or
//! ahead of the row, proves that changes are lost.

use postgres_protocol::escape::escape_literal;
use tokio_postgres::types::{Oid, PgLsn};

use crate::{
    error::{Error, Result},
    systems::postgres::database::{Database, field},
};

const COLUMNS: &str = "connector text primary key, table_id oid, start_position pg_lsn, \
    position pg_lsn, copy_rows bigint, copied_rows bigint";

/// The names of what a source has in the database.
#[derive(Debug, Clone)]
pub struct State {
    /// The name of the slot.
    pub slot: String,
    /// The quoted name of the table that has the first copy.
    pub copy_table: String,
    /// The quoted name of the table of sources.
    table: String,
    /// The connector's name, as a literal.
    connector: String,
}

/// How far a source has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Stead has all transactions that committed before this position.
    pub position: PgLsn,
    /// The rows of the first copy that Stead has, until it has all.
    pub copied_rows: Option<i64>,
}

/// The row of a source that has its slot and its copy.
#[derive(Debug, Clone, Copy)]
pub struct Started {
    /// The table whose changes the source reads.
    pub table_id: Oid,
    /// Where the slot was created. The copy has exactly the transactions before it.
    pub start_position: PgLsn,
    /// The size of the first copy.
    pub copy_rows: i64,
    pub progress: Progress,
}

impl State {
    pub fn new(database: &Database, connector: &str) -> Self {
        let name = connector.replace('-', "_");
        Self {
            slot: format!("stead_{name}"),
            copy_table: database.state_table(&format!("copy_{name}")),
            table: database.state_table("sources"),
            connector: escape_literal(connector),
        }
    }

    pub async fn create_table(&self, database: &Database) -> Result<()> {
        database.create_state_table(&self.table, COLUMNS).await
    }

    /// Returns the row of a source that has started. Fails if the slot doesn't continue from it.
    pub async fn load(&self, database: &Database) -> Result<Option<Started>> {
        // Another instance may be at work. It writes the row first, and a started row has a slot.
        let was_started = matches!(self.read(database).await?, Some(Some(_)));
        let sql = "select confirmed_flush_lsn, wal_status is not distinct from 'lost' \
            from pg_replication_slots where slot_name = $1::text::name";
        let slot = database.row(sql, &[&self.slot]).await?;
        let started = match (self.read(database).await?, &slot) {
            (None, Some(_)) => return Err(self.foreign_slot()),
            (Some(Some(started)), _) if was_started => started,
            _ => return Ok(None),
        };
        let Some(slot) = slot else { return Err(self.gap("does not exist any more")) };
        if field(&slot, 1)? {
            return Err(self.gap("was invalidated, as by max_slot_wal_keep_size"));
        }
        if field::<Option<PgLsn>>(&slot, 0)?.is_none_or(|at| at > started.progress.position) {
            return Err(self.gap("was advanced or created again by another program"));
        }
        Ok(Some(started))
    }

    /// The outer `None` means that there is no row.
    async fn read(&self, database: &Database) -> Result<Option<Option<Started>>> {
        let sql = format!(
            "select position, table_id, start_position, copy_rows, copied_rows from {} where connector = {}",
            self.table, self.connector
        );
        let Some(row) = database.row(&sql, &[]).await? else { return Ok(None) };
        let Some(position) = field(&row, 0)? else { return Ok(Some(None)) };
        Ok(Some(Some(Started {
            table_id: field(&row, 1)?,
            start_position: field(&row, 2)?,
            copy_rows: field::<Option<i64>>(&row, 3)?.unwrap_or_default(),
            progress: Progress { position, copied_rows: field(&row, 4)? },
        })))
    }

    /// The statement that writes the row of a source that has not started, and then returns a row. An earlier attempt
    /// to start fails after it, since its snapshot lacks this write.
    pub fn attempt_statement(&self) -> String {
        format!(
            "insert into {} as s (connector) values ({}) on conflict (connector) \
             do update set position = null where s.position is null returning 1",
            self.table, self.connector
        )
    }

    /// The statement that makes the source a started one.
    pub fn start_statement(&self, table_id: Oid, position: PgLsn) -> String {
        self.update(&format!(
            "table_id = {table_id}, start_position = '{position}', position = '{position}'"
        ))
    }

    /// The statement that notes a copy which waits for Stead.
    pub fn copy_statement(&self) -> String {
        self.update(&format!(
            "copied_rows = 0, copy_rows = (select count(*) from {})",
            self.copy_table
        ))
    }

    /// Stores progress. That of an instance which has lost the slot is still true, but may be behind.
    pub async fn store(&self, database: &Database, start: PgLsn, progress: Progress) -> Result<()> {
        let update = self.update(
            "position = greatest(position, $2), copied_rows = case \
             when copied_rows is not null and $3::bigint is not null then greatest(copied_rows, $3) end",
        );
        let sql = format!("{update} and start_position = $1 returning 1");
        let row = database.row(&sql, &[&start, &progress.position, &progress.copied_rows]).await?;
        row.map(drop)
            .ok_or_else(|| database.server.lost(format!("the row in {} was deleted", self.table)))
    }

    fn update(&self, assignments: &str) -> String {
        format!("update {} set {assignments} where connector = {}", self.table, self.connector)
    }

    /// How an operator makes the source start again.
    pub fn restart_hint(&self) -> String {
        format!(
            "to start again, with a new copy of all rows, drop the slot {} if it exists, and run \
             `delete from {} where connector = {}`",
            self.slot, self.table, self.connector
        )
    }

    fn gap(&self, cause: &str) -> Error {
        Error::fatal(format!("the replication slot {} {cause}, so changes may be lost", self.slot))
            .hint(self.restart_hint())
    }

    fn foreign_slot(&self) -> Error {
        let Self { slot, table, .. } = self;
        Error::fatal(format!("the replication slot {slot} exists, but {table} has no row for it"))
            .hint("if another connector uses the slot, give this one another name")
            .hint(format!("otherwise run `select pg_drop_replication_slot('{slot}')`"))
    }
}

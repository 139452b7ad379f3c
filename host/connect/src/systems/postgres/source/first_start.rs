//! The first start of a source: creates the slot, and copies the table as it was at the slot's position.
//!
//! The slot's snapshot ends with its connection, and Stead can't take back rows of a broken copy. So the copy first
//! goes into a table, in one transaction with the source's row. Until that commits, Stead has got nothing, and another
//! attempt starts with a new slot.

use postgres_protocol::escape::{escape_identifier, escape_literal};
use tokio_postgres::types::PgLsn;

use super::{
    catalog::{Publication, Table},
    config::Selection,
    replication::Replication,
    session,
    subject::Subject,
};
use crate::{
    error::{Error, Result},
    systems::postgres::{database::Database, server::Server},
};

/// The first column of the copy, which numbers its rows from 1.
pub const ROW_NUMBER: &str = "\"stead row number\"";

/// An attempt to start.
pub struct FirstStart {
    pub server: Server,
    pub subject: Subject,
}

impl FirstStart {
    /// Returns when the source has started, also if another instance has done it. Takes as long as the table needs.
    pub async fn run(&self) -> Result<()> {
        let mut replication = session::replication(&self.server).await?;
        if !self.begin_attempt(&mut replication).await? {
            return Ok(());
        }
        let (position, snapshot) = self.create_slot(&mut replication).await?;
        let database = session::database(&self.server).await?;
        let begin = "begin isolation level repeatable read; set transaction snapshot";
        // The snapshot is gone if this instance was silent for the timeout.
        let imported = database.run(&format!("{begin} {}", escape_literal(&snapshot))).await;
        imported.map_err(Error::transient)?;
        database.run(&format!("select pg_advisory_xact_lock({})", self.copy_lock())).await?;
        let table = Table::find(&database, &self.subject.selection.table).await?;
        database.run(&self.subject.state.start_statement(table.id, position)).await?;
        let copy = match self.subject.selection.copy {
            true => self.copy_statements(&database, &table).await?,
            false => String::new(),
        };
        // With the commit in the same request, the server finishes the copy without the connector.
        let finished = database.client.batch_execute(&format!("{copy} commit")).await;
        finished.map_err(|error| self.server.failure(&error))
    }

    /// Returns false if the source has started. The lock belongs to the session that drops and creates the slot, so an
    /// instance that has lost the lock can do neither.
    async fn begin_attempt(&self, replication: &mut Replication) -> Result<bool> {
        let slot = escape_literal(&self.subject.state.slot);
        if replication.query(&format!("select pg_try_advisory_lock(hashtext({slot}))")).await?
            != ["t"]
        {
            return Err(Error::fenced(format!("another instance is creating the slot {slot}")));
        }
        let is_idle = format!("select pg_try_advisory_xact_lock({})", self.copy_lock());
        if replication.query(&is_idle).await? != ["t"] {
            return Err(Error::fenced(
                "the server is still making the first copy for another instance",
            ));
        }
        if replication.query(&self.subject.state.attempt_statement()).await?.is_empty() {
            return Ok(false);
        }
        let drop_remains = format!(
            "drop table if exists {}; select pg_drop_replication_slot(slot_name) \
             from pg_replication_slots where slot_name = {slot} and database = current_database()",
            self.subject.state.copy_table
        );
        replication.query(&drop_remains).await?;
        Ok(true)
    }

    /// The key of the lock that shows a running copy, which can outlive its instance.
    fn copy_lock(&self) -> String {
        format!("hashtext({}), 1", escape_literal(&self.subject.state.slot))
    }

    async fn create_slot(&self, replication: &mut Replication) -> Result<(PgLsn, String)> {
        let slot = &self.subject.state.slot;
        tracing::info!(
            "creating the replication slot {slot}, which waits for running transactions"
        );
        replication.query("set lock_timeout = 0").await?;
        let command = format!(
            "CREATE_REPLICATION_SLOT {} LOGICAL pgoutput EXPORT_SNAPSHOT",
            escape_identifier(slot)
        );
        if let [_, position, snapshot, ..] = replication.slow_query(&command).await?.as_slice()
            && let Ok(position) = position.parse()
        {
            return Ok((position, snapshot.clone()));
        }
        Err(self.server.lost("the new slot has no position"))
    }

    async fn copy_statements(&self, database: &Database, table: &Table) -> Result<String> {
        let publication = self.subject.require_publication(database).await?;
        let query = copy_query(table, &publication, &self.subject.selection);
        // This locks the table and its partitions against rewrites, and needs only the privileges of the copy.
        database.run(&format!("select from {} limit 0", table.own_rows())).await?;
        verify_not_rewritten(database, table).await?;
        let copy = &self.subject.state.copy_table;
        tracing::info!("copying {} into {copy}", table.name);
        Ok(format!(
            "create table {copy} as {query}; create index on {copy} ({ROW_NUMBER}); analyze {copy} ({ROW_NUMBER}); {};",
            self.subject.state.copy_statement()
        ))
    }
}

/// The query for the rows and columns that the stream would have, in the order of the key.
pub fn copy_query(table: &Table, publication: &Publication, selection: &Selection) -> String {
    let is_published =
        |name: &&String| publication.columns.as_ref().is_none_or(|all| all.contains(name));
    let is_needed = |name: &&String| selection.has_column(name) || table.key.contains(name);
    let columns = table.columns.iter().filter(is_published).filter(is_needed);
    let columns: String = columns.map(|name| format!(", {}", escape_identifier(name))).collect();
    let key: Vec<_> = table.key.iter().map(|name| escape_identifier(name)).collect();
    let order = if key.is_empty() { String::new() } else { format!("order by {}", key.join(", ")) };
    let filter = publication.row_filter.as_deref().unwrap_or("true");
    format!(
        "select row_number() over ({order}) as {ROW_NUMBER}{columns} from {} where {filter}",
        table.own_rows()
    )
}

/// A table that was truncated or rewritten after the snapshot looks empty in it.
async fn verify_not_rewritten(database: &Database, table: &Table) -> Result<()> {
    let sql = "select exists (select from pg_class where relkind = 'r' \
        and (oid = $1 or oid in (select relid from pg_partition_tree($1::oid))) \
        and relfilenode is distinct from pg_relation_filenode(oid))";
    match database.value(sql, &[&table.id]).await? {
        true => Err(database.server.lost(format!("{} was rewritten before its copy", table.name))),
        false => Ok(()),
    }
}

//! The table with the cursors of sinks. The lock on a sink's row makes its instances write in turn.

use crate::{
    error::{Error, Result},
    systems::postgres::database::{Database, field},
};

const COLUMNS: &str = "connector text primary key, cursor text, epoch bigint not null, \
    updated_at timestamptz not null default now()";

/// A sink's row.
pub struct CursorRow {
    table: String,
    connector: String,
}

/// The right to write, until another instance takes over.
pub struct Claim {
    /// Counts the times that an instance has taken over, from 1.
    pub epoch: i64,
    /// The stored cursor.
    pub cursor: Option<String>,
}

impl CursorRow {
    pub fn new(database: &Database, connector: &str) -> Self {
        Self { table: database.state_table("cursors"), connector: connector.into() }
    }

    pub async fn create_table(&self, database: &Database) -> Result<()> {
        database.create_state_table(&self.table, COLUMNS).await
    }

    /// Reads the row without a lock.
    pub async fn read(&self, database: &Database) -> Result<Option<Claim>> {
        if !database.has_table(&self.table).await? {
            return Ok(None);
        }
        let sql = format!("select epoch, cursor from {} where connector = $1", self.table);
        database.row(&sql, &[&self.connector]).await?.as_ref().map(claim).transpose()
    }

    /// Ends the session of an instance that has locked the row and then fell silent.
    ///
    /// `idle_in_transaction_session_timeout` ends most such sessions, but none that has received half of a request.
    pub async fn end_silent_holder(&self, database: &Database) -> Result<()> {
        let sql = format!(
            "select count(pg_terminate_backend(a.pid)) from pg_stat_activity a \
             join {} c on c.xmax = a.backend_xid and c.connector = $1 \
             where a.application_name = current_setting('application_name') \
             and a.usename = session_user and a.wait_event_type = 'Client' \
             and a.state_change < clock_timestamp() - make_interval(secs => $2)",
            self.table
        );
        let seconds = database.server.timeout.as_secs_f64();
        if database.value::<i64>(&sql, &[&self.connector, &seconds]).await? > 0 {
            tracing::warn!("ended the session of a silent instance that had locked the cursor");
        }
        Ok(())
    }

    /// Fences all other instances when the transaction commits.
    pub async fn take_over(&self, database: &Database) -> Result<Claim> {
        let sql = format!(
            "insert into {} as c (connector, epoch) values ($1, 1) \
             on conflict (connector) do update set epoch = c.epoch + 1 returning epoch, cursor",
            self.table
        );
        claim(&database.wait(database.client.query_one(&sql, &[&self.connector])).await?)
    }

    /// Locks the row and sets its cursor, if the row is still as in the claim.
    pub async fn advance(&self, database: &Database, claim: &Claim, cursor: &str) -> Result<()> {
        let sql = format!(
            "update {} set cursor = $4, updated_at = now() \
             where connector = $1 and epoch = $2 and cursor is not distinct from $3 returning 1",
            self.table
        );
        let row =
            database.row(&sql, &[&self.connector, &claim.epoch, &claim.cursor, &cursor]).await?;
        row.map(drop).ok_or_else(|| self.fenced())
    }

    /// Fails if another instance has taken over.
    pub async fn verify(&self, database: &Database, claim: &Claim) -> Result<()> {
        let sql = format!("select from {} where connector = $1 and epoch = $2", self.table);
        let row = database.row(&sql, &[&self.connector, &claim.epoch]).await?;
        row.map(drop).ok_or_else(|| self.fenced())
    }

    fn fenced(&self) -> Error {
        Error::fenced(format!("another instance has taken over the cursor in {}", self.table))
    }
}

fn claim(row: &tokio_postgres::Row) -> Result<Claim> {
    Ok(Claim { epoch: field(row, 0)?, cursor: field(row, 1)? })
}

//! Reads the table that has the first copy. Its rows never change, so any instance can continue at any row.

use std::pin::pin;

use futures::TryStreamExt as _;
use stead_model::ProducerSequence;
use tokio_postgres::{SimpleQueryMessage, SimpleQueryRow};

use super::{
    catalog::{self, Table},
    config::Operation,
    first_start::ROW_NUMBER,
    pgoutput::Cell,
    records::{Field, RecordBuilder},
};
use crate::{
    error::{Error, Result},
    source::{Chunk, Record},
    systems::postgres::database::Database,
};

/// The rows of the first request. Later ones adapt to the size of the rows.
const FIRST_REQUEST_ROWS: usize = 64;

/// A place in the copy.
pub struct CopyReader {
    table: String,
    /// The rows before the next one.
    pub rows_read: i64,
    request_rows: usize,
}

impl CopyReader {
    pub fn new(table: &str, rows_read: i64) -> Self {
        Self { table: table.into(), rows_read, request_rows: FIRST_REQUEST_ROWS }
    }

    /// The columns of the copy of a table.
    pub async fn fields(&self, database: &Database, original: &Table) -> Result<Vec<Field>> {
        let sql = format!("select * from {}", self.table);
        // The slot's previous owner may just have finished the copy, and dropped its table.
        let statement =
            database.wait(database.client.prepare(&sql)).await.map_err(Error::transient)?;
        let mut fields = Vec::new();
        for column in statement.columns().iter().skip(1) {
            let name = column.name().to_owned();
            let form = catalog::json_form(database, column.type_().oid()).await?;
            fields.push(Field {
                is_key: original.key.contains(&name),
                is_identity: false,
                name,
                form,
            });
        }
        Ok(fields)
    }

    /// The next records, or none at the end.
    pub async fn read(
        &mut self,
        database: &Database,
        builder: &RecordBuilder,
    ) -> Result<Vec<Record>> {
        let sql = format!(
            "select * from {} where {ROW_NUMBER} > {} order by {ROW_NUMBER} limit {}",
            self.table, self.rows_read, self.request_rows
        );
        let read = async {
            let mut messages = pin!(database.client.simple_query_raw(&sql).await?);
            let (mut records, mut bytes) = (Vec::new(), 0);
            while !Chunk::is_full(records.len(), bytes)
                && let Some(message) = messages.try_next().await?
            {
                let SimpleQueryMessage::Row(row) = message else { continue };
                self.rows_read += 1;
                // Numbers that begin with 0 come before those of all transactions.
                let number = ProducerSequence(0, self.rows_read.unsigned_abs());
                let record = builder.row(number, Operation::Insert, &cells(&row)?);
                bytes += record.payload.len();
                records.push(record);
            }
            Ok(records)
        };
        // Another instance may have finished the copy, and dropped its table.
        let records = database.wait(read).await.map_err(Error::transient)?;
        self.request_rows = (2 * records.len()).clamp(1, Chunk::RECORDS_MAX);
        Ok(records)
    }
}

fn cells(row: &SimpleQueryRow) -> Result<Vec<Cell<'_>>, tokio_postgres::Error> {
    (1..row.len()).map(|index| Ok(row.try_get(index)?.map_or(Cell::Null, Cell::Text))).collect()
}

/// Drops a copy that Stead has. A frozen instance may still lock it, which must not hold up the stream.
pub async fn drop_table(database: &Database, table: &str) {
    let sql = format!("set local lock_timeout = '500ms'; drop table if exists {table}");
    if let Err(error) = database.run(&sql).await {
        tracing::warn!("could not drop {table}, which the next start tries again: {error}");
    }
}

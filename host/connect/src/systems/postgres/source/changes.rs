//! Follows the transactions of the replication stream, and numbers their changes.

use stead_model::ProducerSequence;
use tokio_postgres::types::PgLsn;

use super::{
    catalog::{self, Table},
    config::Operation,
    pgoutput::{Column, Message},
    records::{Field, RecordBuilder},
    replication::MESSAGE_BYTES_MAX,
};
use crate::{
    error::{Error, Result},
    source::Record,
    systems::postgres::database::Database,
};

/// A place in the stream.
pub struct Changes {
    /// All transactions that committed before this position have been read.
    pub position: PgLsn,
    /// Inside a transaction, the number of its next change: the position of the commit, and an index. The change's own
    /// position would not do: transactions overlap, and the rows of a `COPY` share positions.
    next_number: Option<ProducerSequence>,
}

impl Changes {
    pub fn new(position: PgLsn) -> Self {
        Self { position, next_number: None }
    }

    /// Appends the records of a message about `table`.
    pub fn accept(
        &mut self,
        message: Message<'_>,
        table: &Table,
        builder: &RecordBuilder,
        records: &mut Vec<Record>,
    ) -> Result<()> {
        let is_selected = |operation| builder.selection.operations.contains(&operation);
        match message {
            Message::Begin { commit_position } => {
                self.next_number = Some(ProducerSequence(commit_position, 0));
            }
            Message::Commit { end_position } => {
                self.next_number = None;
                self.position = self.position.max(end_position.into());
            }
            Message::KeepAlive { position } if self.next_number.is_none() => {
                self.position = self.position.max(position.into());
            }
            Message::Change { table: id, change } if id == table.id => {
                builder.change(self.take_number()?, change, records);
            }
            Message::Oversized { table: id, operation } if id == table.id => {
                let number = self.take_number()?;
                let reason = format!("the change has more than {} MiB", MESSAGE_BYTES_MAX >> 20);
                records.extend(
                    is_selected(operation).then(|| builder.defective(number, operation, reason)),
                );
            }
            Message::Truncate { tables } if tables.contains(&table.id) => {
                let (number, operation) = (self.take_number()?, Operation::Truncate);
                let reason = format!(
                    "{} was truncated, and PostgreSQL doesn't tell which rows it had; \
                     to ignore this, leave \"truncate\" out of `operations`",
                    table.name
                );
                records.extend(
                    is_selected(operation).then(|| builder.defective(number, operation, reason)),
                );
            }
            Message::KeepAlive { .. }
            | Message::Change { .. }
            | Message::Oversized { .. }
            | Message::Truncate { .. }
            | Message::Relation { .. }
            | Message::Name => {}
        }
        Ok(())
    }

    fn take_number(&mut self) -> Result<ProducerSequence> {
        let Some(next) = &mut self.next_number else {
            return Err(Error::fatal("the replication stream has a change outside a transaction"));
        };
        let number = *next;
        next.1 += RecordBuilder::NUMBERS_PER_CHANGE;
        Ok(number)
    }
}

/// The fields for the columns that the stream announces. With a full identity, the stream doesn't tell the key.
pub async fn fields(
    database: &Database,
    table: &Table,
    has_full_identity: bool,
    columns: Vec<Column>,
) -> Result<Vec<Field>> {
    let marks_key = !has_full_identity && columns.iter().any(|column| column.is_identity);
    // A part of the key would give different rows the same key.
    let has_whole_key =
        table.key.iter().all(|key| columns.iter().any(|column| column.name == *key));
    let mut fields = Vec::new();
    for Column { name, type_id, is_identity } in columns {
        let is_key =
            if marks_key { is_identity } else { has_whole_key && table.key.contains(&name) };
        fields.push(Field {
            form: catalog::json_form(database, type_id).await?,
            name,
            is_key,
            is_identity,
        });
    }
    Ok(fields)
}

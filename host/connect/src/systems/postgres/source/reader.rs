//! A source that has the slot: reads the rest of the first copy, then the stream, and confirms what Stead has.

use std::{sync::Arc, time::Duration};

use stead_model::ProducerName;
use tokio::time::Instant;

use super::{
    changes::{self, Changes},
    copy::{self, CopyReader},
    pgoutput::{self, Message},
    records::RecordBuilder,
    replication::{Replication, StreamData},
    session,
    state::{Progress, Started},
    subject::Subject,
};
use crate::{
    error::{Error, Result},
    source::{Chunk, Lag, Record},
    systems::postgres::database::Database,
};

/// How often the server hears from the connector, and how often progress is stored while records come.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// How often the position is stored while the table is idle. Each write moves the WAL, and so causes the next one.
const IDLE_STORE_INTERVAL: Duration = Duration::from_secs(10);
/// How long a chunk waits for further messages after its first.
const LINGER: Duration = Duration::from_millis(2);

/// The end of a chunk.
pub struct Checkpoint {
    progress: Progress,
    has_records: bool,
}

/// The owner of the slot.
pub struct Reader {
    subject: Subject,
    started: Started,
    replication: Replication,
    builder: RecordBuilder,
    /// Set until the first copy has been read.
    copy: Option<CopyReader>,
    changes: Changes,
    /// What Stead has.
    finished: Progress,
    /// What the source's row has. Only this is confirmed to the slot.
    stored: Progress,
    store_due: Instant,
    status_due: Instant,
    /// How long the connector has waited for the stream since its last message.
    silence: Duration,
}

impl Reader {
    /// Takes the slot. The stream waits in the socket while the copy is read, so the slot also guards the copy.
    pub async fn open(database: &Database, subject: Subject) -> Result<Self> {
        let mut replication = session::replication(&database.server).await?;
        let system = replication.query("IDENTIFY_SYSTEM").await?;
        let position = subject.require_started(database).await?.progress.position;
        replication.start(&subject.state.slot, &subject.publication, position).await?;
        // Until now, another instance or program could move the slot.
        let started = subject.require_started(database).await?;
        let copied_rows = started.progress.copied_rows;
        let copy = copied_rows.map(|rows| CopyReader::new(&subject.state.copy_table, rows));
        let fields = match &copy {
            Some(copy) => copy.fields(database, &subject.table).await?,
            None => {
                copy::drop_table(database, &subject.state.copy_table).await;
                Vec::new()
            }
        };
        let builder = RecordBuilder {
            producer: Arc::new(producer(&subject, &system, &started)?),
            table: subject.table.name.as_str().into(),
            selection: subject.selection.clone(),
            fields,
        };
        Ok(Self {
            subject,
            started,
            replication,
            builder,
            copy,
            changes: Changes::new(started.progress.position),
            finished: started.progress,
            stored: started.progress,
            store_due: Instant::now(),
            status_due: Instant::now(),
            silence: Duration::ZERO,
        })
    }

    pub async fn read(
        &mut self,
        database: &Database,
        wait: Duration,
    ) -> Result<Option<Chunk<Checkpoint>>> {
        self.keep_alive(database).await?;
        let before = self.progress();
        let records = match &mut self.copy {
            Some(copy) => copy.read(database, &self.builder).await?,
            None => self.read_stream(database, wait.min(STATUS_INTERVAL)).await?,
        };
        if records.is_empty() {
            self.end_copy()?;
        }
        let checkpoint = Checkpoint { progress: self.progress(), has_records: !records.is_empty() };
        let has_moved = checkpoint.has_records || checkpoint.progress != before;
        Ok(has_moved.then_some(Chunk { records, checkpoint }))
    }

    /// Notes that Stead has the records up to the checkpoint.
    pub fn finish(&mut self, Checkpoint { progress, has_records }: Checkpoint) {
        if has_records || progress.copied_rows != self.finished.copied_rows {
            self.store_due = self.store_due.min(Instant::now() + STATUS_INTERVAL);
        }
        self.finished = progress;
    }

    /// Stores the progress and reports to the server, if either is due.
    pub async fn keep_alive(&mut self, database: &Database) -> Result<()> {
        // A server that shuts down closes this connection first, and then waits for the replication to end.
        if database.client.is_closed() {
            return Err(database.server.lost("the connection is closed"));
        }
        let now = Instant::now();
        if now >= self.store_due {
            self.store(database).await
        } else if now >= self.status_due {
            self.send_status().await
        } else {
            Ok(())
        }
    }

    /// Stores the progress, and confirms it to the slot.
    pub async fn store(&mut self, database: &Database) -> Result<()> {
        let Subject { state, table, .. } = &self.subject;
        if self.finished != self.stored {
            self.subject.require_publication(database).await?;
            state.store(database, self.started.start_position, self.finished).await?;
            if self.stored.copied_rows.is_some() && self.finished.copied_rows.is_none() {
                tracing::info!(
                    "Stead has the first copy of {}: {} rows",
                    table.name,
                    self.started.copy_rows
                );
                copy::drop_table(database, &state.copy_table).await;
            }
            self.stored = self.finished;
        }
        self.store_due = Instant::now() + IDLE_STORE_INTERVAL;
        self.send_status().await
    }

    pub async fn lag(&self, database: &Database) -> Result<Lag> {
        let sql = "select greatest(pg_current_wal_flush_lsn() - $1::pg_lsn, 0)::bigint";
        let bytes: i64 = database.value(sql, &[&self.finished.position]).await?;
        Ok(match self.finished.copied_rows {
            Some(copied) => Lag::Records(self.started.copy_rows.abs_diff(copied)),
            None => Lag::Bytes(bytes.unsigned_abs()),
        })
    }

    async fn send_status(&mut self) -> Result<()> {
        // The next call may come a little less than an interval later.
        self.status_due = Instant::now() + STATUS_INTERVAL / 2;
        self.replication.confirm(self.stored.position, !self.silence.is_zero()).await
    }

    fn progress(&self) -> Progress {
        Progress {
            position: self.changes.position,
            copied_rows: self.copy.as_ref().map(|copy| copy.rows_read),
        }
    }

    fn end_copy(&mut self) -> Result<()> {
        match self.copy.take() {
            Some(copy) if copy.rows_read != self.started.copy_rows => {
                let state = &self.subject.state;
                Err(Error::fatal(format!("the rows of {} were changed", state.copy_table))
                    .hint(state.restart_hint()))
            }
            _ => Ok(()),
        }
    }

    async fn read_stream(&mut self, database: &Database, wait: Duration) -> Result<Vec<Record>> {
        let start = Instant::now();
        let mut deadline = start + wait;
        let (mut records, mut messages, mut bytes) = (Vec::new(), 0, 0);
        // Messages are counted, so that those of other tables can't prolong the call. One may have two records.
        while !Chunk::is_full(messages.max(records.len() + 1), bytes)
            && let Some(data) = self.replication.next(deadline).await?
        {
            let (message, length) = match &data {
                StreamData::Whole(data) => (pgoutput::decode(data), data.len()),
                StreamData::Oversized(head) => (pgoutput::decode_head(head), head.len()),
            };
            self.accept(database, message.map_err(Error::fatal)?, &mut records).await?;
            (messages, bytes) = (messages + 1, bytes + length);
            deadline = deadline.min(Instant::now() + LINGER);
        }
        self.silence = if messages == 0 { self.silence + start.elapsed() } else { Duration::ZERO };
        // A WAL sender that is busy reads requests for a reply only after half of its timeout.
        if self.silence > 2 * database.server.timeout {
            return Err(database.server.lost("no response on the replication connection"));
        }
        Ok(records)
    }

    async fn accept(
        &mut self,
        database: &Database,
        message: Message<'_>,
        records: &mut Vec<Record>,
    ) -> Result<()> {
        let table = &self.subject.table;
        match message {
            Message::Relation { table: id, has_full_identity, columns } if id == table.id => {
                self.builder.fields =
                    changes::fields(database, table, has_full_identity, columns).await?;
                Ok(())
            }
            message => self.changes.accept(message, table, &self.builder, records),
        }
    }
}

/// Positions start again in another cluster, and may do so after a restore. A new start has a new slot position.
fn producer(subject: &Subject, system: &[String], started: &Started) -> Result<ProducerName> {
    let system_id = system.first().map_or("", String::as_str);
    let start = u64::from(started.start_position);
    let name =
        format!("{}/postgres/{system_id}/{}/{start:x}", subject.connector, subject.state.slot);
    name.parse().map_err(Error::fatal)
}

//! Reads and converts rows on a thread of its own, while earlier rows are sent.

use stead_client::{Batch, Line, LineBody, LineIdentity, LineTarget};
use stead_files::import::{Mapping, Message, Row, Rows};
use stead_model::{EntityType, ProducerName, ProducerSequence};
use stead_terminal::CliError;
use tokio::sync::mpsc;

/// Bounds the memory of a chunk's rows, which may have much that isn't sent.
const ROW_BYTES_MAX: usize = 8 << 20;

/// Where the rows go.
pub struct Receiver {
    /// The type or the topic.
    pub entity_type: EntityType,
    /// `None` for a topic.
    pub command: Option<String>,
    pub producer: ProducerName,
}

/// Consecutive rows, about as many as one request takes.
#[derive(Default)]
pub struct Chunk {
    pub entries: Vec<Entry>,
    /// A line for each entry that was unsent at first.
    pub batch: Batch,
}

/// A row, and what has become of it.
pub struct Entry {
    pub row: Row,
    pub state: RowState,
}

pub enum RowState {
    /// The row has no outcome yet.
    Unsent,
    Imported,
    AlreadyImported,
    /// The row doesn't fit the command, or the node or the entity has rejected it, for this reason.
    Rejected(String),
}

/// The chunks of a file. At most three are in memory.
pub struct Chunks(mpsc::Receiver<Result<Chunk, CliError>>);

impl Chunks {
    /// Starts the thread, which ends when the chunks are dropped.
    pub fn read(mut rows: Rows, mut mapping: Mapping, receiver: Receiver) -> Self {
        let (sender, chunks) = mpsc::channel(1);
        std::thread::spawn(move || {
            loop {
                let chunk = read_chunk(&mut rows, &mut mapping, &receiver);
                let has_more = chunk.as_ref().is_ok_and(|chunk| !chunk.entries.is_empty());
                if sender.blocking_send(chunk).is_err() || !has_more {
                    break;
                }
            }
        });
        Self(chunks)
    }

    /// The next chunk. Only an empty chunk marks the end, so that a panic of the thread can't pass for the end.
    pub async fn next(&mut self) -> Result<Option<Chunk>, CliError> {
        let chunk = self
            .0
            .recv()
            .await
            .ok_or_else(|| CliError::failed("the file's reader has failed"))??;
        Ok((!chunk.entries.is_empty()).then_some(chunk))
    }
}

fn read_chunk(
    rows: &mut Rows,
    mapping: &mut Mapping,
    receiver: &Receiver,
) -> Result<Chunk, CliError> {
    let (mut chunk, mut bytes) = (Chunk::default(), 0);
    while chunk.entries.len() < Batch::REQUEST_LINES_MAX
        && !chunk.batch.is_full()
        && bytes < ROW_BYTES_MAX
    {
        let Some(row) = rows.read()? else { break };
        let state = match mapping.convert(&row)? {
            Ok(message) => {
                chunk.batch.push(&receiver.line(row.line, &message));
                RowState::Unsent
            }
            Err(reason) => RowState::Rejected(reason),
        };
        bytes += row.bytes();
        chunk.entries.push(Entry { row, state });
    }
    Ok(chunk)
}

impl Receiver {
    /// The row's line in the file is its number for the producer.
    fn line<'a>(&'a self, number: u64, message: &'a Message) -> Line<'a> {
        let (name, id) = (self.entity_type.as_str(), message.id.as_str());
        Line {
            target: match &self.command {
                Some(command) => LineTarget::Entity { entity_type: name, id, command },
                None => LineTarget::Topic { topic: name, key: Some(id) },
            },
            body: message.body.as_deref().map_or(LineBody::Empty, LineBody::Json),
            identity: LineIdentity::Sequence(&self.producer, ProducerSequence(number, 0)),
        }
    }
}

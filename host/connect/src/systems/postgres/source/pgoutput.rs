//! Decodes the messages of logical replication: version 1 of the protocol of `pgoutput`, with values as text.

use bytes::{Buf, TryGetError};
use tokio_postgres::types::Oid;

use super::config::Operation;

/// Two positions, and the server's clock.
const WAL_HEADER_BYTES: usize = 24;

/// A message of the replication stream.
#[derive(Debug, PartialEq, Eq)]
pub enum Message<'a> {
    /// The server has sent all transactions that committed before this position.
    KeepAlive { position: u64 },
    /// The start of a committed transaction.
    Begin { commit_position: u64 },
    /// The end of a transaction, and the position behind its commit.
    Commit { end_position: u64 },
    /// The columns that the following changes of a table have.
    Relation { table: Oid, has_full_identity: bool, columns: Vec<Column> },
    /// A change of a row.
    Change { table: Oid, change: Change<'a> },
    /// A change of a row that was too large to read.
    Oversized { table: Oid, operation: Operation },
    /// A `TRUNCATE` of these tables.
    Truncate { tables: Vec<Oid> },
    /// The name of a type or of a replication origin.
    Name,
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub type_id: Oid,
    /// Whether the column belongs to the replica identity, so that deletes have its value.
    pub is_identity: bool,
}

/// A change of a row. An old row has nulls in the columns outside the replica identity.
#[derive(Debug, PartialEq, Eq)]
pub enum Change<'a> {
    Insert { new: Vec<Cell<'a>> },
    Update { old: Option<Vec<Cell<'a>>>, new: Vec<Cell<'a>> },
    Delete { old: Vec<Cell<'a>> },
}

/// The value of a column in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cell<'a> {
    Null,
    /// A large (TOASTed) value that an update didn't change. The WAL doesn't have it.
    Unchanged,
    Text(&'a str),
}

/// The server sent something that the protocol doesn't have.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replication stream has a message that is {0}")]
pub struct MalformedMessage(&'static str);

impl From<TryGetError> for MalformedMessage {
    fn from(_: TryGetError) -> Self {
        Self("too short")
    }
}

/// Decodes the content of a `CopyData` message.
pub fn decode(mut input: &[u8]) -> Result<Message<'_>, MalformedMessage> {
    match input.try_get_u8()? {
        b'k' => Ok(Message::KeepAlive { position: input.try_get_u64()? }),
        b'w' => {
            take(&mut input, WAL_HEADER_BYTES)?;
            decode_output(&mut input)
        }
        _ => Err(MalformedMessage("of an unknown kind")),
    }
}

/// Decodes the first bytes of a message that was too large to read.
pub fn decode_head(mut input: &[u8]) -> Result<Message<'_>, MalformedMessage> {
    take(&mut input, 1 + WAL_HEADER_BYTES)?;
    let operation = match input.try_get_u8()? {
        b'I' => Operation::Insert,
        b'U' => Operation::Update,
        b'D' => Operation::Delete,
        _ => return Err(MalformedMessage("too large")),
    };
    Ok(Message::Oversized { table: input.try_get_u32()?, operation })
}

fn decode_output<'a>(input: &mut &'a [u8]) -> Result<Message<'a>, MalformedMessage> {
    Ok(match input.try_get_u8()? {
        b'B' => Message::Begin { commit_position: input.try_get_u64()? },
        b'C' => {
            take(input, 9)?; // Flags, and the position of the commit.
            Message::Commit { end_position: input.try_get_u64()? }
        }
        b'R' => {
            let (table, _schema, _name) = (input.try_get_u32()?, name(input)?, name(input)?);
            let has_full_identity = input.try_get_u8()? == b'f';
            Message::Relation { table, has_full_identity, columns: columns(input)? }
        }
        kind @ (b'I' | b'U' | b'D') => {
            Message::Change { table: input.try_get_u32()?, change: change(kind, input)? }
        }
        b'T' => {
            let (count, _options) = (input.try_get_u32()?, input.try_get_u8()?);
            let tables = (0..count).map(|_| input.try_get_u32()).collect::<Result<_, _>>()?;
            Message::Truncate { tables }
        }
        b'Y' | b'O' => Message::Name,
        _ => return Err(MalformedMessage("of an unknown kind")),
    })
}

fn columns(input: &mut &[u8]) -> Result<Vec<Column>, MalformedMessage> {
    let count = input.try_get_u16()?;
    let column = |_| {
        let is_identity = input.try_get_u8()? & 1 == 1;
        let name = name(input)?.to_owned();
        let (type_id, _modifier) = (input.try_get_u32()?, input.try_get_i32()?);
        Ok(Column { name, type_id, is_identity })
    };
    (0..count).map(column).collect()
}

fn change<'a>(kind: u8, input: &mut &'a [u8]) -> Result<Change<'a>, MalformedMessage> {
    let (label, first) = (input.try_get_u8()?, row(input)?);
    Ok(match (kind, label) {
        (b'I', b'N') => Change::Insert { new: first },
        (b'U', b'N') => Change::Update { old: None, new: first },
        (b'U', b'K' | b'O') => {
            take(input, 1)?;
            Change::Update { old: Some(first), new: row(input)? }
        }
        (b'D', b'K' | b'O') => Change::Delete { old: first },
        _ => return Err(MalformedMessage("an unknown kind of change")),
    })
}

fn row<'a>(input: &mut &'a [u8]) -> Result<Vec<Cell<'a>>, MalformedMessage> {
    let count = input.try_get_u16()?;
    let cell = |_| match input.try_get_u8()? {
        b'n' => Ok(Cell::Null),
        b'u' => Ok(Cell::Unchanged),
        b't' => {
            let length = input.try_get_u32()? as usize;
            text(take(input, length)?).map(Cell::Text)
        }
        _ => Err(MalformedMessage("not in the text format")),
    };
    (0..count).map(cell).collect()
}

fn name<'a>(input: &mut &'a [u8]) -> Result<&'a str, MalformedMessage> {
    let length = input.iter().position(|byte| *byte == 0).unwrap_or(input.len());
    let name = take(input, length)?;
    take(input, 1)?;
    text(name)
}

fn text(bytes: &[u8]) -> Result<&str, MalformedMessage> {
    str::from_utf8(bytes).map_err(|_| MalformedMessage("not in UTF-8"))
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], MalformedMessage> {
    input.split_off(..length).ok_or(MalformedMessage("too short"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wal_data(output: &[u8]) -> Vec<u8> {
        [b"w".as_slice(), &[0; 24], output].concat()
    }

    const UPDATE: &[u8] = b"U\0\0\0\x09K\0\x02t\0\0\0\x017nN\0\x02t\0\0\0\x018u";

    #[test]
    fn update_has_the_old_key_and_unchanged_values() {
        let (old, new) =
            (vec![Cell::Text("7"), Cell::Null], vec![Cell::Text("8"), Cell::Unchanged]);
        let change = Change::Update { old: Some(old), new };
        assert_eq!(decode(&wal_data(UPDATE)), Ok(Message::Change { table: 9, change }));
    }

    #[test]
    fn every_truncated_message_is_an_error() {
        let relation = b"R\0\0\0\x09public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff";
        for message in [wal_data(UPDATE), wal_data(relation)] {
            assert!(decode(&message).is_ok());
            assert!((0..message.len()).all(|length| decode(&message[..length]).is_err()));
        }
    }
}

//! The stored form of a copy: a checkpoint, and a log of what has changed since.
//!
//! A commit appends one row to the log. When the log is larger than the checkpoint, the next commits each add a chunk of a
//! new checkpoint. So all writes are sequential, and no commit waits for a whole checkpoint.
//!
//! Each row is a format byte, a CRC-32C of the row's key and content, and the content in postcard.

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use stead_crdt::{ChunkCursor, Delta, Roster, State, StateLoader, VersionVector};

use crate::{CollectionOptions, Commit, Row, Storage, StorageError, messages::encode};

const FORMAT: u8 = 1;
const CHECKPOINT: Row = (0, 0, 0);
/// The rows `(CHUNKS, generation, index)`.
const CHUNKS: u8 = 1;
/// The rows `(LOG, number, 0)`.
const LOG: u8 = 2;
/// The chunks in one commit, while nothing else can be committed.
const CHUNKS_AT_ONCE: usize = 16;

/// Everything that a node keeps.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Durable {
    pub state: State,
    pub roster: Roster,
    /// The dots that a majority of the nodes was seen to have. It has the epoch of the state.
    pub confirmed: VersionVector,
}

/// A change in the log.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    /// An encoded [`Delta`].
    Delta(Bytes),
    Roster(Roster),
    Confirmed(VersionVector),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Checkpoint {
    generation: u64,
    /// The size of its chunks.
    bytes: u64,
    /// The first row of the log that the checkpoint doesn't include.
    log_start: u64,
    roster: Roster,
    confirmed: VersionVector,
}

/// A checkpoint that is being written.
struct NextCheckpoint {
    checkpoint: Checkpoint,
    state: State,
    cursor: ChunkCursor,
    index: u64,
}

/// What a node finds when it starts.
#[derive(Default)]
pub(crate) struct Loaded {
    pub durable: Durable,
    /// The version of the checkpoint.
    pub base: VersionVector,
    /// The deltas since then.
    pub deltas: Vec<(Delta, Bytes)>,
}

/// Writes and reads the rows.
pub(crate) struct Store {
    pub storage: Box<dyn Storage>,
    options: CollectionOptions,
    checkpoint: Checkpoint,
    next: Option<NextCheckpoint>,
    log_end: u64,
    /// The size of the log since the latest checkpoint began.
    log_bytes: u64,
}

impl Durable {
    /// Takes a later roster. Returns whether the state has entered its epoch.
    pub fn adopt(&mut self, roster: Roster) -> bool {
        assert!(roster.version > self.roster.version, "rosters are adopted in order");
        self.enter(roster)
    }

    /// Takes any roster. The log can't record that of an earlier version.
    pub fn enter(&mut self, roster: Roster) -> bool {
        let has_advanced = roster.advance(&mut self.state);
        self.confirmed.enter(self.state.version().epoch());
        self.roster = roster;
        has_advanced
    }
}

impl Store {
    pub fn new(storage: Box<dyn Storage>, options: CollectionOptions) -> Self {
        let checkpoint = Checkpoint::default();
        Self { storage, options, checkpoint, next: None, log_end: 0, log_bytes: 0 }
    }

    /// Reads the checkpoint and replays the log.
    pub fn load(&mut self) -> Result<Loaded, StorageError> {
        let mut loaded = Loaded::default();
        if let Some((checkpoint, _)) = self.read::<Checkpoint>(CHECKPOINT)? {
            let (roster, confirmed) = (checkpoint.roster.clone(), checkpoint.confirmed.clone());
            let state = self.load_state(checkpoint.generation)?;
            loaded.base = state.version().clone();
            loaded.durable = Durable { state, roster, confirmed };
            self.checkpoint = checkpoint;
        }
        self.log_end = self.checkpoint.log_start;
        while let Some((records, bytes)) = self.read::<Vec<Record>>((LOG, self.log_end, 0))? {
            for record in records {
                loaded.replay(record).ok_or_else(|| damaged((LOG, self.log_end, 0)))?;
            }
            self.log_end += 1;
            self.log_bytes += bytes as u64;
        }
        Ok(loaded)
    }

    fn load_state(&self, generation: u64) -> Result<State, StorageError> {
        let (mut loader, mut row) = (StateLoader::default(), (CHUNKS, generation, 0));
        loop {
            let (chunk, _) = self.read(row)?.ok_or_else(|| damaged(row))?;
            if let Some(state) = loader.push(chunk) {
                return Ok(state);
            }
            row.2 += 1;
        }
    }

    /// The content of a row, and its size.
    fn read<T: DeserializeOwned>(&self, row: Row) -> Result<Option<(T, usize)>, StorageError> {
        let Some(bytes) = self.storage.get(row)? else { return Ok(None) };
        let content = match bytes.split_first_chunk::<5>() {
            Some(([FORMAT, sum @ ..], content)) if *sum == checksum(row, content) => content,
            _ => return Err(damaged(row)),
        };
        Ok(Some((postcard::from_bytes(content).map_err(|_| damaged(row))?, bytes.len())))
    }

    /// Whether commits are needed even without records.
    pub fn is_checkpointing(&self) -> bool {
        self.next.is_some()
    }

    /// Appends records, which lead to `durable`. With `drops_log`, a checkpoint begins even if the log is small.
    pub fn append(
        &mut self,
        records: &[Record],
        durable: &Durable,
        drops_log: bool,
    ) -> Result<(), StorageError> {
        let mut commit = Commit::default();
        if !records.is_empty() {
            let (row, value) = seal((LOG, self.log_end, 0), &records);
            self.log_end += 1;
            self.log_bytes += value.len() as u64;
            commit.puts.push((row, value));
        }
        self.add_chunk(&mut commit);
        let is_long = self.log_bytes > self.checkpoint.bytes.max(self.options.log_bytes_min as u64);
        if self.next.is_none() && (is_long || drops_log) {
            self.begin_checkpoint(durable);
        }
        if commit.puts.is_empty() { Ok(()) } else { self.storage.commit(commit) }
    }

    /// Stores what doesn't follow from the log.
    pub fn replace(&mut self, durable: &Durable) -> Result<(), StorageError> {
        self.begin_checkpoint(durable);
        while self.next.is_some() {
            let mut commit = Commit::default();
            (0..CHUNKS_AT_ONCE).for_each(|_| self.add_chunk(&mut commit));
            self.storage.commit(commit)?;
        }
        Ok(())
    }

    fn begin_checkpoint(&mut self, Durable { state, roster, confirmed }: &Durable) {
        let checkpoint = Checkpoint {
            generation: self.checkpoint.generation + 1,
            bytes: 0,
            log_start: self.log_end,
            roster: roster.clone(),
            confirmed: confirmed.clone(),
        };
        let (state, cursor) = (state.clone(), ChunkCursor::default());
        (self.next, self.log_bytes) =
            (Some(NextCheckpoint { checkpoint, state, cursor, index: 0 }), 0);
    }

    /// Adds the next chunk, if a checkpoint is being written. The last chunk replaces the previous checkpoint.
    fn add_chunk(&mut self, commit: &mut Commit) {
        let Some(mut next) = self.next.take() else { return };
        let Checkpoint { generation, log_start, .. } = next.checkpoint;
        let chunk = next.state.chunk(&next.cursor, self.options.chunk_bytes);
        let (row, value) = seal((CHUNKS, generation, next.index), &chunk);
        next.checkpoint.bytes += value.len() as u64;
        next.index += 1;
        commit.puts.push((row, value));
        if let Some(cursor) = chunk.next() {
            self.next = Some(NextCheckpoint { cursor: cursor.clone(), ..next });
            return;
        }
        commit.puts.push(seal(CHECKPOINT, &next.checkpoint));
        // An interrupted checkpoint may have left further chunks of this generation.
        let (earlier, further) = ((CHUNKS, 0, 0), (CHUNKS, generation, next.index));
        commit.removals = vec![earlier..(CHUNKS, generation, 0), further..(LOG, log_start, 0)];
        self.checkpoint = next.checkpoint;
    }
}

impl Loaded {
    fn replay(&mut self, record: Record) -> Option<()> {
        match record {
            Record::Delta(bytes) => {
                let delta: Delta = postcard::from_bytes(&bytes).ok()?;
                let state = &mut self.durable.state;
                state.version().includes(delta.context()).then(|| state.apply(&delta))?;
                self.deltas.push((delta, bytes));
            }
            Record::Roster(roster) => _ = self.durable.adopt(roster),
            Record::Confirmed(confirmed) => self.durable.confirmed = confirmed,
        }
        Some(())
    }
}

fn seal(row: Row, content: &impl Serialize) -> (Row, Vec<u8>) {
    let content = encode(content);
    (row, [&[FORMAT][..], &checksum(row, &content), &content].concat())
}

fn checksum(row: Row, content: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(&encode(&row)), content).to_be_bytes()
}

fn damaged(row: Row) -> StorageError {
    StorageError::Damaged(format!("the row {row:?} is missing or has changed"))
}

#[cfg(test)]
mod tests;

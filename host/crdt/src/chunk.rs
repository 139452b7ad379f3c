//! A state in parts of limited size: for checkpoints, backups, and nodes that are far behind.

use std::{ops::Bound, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{Dot, State, VersionVector, entry::Entry};

/// The approximate size of an encoded entry without its texts.
const ENTRY_BYTES: usize = 40;

/// Consecutive entries of one collection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Chunk {
    version: VersionVector,
    heads: Vec<Dot>,
    history: u128,
    collection: Arc<str>,
    /// The first key may have begun in the previous chunk.
    keys: Vec<(Arc<str>, Vec<Entry>)>,
    next: Option<ChunkCursor>,
}

/// Where a chunk begins. The default is the beginning of the state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkCursor {
    collection: Arc<str>,
    key: Arc<str>,
    /// The number of the key's entries in earlier chunks.
    offset: u32,
}

/// Builds a state from its chunks.
#[derive(Default)]
pub struct StateLoader(State);

impl Chunk {
    /// Where the next chunk begins, unless this is the last one.
    #[must_use]
    pub fn next(&self) -> Option<&ChunkCursor> {
        self.next.as_ref()
    }

    /// The version of the whole state.
    #[must_use]
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    /// The history of the whole state.
    #[must_use]
    pub fn history(&self) -> u128 {
        self.history
    }
}

impl State {
    /// The chunk at a cursor. Its last entry may exceed `bytes_max`.
    #[must_use]
    pub fn chunk(&self, cursor: &ChunkCursor, bytes_max: usize) -> Chunk {
        let later = (Bound::Included(&*cursor.collection), Bound::Unbounded);
        let mut collections = self.collections.range::<_, str>(later);
        let mut chunk = Chunk {
            version: self.version.clone(),
            heads: self.heads.clone(),
            history: self.history,
            collection: Arc::default(),
            keys: Vec::new(),
            next: None,
        };
        let Some((collection, keys)) = collections.next() else { return chunk };
        chunk.collection = Arc::clone(collection);
        let (mut bytes, mut skipped) = (0, cursor.offset as usize);
        for (key, entries) in keys.entries.iter_from(Bound::Included(&cursor.key)) {
            let fitting = entries.iter().skip(skipped).take_while(|entry| {
                let has_room = bytes < bytes_max;
                bytes += ENTRY_BYTES + entry.text_bytes();
                has_room
            });
            let taken: Vec<_> = fitting.cloned().collect();
            let end = std::mem::take(&mut skipped) + taken.len();
            bytes += key.len();
            chunk.keys.push((Arc::clone(key), taken));
            if end < entries.len() {
                let (collection, key) = (Arc::clone(collection), Arc::clone(key));
                let offset = u32::try_from(end).expect("the entries are in memory");
                return Chunk { next: Some(ChunkCursor { collection, key, offset }), ..chunk };
            }
        }
        let next = collections.next().map(|(name, _)| Arc::clone(name));
        let next = next.map(|collection| ChunkCursor { collection, ..ChunkCursor::default() });
        Chunk { next, ..chunk }
    }
}

impl StateLoader {
    /// Adds the next chunk. Returns the state after its last chunk.
    pub fn push(&mut self, chunk: Chunk) -> Option<State> {
        let Chunk { version, heads, history, collection, keys, next } = chunk;
        for (key, mut added) in keys {
            self.0.edit(&collection, &key, |entries| match entries.is_empty() {
                true => *entries = added,
                false => entries.append(&mut added),
            });
        }
        (self.0.version, self.0.heads, self.0.history) = (version, heads, history);
        next.is_none().then(|| std::mem::take(&mut self.0))
    }
}

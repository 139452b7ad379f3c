//! Dots, which identify updates, and version vectors, which are sets of dots.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

/// After an update, so many epochs begin until its writer is folded.
pub const EPOCHS_TO_FOLD: u32 = 3;

/// One process of a node in one epoch. A copied or restored directory can't reuse a dot, because each start has a new id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Writer {
    /// The epoch.
    pub epoch: u32,
    /// A random number.
    pub id: u64,
}

/// Identifies an update.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Dot {
    /// Who made the update.
    pub writer: Writer,
    /// Counts the writer's updates, from 1.
    pub number: u64,
}

/// The dots that a copy has seen.
///
/// | epochs | are | the copy |
/// |---|---|---|
/// | its own, and the one before | open | lists the last dot of each writer |
/// | all earlier ones | closed | has all their dots, and lists none |
/// | all before the latest closed one | also folded | has merged their writers' parts of each counter |
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionVector {
    epoch: u32,
    last: BTreeMap<Writer, u64>,
}

impl Dot {
    /// Whether a copy in this epoch has all dots of the dot's epoch.
    pub(crate) fn is_closed_in(self, epoch: u32) -> bool {
        self.writer.epoch.saturating_add(2) <= epoch
    }

    /// Whether a copy in this epoch also has all updates that were concurrent with the dot.
    pub(crate) fn is_folded_in(self, epoch: u32) -> bool {
        self.writer.epoch.saturating_add(EPOCHS_TO_FOLD) <= epoch
    }
}

impl VersionVector {
    /// The dots of the epochs that are closed in this epoch.
    #[must_use]
    pub fn new(epoch: u32) -> Self {
        Self { epoch, last: BTreeMap::new() }
    }

    /// The epoch in which the copy writes; 0 if there is no copy.
    #[must_use]
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    /// The number of the last dot of a writer in an open epoch; 0 if there is none.
    #[must_use]
    pub fn last(&self, writer: Writer) -> u64 {
        self.last.get(&writer).copied().unwrap_or(0)
    }

    /// The last dot of each writer in an open epoch.
    pub fn dots(&self) -> impl ExactSizeIterator<Item = Dot> + '_ {
        self.last.iter().map(|(writer, number)| Dot { writer: *writer, number: *number })
    }

    /// Whether the dot was seen.
    #[must_use]
    pub fn contains(&self, dot: Dot) -> bool {
        dot.is_closed_in(self.epoch) || dot.number <= self.last(dot.writer)
    }

    /// Whether all dots of the other vector were seen.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.epoch <= self.epoch && other.dots().all(|dot| self.contains(dot))
    }

    /// The number of dots in open epochs that the other vector lacks.
    #[must_use]
    pub fn count_missing_in(&self, other: &Self) -> u64 {
        let missing = self.dots().filter(|dot| !other.contains(*dot));
        missing.map(|dot| dot.number - other.last(dot.writer)).sum()
    }

    /// Adds a dot, and all earlier dots of its writer.
    pub fn add(&mut self, dot: Dot) {
        if !self.contains(dot) {
            self.last.insert(dot.writer, dot.number);
        }
    }

    /// Moves to a later epoch, and forgets the writers that are closed in it.
    pub fn enter(&mut self, epoch: u32) {
        assert!(epoch >= self.epoch, "epochs don't go back");
        self.epoch = epoch;
        self.last.retain(|writer, _| !Dot { writer: *writer, number: 0 }.is_closed_in(epoch));
    }

    /// Extends a copy's history by the dots that the next epoch closes.
    pub(crate) fn next_history(&self, history: u128) -> u128 {
        let closing: Vec<_> = self.dots().filter(|dot| dot.is_closed_in(self.epoch + 1)).collect();
        xxh3_128(&postcard::to_stdvec(&(history, closing)).expect("plain data"))
    }

    /// Extends a copy's history by all dots.
    pub(crate) fn final_history(&self, history: u128) -> u128 {
        xxh3_128(&postcard::to_stdvec(&(history, self)).expect("plain data"))
    }
}

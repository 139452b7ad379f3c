//! Deltas: the changes that one writer has made at once.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    Dot, VersionVector, Writer, counter,
    entry::{self, Entry},
};

/// Consecutive updates of one writer. A copy applies all of them or none, and only after all that the writer had seen.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// What the writer had seen before. The writer has this vector's epoch.
    pub(crate) context: VersionVector,
    pub(crate) writer_id: u64,
    pub(crate) time_ms: u64,
    /// The changes of each update. The updates have the dots that follow the writer's dot in `context`.
    pub(crate) updates: Vec<Vec<Change>>,
}

/// The change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Change {
    pub collection: Arc<str>,
    pub key: Arc<str>,
    /// Of these entries, those that the writer had seen are removed.
    pub removes: Scope,
    pub adds: Vec<Entry>,
}

/// Some entries of a key. The lists are sorted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scope {
    Key,
    Field(Arc<str>),
    Elements(Vec<OwnedElement>),
    /// The totals of the change's own writer in these fields.
    OwnTotals(Vec<Option<Arc<str>>>),
}

/// A field, and a member of a set.
type OwnedElement = (Option<Arc<str>>, Option<Arc<str>>);

impl Delta {
    /// What a copy must have seen before it applies the delta.
    #[must_use]
    pub fn context(&self) -> &VersionVector {
        &self.context
    }

    /// When the delta was made, by its writer's clock.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// The dot of the last update.
    #[must_use]
    pub fn last_dot(&self) -> Dot {
        self.dot(self.updates.len())
    }

    /// The dot of the `nth` update, from 1.
    pub(crate) fn dot(&self, nth: usize) -> Dot {
        let writer = Writer { epoch: self.context.epoch(), id: self.writer_id };
        Dot { writer, number: self.context.last(writer) + nth as u64 }
    }

    /// The collection and the key of each change.
    pub fn keys(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>)> {
        self.updates.iter().flatten().map(|change| (&change.collection, &change.key))
    }
}

impl Scope {
    /// Whether an entry is in the scope of the update with this dot.
    pub fn has(&self, entry: &Entry, dot: Dot) -> bool {
        match self {
            Self::Key => true,
            Self::Field(field) => entry.field.as_ref() == Some(field),
            Self::Elements(elements) => elements
                .binary_search_by(|(field, member)| {
                    (field.as_deref(), member.as_deref()).cmp(&entry.element())
                })
                .is_ok(),
            Self::OwnTotals(fields) => {
                entry.is_total()
                    && entry.dot.writer == dot.writer
                    && fields.binary_search(&entry.field).is_ok()
            }
        }
    }
}

impl Change {
    /// Applies the change of the update with this dot, in a delta with this context.
    pub fn apply(&self, entries: &mut Vec<Entry>, dot: Dot, context: &VersionVector) {
        entries.retain(|entry| {
            let is_removed = self.removes.has(entry, dot)
                && (entry.dot.writer == dot.writer || context.contains(entry.dot))
                && (!entry.is_total() || counter::can_remove(dot, entry));
            !is_removed
        });
        self.adds.iter().for_each(|added| entry::insert(entries, added.clone()));
        counter::remove_orphaned_resets(entries);
    }
}

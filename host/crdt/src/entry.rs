//! The entries of a key.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{
    Dot,
    request_record::{Completion, RequestRecord},
};

/// The `expires_at` of an entry that doesn't expire.
pub(crate) const NEVER: u64 = 0;

/// What one update has left in a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The field, if the key is a map.
    pub field: Option<Arc<str>>,
    pub content: Content,
    pub dot: Dot,
    /// A hybrid clock: milliseconds times 65,536, and above the times of the entries that the update has seen.
    pub time: u64,
    /// Milliseconds since 1970, or [`NEVER`]. An element expires when its latest entry does.
    pub expires_at: u64,
}

/// The texts are canonical JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    /// The sum of one writer's increments of a counter, from the dot with the number `since` on.
    Total {
        since: u64,
        amount: i128,
    },
    /// A deletion of a counter has seen a part of a total.
    Reset(Box<Reset>),
    Flag(bool),
    Register(Arc<str>),
    MultiValue(Arc<str>),
    Member(Arc<str>),
    Request(Box<RequestRecord>),
    Completion(Completion),
}

/// A writer's total, as a deletion has seen it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reset {
    pub through: Dot,
    pub amount: i128,
}

/// A field, and a member of a set. The entries of one element are updates of the same thing.
pub(crate) type Element<'a> = (Option<&'a str>, Option<&'a str>);

impl Entry {
    pub fn element(&self) -> Element<'_> {
        (self.field.as_deref(), self.member().map(|member| &**member))
    }

    pub fn member(&self) -> Option<&Arc<str>> {
        if let Content::Member(member) = &self.content { Some(member) } else { None }
    }

    pub fn reset(&self) -> Option<&Reset> {
        if let Content::Reset(reset) = &self.content { Some(reset) } else { None }
    }

    pub fn record(&self) -> Option<&RequestRecord> {
        if let Content::Request(record) = &self.content { Some(record) } else { None }
    }

    pub fn is_total(&self) -> bool {
        matches!(self.content, Content::Total { .. })
    }

    /// Identifies the entry in its key. A key's entries are in this order.
    pub fn identity(&self) -> (Element<'_>, Dot, Option<Dot>) {
        (self.element(), self.dot, self.reset().map(|reset| reset.through))
    }

    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_at != NEVER && self.expires_at <= now_ms
    }

    /// The size of the field's name and the JSON value.
    pub fn text_bytes(&self) -> usize {
        let value = match &self.content {
            Content::Register(text) | Content::MultiValue(text) | Content::Member(text) => {
                text.len()
            }
            Content::Request(record) => record.memory_bytes(),
            Content::Reset(_) => size_of::<Reset>(),
            Content::Total { .. } | Content::Flag(_) | Content::Completion(_) => 0,
        };
        self.field.as_deref().map_or(0, str::len) + value
    }

    /// The approximate memory, with the overhead of allocations.
    pub fn memory_bytes(&self) -> usize {
        let text_bytes = self.text_bytes();
        size_of::<Self>() + text_bytes + if text_bytes > 0 { 32 } else { 0 }
    }
}

/// Splits a key's entries by element.
pub(crate) fn elements(entries: &[Entry]) -> impl Iterator<Item = &[Entry]> {
    entries.chunk_by(|a, b| a.element() == b.element())
}

/// The entries of one element.
pub(crate) fn find<'a>(entries: &'a [Entry], element: Element<'_>) -> &'a [Entry] {
    let (_, rest) = entries.split_at(entries.partition_point(|entry| entry.element() < element));
    rest.split_at(rest.partition_point(|entry| entry.element() == element)).0
}

/// Adds an entry at its place, unless the key has it.
pub(crate) fn insert(entries: &mut Vec<Entry>, entry: Entry) {
    if let Err(at) = entries.binary_search_by(|other| other.identity().cmp(&entry.identity())) {
        entries.insert(at, entry);
    }
}

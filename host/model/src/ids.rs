//! Typed numbers and hashes: ids, indexes, terms and timestamps.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl $name {
            /// The number.
            #[must_use]
            pub const fn get(self) -> $inner {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// The number of a partition. Entity partitions count from 0; the metadata partition has the next
    /// number after them.
    PartitionId(u16)
}
number! {
    /// The number of an entity's event: dense, from 1, never reused. 0 means "before the first event".
    SequenceNumber(u64)
}
number! {
    /// The index of an entry in its partition's log: dense, from 1. 0 means "before the first entry".
    LogIndex(u64)
}
number! {
    /// A Raft term of a partition.
    Term(u64)
}
number! {
    /// Milliseconds since the Unix epoch, by the clock of the node that took the time.
    TimestampMs(u64)
}
number! {
    /// The version of an entity type: 1 for the first deployment, one more for each deployment of
    /// different code.
    TypeVersion(u32)
}

impl Term {
    /// Whether the term follows a restore. A restore adds the seconds since 1970, which no number of elections reaches.
    #[must_use]
    pub fn follows_restore(self) -> bool {
        self.0 >= 1_000_000_000
    }
}

impl SequenceNumber {
    /// Returns the next number.
    ///
    /// # Panics
    /// On overflow: after 580,000 years at a million events per second.
    #[must_use]
    pub fn next(self) -> Self {
        self.plus(1)
    }

    /// Adds `count` to the number.
    ///
    /// # Panics
    /// On overflow, like [`Self::next`].
    #[must_use]
    pub fn plus(self, count: u64) -> Self {
        Self(self.0.checked_add(count).expect("sequence numbers do not run out"))
    }
}

impl LogIndex {
    /// Returns the next index.
    ///
    /// # Panics
    /// On overflow, like [`SequenceNumber::next`].
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("log indexes do not run out"))
    }
}

impl TimestampMs {
    /// Adds milliseconds; saturates at the latest time.
    #[must_use]
    pub fn plus_ms(self, span_ms: u64) -> Self {
        Self(self.0.saturating_add(span_ms))
    }
}

/// Identifies an entry of a partition's log. Entries with the same term and index are identical.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct EntryId {
    /// The term of the leader that appended the entry.
    pub term: Term,
    /// The entry's index; 0 means "before the first entry".
    pub index: LogIndex,
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of term {}", self.index, self.term)
    }
}

/// Parses TERM-INDEX-NUMBER, which names something in a log entry.
pub(crate) fn parse_numbered_entry(text: &str) -> Option<(EntryId, u32)> {
    let number = |part: &str| {
        let has_digits = part.bytes().all(|byte| byte.is_ascii_digit());
        has_digits.then(|| part.parse::<u64>().ok()).flatten()
    };
    let numbers: Option<Vec<u64>> = text.split('-').map(number).collect();
    let [term, index, number] = *numbers?.as_slice() else { return None };
    let entry = EntryId { term: Term(term), index: LogIndex(index) };
    Some((entry, u32::try_from(number).ok()?))
}

/// The SHA-256 hash of a component, which is its name in the component store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ComponentHash(pub [u8; 32]);

impl ComponentHash {
    /// Parses 64 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut hash = [0; 32];
        if text.len() != 64 || !text.bytes().all(|b| b.is_ascii_hexdigit()) {
            return None;
        }
        for (byte, at) in hash.iter_mut().zip((0..64).step_by(2)) {
            *byte = u8::from_str_radix(text.get(at..at + 2)?, 16).ok()?;
        }
        Some(Self(hash))
    }

    /// The first twelve digits, for display.
    #[must_use]
    pub fn short(&self) -> String {
        let mut text = self.to_string();
        text.truncate(12);
        text
    }
}

impl fmt::Display for ComponentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for ComponentHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for ComponentHash {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ComponentHash {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text)
            .ok_or_else(|| serde::de::Error::custom("a component hash has 64 hexadecimal digits"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn component_hash_parses_its_own_text() {
        let hash = ComponentHash(std::array::from_fn(|i| (i * 7) as u8));
        assert_eq!(ComponentHash::parse(&hash.to_string()), Some(hash));
        assert_eq!(ComponentHash::parse("00"), None);
        assert_eq!(ComponentHash::parse(&"g".repeat(64)), None);
        assert_eq!(ComponentHash::parse(&"é".repeat(32)), None);
    }
}

//! Positions in the feed of a partition: all its committed events, in the order of the log.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{EntryId, LogIndex, Term, ids::parse_numbered_entry};

/// Where to continue reading: after the first `number` events of a log entry. The default is the
/// beginning.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct FeedPosition {
    /// The log entry. If its index has another term now, the entry was lost with a quorum.
    pub entry: EntryId,
    /// How many of the entry's events were read.
    pub number: u32,
}

impl FeedPosition {
    /// Behind all events that a replica has when it is asked. The response has the actual position.
    pub const END: Self = Self {
        entry: EntryId { term: Term(u64::MAX), index: LogIndex(u64::MAX) },
        number: u32::MAX,
    };
}

impl fmt::Display for FeedPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.entry.term, self.entry.index, self.number)
    }
}

/// The text is not a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a position has the form TERM-INDEX-NUMBER, as in 3-512-1")]
pub struct FeedPositionError;

impl FromStr for FeedPosition {
    type Err = FeedPositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (entry, number) = parse_numbered_entry(text).ok_or(FeedPositionError)?;
        Ok(Self { entry, number })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_parsed_as_written() {
        let entry = EntryId { term: Term(3), index: LogIndex(512) };
        let position = FeedPosition { entry, number: 1 };
        assert_eq!(position.to_string(), "3-512-1");
        assert_eq!("3-512-1".parse(), Ok(position));
        for text in ["", "3-512", "3-512-1-1", "a-512-1", "3-512-4294967296", "+3-512-1"] {
            assert_eq!(text.parse::<FeedPosition>(), Err(FeedPositionError), "{text:?}");
        }
    }
}

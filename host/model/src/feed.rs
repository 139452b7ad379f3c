//! Positions in the feed of a partition: all its committed events, in the order of the log.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::{EntryId, LogIndex, SequenceNumber, Term, ids::parse_numbered_entry};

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

    /// Moves past the next outcome of the entry, and returns what the feed has for that outcome: its `events`
    /// events from `first_sequence` on, and then a marked deletion.
    ///
    /// An event that is dropped or purged later keeps its slot, so that no position changes.
    pub fn pass_outcome(
        &mut self,
        first_sequence: SequenceNumber,
        events: u32,
        is_marked: bool,
    ) -> impl Iterator<Item = FeedSlot> + use<> {
        let (before, slots) = (*self, events + u32::from(is_marked));
        self.number += slots;
        (0..slots).map(move |nth| {
            let is_deletion = nth == events;
            let sequence = first_sequence.get() + u64::from(nth) - u64::from(is_deletion);
            let position = Self { number: before.number + nth + 1, ..before };
            FeedSlot { position, sequence: SequenceNumber(sequence), is_deletion }
        })
    }
}

/// The place of an event or a deletion in the feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedSlot {
    /// Where to continue after it.
    pub position: FeedPosition,
    /// The event's number. A deletion repeats the entity's last one.
    pub sequence: SequenceNumber,
    /// Whether it is a [deletion](crate::Event::deletion).
    pub is_deletion: bool,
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
    fn deletion_takes_a_slot_after_the_events_of_its_outcome() {
        let mut position = FeedPosition::default();
        let slots: Vec<_> = [(7, 2, true), (3, 0, false), (5, 0, true)]
            .into_iter()
            .flat_map(|(first, n, mark)| position.pass_outcome(SequenceNumber(first), n, mark))
            .map(|slot| (slot.position.number, slot.sequence.get(), slot.is_deletion))
            .collect();
        assert_eq!(slots, [(1, 7, false), (2, 8, false), (3, 8, true), (4, 4, true)]);
        assert_eq!(position.number, 4);
    }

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

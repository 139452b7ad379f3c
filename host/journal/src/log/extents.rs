//! Maps the indexes of a partition's durable entries to their location in the log.

use std::{collections::VecDeque, ops::Range};

use stead_model::LogIndex;

/// The location of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupLocation {
    /// The segment's first record, which identifies it.
    pub(crate) segment: u64,
    /// The group's offset in the segment.
    pub(crate) offset: u64,
    /// The group's first record.
    pub(crate) record: u64,
}

/// Consecutive entries of a partition in one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) group: GroupLocation,
}

/// The extents of a partition, in the order of their entries.
#[derive(Debug, Default)]
pub(crate) struct Extents(VecDeque<Extent>);

impl Extents {
    /// Adds an extent that continues the last one.
    pub(crate) fn push(&mut self, extent: Extent) {
        match self.0.back_mut() {
            Some(last) if last.group == extent.group && last.last.next() == extent.first => {
                last.last = extent.last;
            }
            _ => self.0.push_back(extent),
        }
    }

    /// Removes the entries after an index.
    pub(crate) fn truncate_after(&mut self, after: LogIndex) {
        while self.0.back().is_some_and(|extent| extent.first > after) {
            self.0.pop_back();
        }
        if let Some(extent) = self.0.back_mut() {
            extent.last = extent.last.min(after);
        }
    }

    /// Removes the extents of the segments whose first record is in a range.
    pub(crate) fn remove_segments(&mut self, segments: Range<u64>) {
        let from = self.0.partition_point(|extent| extent.group.segment < segments.start);
        let until = self.0.partition_point(|extent| extent.group.segment < segments.end);
        self.0.drain(from..until);
    }

    /// The extent that contains an entry.
    pub(crate) fn find(&self, index: LogIndex) -> Option<Extent> {
        let at = self.0.partition_point(|extent| extent.last < index);
        self.0.get(at).filter(|extent| extent.first <= index).copied()
    }
}

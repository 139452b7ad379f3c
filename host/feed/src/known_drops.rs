//! Tells a gap from events that retention had dropped before a reader started.
//!
//! A page names the latest log entry that has dropped events after the reader's position. A reader that starts at the
//! beginning takes that entry from its first page. A later entry in a later page reveals a gap.

use std::collections::BTreeMap;

use stead_api::FeedPage;
use stead_model::{EntryId, FeedPosition, PartitionId};

/// Stands for whichever drop the next page names.
pub(crate) const ANY_DROP: EntryId = FeedPosition::END.entry;

/// For each partition, the latest drop that a reader accepts. It is forgotten once the reader has passed its events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownDrops(pub(crate) BTreeMap<PartitionId, EntryId>);

impl KnownDrops {
    /// For a reader that has stored only positions. It accepts earlier drops where it starts at the beginning.
    pub fn of_positions(positions: impl IntoIterator<Item = (PartitionId, FeedPosition)>) -> Self {
        let starts = positions.into_iter().filter(|(_, at)| *at == FeedPosition::default());
        Self(starts.map(|(partition, _)| (partition, ANY_DROP)).collect())
    }

    /// Whether retention has dropped events that the reader would have got in this page or a later one.
    #[must_use]
    pub fn is_gap(&self, partition: PartitionId, page: &FeedPage) -> bool {
        page.last_drop > self.0.get(&partition).copied().unwrap_or_default()
    }

    /// Notes that the reader has read a page. Returns whether the page [reveals a gap](Self::is_gap), which later pages
    /// then don't reveal again.
    pub fn pass(&mut self, partition: PartitionId, page: &FeedPage) -> bool {
        let is_gap = self.is_gap(partition, page);
        // A replica that is behind may name an earlier drop than another replica did.
        let known = self.0.remove(&partition).filter(|known| *known != ANY_DROP);
        let known = known.unwrap_or_default().max(page.last_drop);
        if !page.is_last && known != EntryId::default() && known >= page.position.entry {
            self.0.insert(partition, known);
        }
        is_gap
    }
}

#[cfg(test)]
mod tests {
    use stead_model::{LogIndex, Term};

    use super::*;

    /// Reads pages of the form (index of the position, index of the last drop), and returns which reveal a gap.
    fn gaps(start: &str, pages: &[(u64, u64)]) -> Vec<bool> {
        let entry = |index| EntryId { term: Term(u64::from(index > 0)), index: LogIndex(index) };
        let partition = PartitionId(0);
        let mut known = KnownDrops::of_positions([(partition, start.parse().expect("a position"))]);
        let pass = |&(index, last_drop): &(u64, u64)| {
            let position = FeedPosition { entry: entry(index), number: 1 };
            let page = FeedPage { position, last_drop: entry(last_drop), ..FeedPage::default() };
            known.pass(partition, &page)
        };
        pages.iter().map(pass).collect()
    }

    #[test]
    fn only_a_drop_after_the_start_is_a_gap_and_only_once() {
        let pages = [(1, 50), (2, 50), (3, 0), (4, 50), (5, 60), (6, 60), (70, 0), (71, 72)];
        assert_eq!(gaps("0-0-0", &pages), [false, false, false, false, true, false, false, true]);
        assert_eq!(gaps("0-0-0", &[(1, 0), (2, 50)]), [false, true]);
        assert_eq!(gaps("1-1-1", &[(2, 50), (3, 50)]), [true, false]);
    }
}

//! Decides where a partition's feed is read, for all readers of the node.

use stead_journal::{FeedFilter, FeedLimits, FeedPage, JournalError, PartitionLog, StoreReader};
use stead_model::FeedPosition;

/// Which of the dropped events a reader gets while the log has them in memory.
#[derive(Clone, Copy)]
pub(crate) enum ShownDrops {
    None,
    /// Those that retention has dropped.
    Retention,
    /// Also those that a later outcome has purged.
    All,
}

/// A read of committed events.
pub(crate) enum FeedRead<F> {
    /// The log had the entries in memory, up to the last committed one.
    Log(FeedPage),
    /// The caller must run this on the store, which may block.
    Store(F),
}

/// Reads the events after a position: from the log in memory if possible, and otherwise from the store.
pub(crate) fn read_feed(
    log: &PartitionLog,
    shown: ShownDrops,
    after: FeedPosition,
    filter: FeedFilter,
    limits: FeedLimits,
) -> FeedRead<impl FnOnce(&StoreReader) -> Result<Option<FeedPage>, JournalError> + use<>> {
    let cached = match shown {
        ShownDrops::None => log.cached_feed(false, after, &filter, limits),
        ShownDrops::Retention => log.cached_feed_before_retention(after, &filter, limits),
        ShownDrops::All => log.cached_feed(true, after, &filter, limits),
    };
    match cached {
        Some(page) => FeedRead::Log(page),
        None => FeedRead::Store(move |store: &StoreReader| store.feed(after, &filter, limits)),
    }
}

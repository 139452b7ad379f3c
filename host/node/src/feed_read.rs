//! Decides where a partition's feed is read, for all readers of the node.

use stead_journal::{FeedFilter, FeedLimits, FeedPage, JournalError, PartitionLog, StoreReader};
use stead_model::FeedPosition;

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
    shows_dropped: bool,
    after: FeedPosition,
    filter: FeedFilter,
    limits: FeedLimits,
) -> FeedRead<impl FnOnce(&StoreReader) -> Result<Option<FeedPage>, JournalError> + use<>> {
    match log.cached_feed(shows_dropped, after, &filter, limits) {
        Some(page) => FeedRead::Log(page),
        None => FeedRead::Store(move |store: &StoreReader| store.feed(after, &filter, limits)),
    }
}

//! Reads that wait for later log entries: the feed, and the results of deferred commands.

use std::time::Duration;

use stead_api::{CallError, DeferredCommand, FeedPage, FeedQuery};
use stead_journal::FeedFilter;
use stead_model::{Address, Backoff, Message, RequestId};
use tokio::time::Instant;

use super::Partitions;
use crate::{
    entity_reader,
    feed_read::{FeedRead, ShownDrops, read_feed},
    partition_actor::ActorGuests,
};

/// How long a caller waits for new events before it should read again.
const NEXT_EVENT_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before a reader of a feed waits for another entry, if the last one had no event for it.
const FEED_DELAY: Duration = Duration::from_millis(10);
/// The delays between the reads of a deferred command's result.
const RESULT_BACKOFF: Backoff = Backoff::from_millis(5, 320);
/// How long a reader waits for events or a result, at most.
const WAIT_MS_MAX: u64 = 10_000;

impl<G: ActorGuests> Partitions<G> {
    /// Returns what became of a deferred command. Waits for its result, for some seconds at most. `None` if
    /// no such command was accepted, or its result isn't kept any more.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn deferred_command(
        &self,
        address: Address,
        request_id: &RequestId,
        wait_ms: u64,
    ) -> Result<Option<DeferredCommand>, CallError> {
        let deadline = Instant::now() + Duration::from_millis(wait_ms.min(WAIT_MS_MAX));
        let (consensus, partition) = (&self.0.consensus, self.0.count.partition_of(&address));
        let (mut applied, id) = (consensus.applied(partition), request_id.deferred());
        let mut backoff = RESULT_BACKOFF;
        loop {
            applied.borrow_and_update();
            let (address, id) = (address.clone(), id.clone());
            let reply = self.read(partition, move |store| store.reply(&address, &id)).await?;
            let Some(reply) = reply else { return Ok(None) };
            let forgotten = reply.rejection.map(Err);
            if let Some(result) = forgotten.or_else(|| Message::decode_result(&reply.reply)) {
                return Ok(Some(DeferredCommand::Finished(result)));
            }
            if Instant::now() >= deadline || self.is_stopping() {
                return Ok(Some(DeferredCommand::Pending));
            }
            consensus.journal().log(partition).apply_next();
            // After the timeout, the reply is read again.
            let _ = tokio::time::timeout_at(deadline, applied.changed()).await;
            // Many clients may wait, and most entries are about other requests.
            tokio::time::sleep_until((Instant::now() + backoff.next_delay()).min(deadline)).await;
        }
    }

    /// Returns events of a partition, as far as this node's replica has them. Waits if there are none.
    /// `None` if the position was lost with a quorum.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn feed(&self, mut query: FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let wait_ms = query.wait_ms.min(WAIT_MS_MAX);
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        self.actor(query.partition)?;
        let mut commit_changes = self.0.consensus.commit_changes(query.partition);
        let mut delay = Duration::ZERO;
        loop {
            commit_changes.mark_unchanged();
            let Some(page) = self.feed_page(&query).await? else { return Ok(None) };
            if page.has_news() || Instant::now() >= deadline || self.is_stopping() {
                return Ok(Some(page));
            }
            query.after = page.position;
            if page.is_last {
                // Many readers may wait, and most entries may have no event for them.
                tokio::time::sleep_until((Instant::now() + delay).min(deadline)).await;
                delay = FEED_DELAY;
                // After the timeout, the last page is read again and returned.
                let _ = tokio::time::timeout_at(deadline, commit_changes.changed()).await;
            }
        }
    }

    async fn feed_page(&self, query: &FeedQuery) -> Result<Option<FeedPage>, CallError> {
        let log = self.0.consensus.journal().log(query.partition);
        let filter = FeedFilter { types: query.types.clone() };
        let shown = if query.shows_dropped { ShownDrops::Retention } else { ShownDrops::None };
        match read_feed(&log, shown, query.after, filter, entity_reader::feed_limits(query)) {
            FeedRead::Log(page) => {
                // Otherwise a reader of many pages would never yield its thread.
                tokio::task::consume_budget().await;
                Ok(Some(entity_reader::feed_page(page)))
            }
            FeedRead::Store(read) => {
                self.read(query.partition, |store| Ok(read(store)?.map(entity_reader::feed_page)))
                    .await
            }
        }
    }

    /// Waits until the entity may have new events, for a second at most.
    pub async fn wait_for_events(&self, address: &Address) {
        let Ok((_, partition)) = self.actor(self.0.count.partition_of(address)) else { return };
        let _ = tokio::time::timeout(NEXT_EVENT_TIMEOUT, partition.wait_for_next_entry()).await;
    }
}

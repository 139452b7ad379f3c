//! Reads one page of the merged feed: the events of several partitions after a cursor.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream};
use stead_api::{CallError, FeedEvent, FeedPage, FeedQuery};
use stead_model::{FeedPosition, PartitionId, TimestampMs};

use crate::{
    cursor::Cursor,
    feed::{Feed, FeedError, PositionLost},
    known_drops::ANY_DROP,
};

/// How long one partition may delay a page.
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// The most partitions that are read at once for a page.
const CONCURRENT_READS_MAX: usize = 32;
/// How often the partitions with further events are read for a page. They share the space that the others have left.
const ROUNDS_MAX: usize = 6;

/// Events of several partitions.
#[derive(Debug)]
pub struct MergedPage {
    /// The events. Those of a partition are in order.
    pub events: Vec<FeedEvent>,
    /// Where to continue.
    pub cursor: Cursor,
    /// The partitions that have further events, or may have. Each has about the time of its next event, if that is known.
    pub unfinished: BTreeMap<PartitionId, Option<TimestampMs>>,
    /// The partitions that could not be read, each with the reason.
    pub unavailable: BTreeMap<PartitionId, CallError>,
}

/// Why there is no page.
#[derive(Debug, thiserror::Error)]
pub enum MergedPageError {
    /// No partition can be read at present. The cursor stays valid.
    #[error(transparent)]
    Unavailable(CallError),
    /// The reader has to start again.
    #[error(transparent)]
    Lost(PositionLost),
    /// The reader can only continue [after the gap](Cursor::accepting_drops).
    #[error("retention has dropped events of partition {0} that this reader has not read")]
    Gap(PartitionId),
}

/// What still fits into a page.
#[derive(Clone, Copy)]
struct Space {
    count: u64,
    bytes: u64,
}

/// What a partition has returned in a round.
struct PartitionPage {
    partition: PartitionId,
    page: FeedPage,
    bytes: u64,
}

impl PartitionPage {
    fn oldest(&self) -> Option<TimestampMs> {
        self.page.events.first().map(|first| first.event.recorded_at)
    }
}

impl Feed {
    /// Reads the events after a cursor, within the feed's limits, without waiting for new ones.
    ///
    /// # Errors
    /// See [`MergedPageError`].
    pub async fn merged_page(&self, cursor: Cursor) -> Result<MergedPage, MergedPageError> {
        let unfinished = cursor.positions().map(|(partition, _)| (partition, None)).collect();
        let mut merged =
            MergedPage { events: Vec::new(), cursor, unfinished, unavailable: BTreeMap::new() };
        let mut space = Space { count: self.count_max, bytes: self.bytes_max };
        for round in 0..ROUNDS_MAX {
            let pages = match self.read_round(&mut merged, space).await {
                Ok(pages) => pages,
                Err(error) if round == 0 => return Err(error),
                // The reader gets what was read, and the error with its next page.
                Err(_) => break,
            };
            for PartitionPage { partition, page, .. } in pages {
                merged.add(partition, page, &mut space);
            }
            if merged.unfinished.is_empty() || space.count == 0 {
                break;
            }
        }
        Ok(merged)
    }

    /// The query that continues a cursor in a partition.
    pub(crate) fn checked_query(&self, cursor: &Cursor, partition: PartitionId) -> FeedQuery {
        let after = cursor.positions.get(&partition).copied().unwrap_or_default();
        let known_drop = cursor.known_drops.0.get(&partition);
        FeedQuery {
            needs_drops: true,
            // A reader that passes older drops would get some of their events, and lack others.
            shows_dropped: known_drop.is_none() && after != FeedPosition::default(),
            // A replica that is behind would make an earlier drop look like a gap.
            needs_read_index: known_drop == Some(&ANY_DROP),
            ..self.query(partition, after)
        }
    }

    /// Reads each unfinished partition once. The page with the oldest event comes first, so that no partition starves.
    async fn read_round(
        &self,
        merged: &mut MergedPage,
        space: Space,
    ) -> Result<Vec<PartitionPage>, MergedPageError> {
        let sharers = merged.unfinished.len().max(1) as u64;
        let (count_max, bytes_max) = (space.count.div_ceil(sharers), space.bytes.div_ceil(sharers));
        let query = |id: &PartitionId| FeedQuery {
            count_max,
            bytes_max,
            ..self.checked_query(&merged.cursor, *id)
        };
        let queries: Vec<_> = merged.unfinished.keys().map(query).collect();
        let reads: Vec<_> = queries.into_iter().map(|query| self.read_in_time(query)).collect();
        let mut reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS_MAX);
        let mut pages = Vec::new();
        while let Some((partition, read)) = reads.next().await {
            match read {
                Ok(page) if merged.cursor.known_drops.is_gap(partition, &page) => {
                    return Err(MergedPageError::Gap(partition));
                }
                Ok(page) => {
                    let bytes = page.events.iter().map(size).sum();
                    pages.push(PartitionPage { partition, page, bytes });
                    merged.keep_oldest(&mut pages, space.bytes);
                }
                Err(FeedError::Lost(lost)) => return Err(MergedPageError::Lost(lost)),
                Err(FeedError::Unavailable(error)) => {
                    merged.unfinished.remove(&partition);
                    merged.unavailable.insert(partition, error);
                }
            }
        }
        if pages.is_empty()
            && let Some(error) = merged.unavailable.values().next()
        {
            return Err(MergedPageError::Unavailable(error.clone()));
        }
        Ok(pages)
    }

    async fn read_in_time(&self, query: FeedQuery) -> (PartitionId, Result<FeedPage, FeedError>) {
        let partition = query.partition;
        let read = tokio::time::timeout(READ_TIMEOUT, self.read(query)).await;
        let late = |_| {
            let reason = format!("partition {partition} has not returned its events in time");
            Err(FeedError::Unavailable(CallError::unavailable(reason)))
        };
        (partition, read.unwrap_or_else(late))
    }
}

impl MergedPage {
    /// Whether the page reaches the end of all partitions.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        self.unfinished.is_empty() && self.unavailable.is_empty()
    }

    /// Sorts pages by their oldest events, and discards the pages that begin beyond the space.
    ///
    /// Each partition returns at least one event. With large events, all pages together would take many times the space.
    fn keep_oldest(&mut self, pages: &mut Vec<PartitionPage>, bytes_max: u64) {
        pages.sort_by_key(|page| (page.oldest(), page.partition));
        let mut bytes_before = 0;
        pages.retain(|page| {
            let is_kept = bytes_before <= bytes_max;
            if !is_kept {
                self.unfinished.insert(page.partition, page.oldest());
            }
            bytes_before += page.bytes;
            is_kept
        });
    }

    /// Adds as much of a partition's page as fits. The first event always fits.
    fn add(&mut self, partition: PartitionId, mut page: FeedPage, space: &mut Space) {
        let mut is_first = self.events.is_empty();
        let fits = |event: &&FeedEvent| space.take(size(event), std::mem::take(&mut is_first));
        let count = page.events.iter().take_while(fits).count();
        let next = page.events.get(count).or(page.events.last()).map(|one| one.event.recorded_at);
        if count < page.events.len() {
            page.events.truncate(count);
            let before = self.cursor.positions.get(&partition).copied().unwrap_or_default();
            page.position = page.events.last().map_or(before, |event| event.position);
            page.is_last = false;
        }
        self.cursor.positions.insert(partition, page.position);
        self.cursor.known_drops.pass(partition, &page);
        if page.is_last {
            self.unfinished.remove(&partition);
        } else if next.is_some() {
            self.unfinished.insert(partition, next);
        }
        self.events.append(&mut page.events);
    }
}

impl Space {
    /// Takes the space for an event. If the event doesn't fit, the page is full.
    fn take(&mut self, bytes: u64, is_first: bool) -> bool {
        let fits = self.count > 0 && (bytes <= self.bytes || is_first);
        self.bytes = self.bytes.saturating_sub(bytes);
        self.count = if fits && self.bytes > 0 { self.count - 1 } else { 0 };
        fits
    }
}

/// The bytes of an event that count towards the limit of a page.
fn size(FeedEvent { address, event, .. }: &FeedEvent) -> u64 {
    (address.id.as_str().len() + event.name.len() + event.body.len()) as u64
}

//! One client that follows the events of a type.
//!
//! Events are read only when the client's connection takes more. So a slow client holds one page in memory.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use http::StatusCode;
use stead_api::{CallError, FeedPage, Service};
use stead_feed::{Cursor, EventId, Feed, FeedError, KnownDrops};
use stead_model::{EntityType, EventNames, FeedPosition, PartitionId};
use tokio::sync::{Semaphore, watch};
use tokio_util::task::AbortOnDropHandle;

use super::recent_events::{EncodedEvent, RETRY_DELAY, RecentEvents};
use crate::{
    feed_pages::{events_dropped, no_public_events, public_events},
    problem::Problem,
    server_sent_events::ServerSentEvent,
    service_errors,
};

/// How long the read of one partition may delay the others.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a stream looks whether the node has loaded the version that recorded an event: for 30 seconds.
const VERSION_CHECKS_MAX: usize = 150;

/// Reads the events for one client.
pub struct EventStream {
    service: Arc<dyn Service>,
    feed: Feed,
    entity_type: EntityType,
    recent: watch::Receiver<RecentEvents>,
    /// Limits the reads of feeds, for all clients together.
    feed_reads: Arc<Semaphore>,
    /// The partitions take turns. The last cursor is that of `page`.
    cursors: VecDeque<PartitionCursor>,
    /// The events that were read and not sent.
    page: VecDeque<EncodedEvent>,
    /// The positions up to which all public events were sent.
    sent: EventId,
    known_drops: KnownDrops,
    /// The partition with a gap that the client has not learned of yet.
    gap: Option<PartitionId>,
}

#[derive(Clone, Copy)]
struct PartitionCursor {
    partition: PartitionId,
    position: FeedPosition,
    /// The generation of the recent events in which the feed has confirmed that the position was not lost.
    confirmed_in: Option<u64>,
}

enum Progress {
    Advanced,
    CaughtUp,
    /// The feed had no further events, or could not be read. It is read again after a delay.
    RetryLater,
}

impl EventStream {
    pub fn new(
        service: Arc<dyn Service>,
        feed: Feed,
        entity_type: EntityType,
        recent: watch::Receiver<RecentEvents>,
        feed_reads: Arc<Semaphore>,
        start: &Cursor,
    ) -> Self {
        let cursor =
            |(partition, position)| PartitionCursor { partition, position, confirmed_in: None };
        let (cursors, sent) = (start.positions().map(cursor).collect(), EventId::new(start));
        Self {
            service,
            feed,
            entity_type,
            recent,
            feed_reads,
            cursors,
            page: VecDeque::new(),
            sent,
            known_drops: KnownDrops::of_positions(start.positions()),
            gap: None,
        }
    }

    /// The id with which the client continues after the last event.
    pub fn id(&self) -> String {
        self.sent.text()
    }

    /// Waits for the next public event, or a gap.
    pub async fn next_event(&mut self) -> Result<ServerSentEvent, Problem> {
        loop {
            if let Some(partition) = self.gap.take() {
                // The stream goes on, because released clients expect that. They ignore events of this type.
                let data = events_dropped(partition, "keep reading").to_json().into();
                return Ok(ServerSentEvent {
                    name: Some("gap"),
                    id: Some(self.id()),
                    data: Some(data),
                });
            }
            if let Some((event, cursor)) = self.page.pop_front().zip(self.cursors.back()) {
                self.sent.advance(cursor.partition, event.position);
                let (id, data) = (Some(self.id()), Some(event.cloud_event));
                return Ok(ServerSentEvent { name: None, id, data });
            }
            // The page may have ended with events that the client doesn't get.
            if let Some(cursor) = self.cursors.back() {
                self.sent.advance(cursor.partition, cursor.position);
            }
            self.read_or_wait().await?;
            let all_names = self.wait_for_event_names().await?;
            // Another version of the type may have other public events.
            let names = public_events(&*self.service, &self.entity_type);
            let names = names.ok_or_else(|| no_public_events(self.entity_type.as_str()))?;
            self.page.retain_mut(|event| {
                let stored = Arc::clone(&event.name);
                let public = all_names.resolve(&stored, |name| names.contains(name));
                if let Some(alias) = public.filter(|public| *public != &*stored) {
                    event.rename(&self.entity_type, alias);
                }
                public.is_some()
            });
        }
    }

    /// Waits until this node knows the names of the events in the page. An unknown name may be a new name of a public event.
    async fn wait_for_event_names(&self) -> Result<Arc<EventNames>, Problem> {
        for _ in 0..VERSION_CHECKS_MAX {
            let names = self.service.event_names(&self.entity_type);
            if self.page.iter().all(|event| names.knows(&event.name, event.version)) {
                return Ok(names);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        let reason = format!("this node has not loaded the newest version of {}", self.entity_type);
        Err(service_errors::call_problem(CallError::unavailable(reason), &[]))
    }

    /// Reads a page of the next partition that has one. If none has, waits for a change.
    async fn read_or_wait(&mut self) -> Result<(), Problem> {
        self.recent.mark_unchanged();
        let mut must_retry = false;
        for _ in 0..self.cursors.len() {
            let Some(mut cursor) = self.cursors.pop_front() else { break };
            let progress = self.read(&mut cursor).await;
            self.cursors.push_back(cursor);
            match progress? {
                Progress::Advanced => return Ok(()),
                Progress::CaughtUp => {}
                Progress::RetryLater => must_retry = true,
            }
        }
        if must_retry || self.recent.changed().await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Reads a page from the journal. `None` if that is not possible at present.
    async fn read_feed(&self, cursor: PartitionCursor) -> Option<Result<FeedPage, Problem>> {
        let (feed, reads) = (self.feed.clone(), Arc::clone(&self.feed_reads));
        // A task releases the permit even if the client stops reading. It is aborted if the client leaves.
        let read = AbortOnDropHandle::new(tokio::spawn(async move {
            let _permit = reads.acquire().await.ok()?;
            tokio::time::timeout(READ_TIMEOUT, feed.page(cursor.partition, cursor.position))
                .await
                .ok()
        }));
        match read.await.ok()?? {
            Ok(page) => Some(Ok(page)),
            Err(FeedError::Lost(_)) => Some(Err(position_lost())),
            Err(FeedError::Unavailable(_)) => None,
        }
    }

    async fn read(&mut self, cursor: &mut PartitionCursor) -> Result<Progress, Problem> {
        let generation = {
            let recent = self.recent.borrow();
            // A partition without a leader must not delay the others.
            let Some(buffer) = recent.get(&cursor.partition).filter(|buffer| buffer.is_available)
            else {
                return Ok(Progress::CaughtUp);
            };
            if cursor.confirmed_in == Some(buffer.generation)
                && let Some(events) = buffer.after(cursor.position)
            {
                self.page.extend(events);
                let Some(last) = self.page.back() else { return Ok(Progress::CaughtUp) };
                cursor.position = last.position;
                return Ok(Progress::Advanced);
            }
            buffer.generation
        };
        let Some(page) = self.read_feed(*cursor).await else {
            return Ok(Progress::RetryLater);
        };
        let page = page?;
        self.gap = self.known_drops.pass(cursor.partition, &page).then_some(cursor.partition);
        let is_known = (cursor.position, cursor.confirmed_in) == (page.position, Some(generation));
        if is_known && self.gap.is_none() {
            return Ok(Progress::RetryLater);
        }
        (cursor.position, cursor.confirmed_in) = (page.position, Some(generation));
        self.page.extend(page.events.into_iter().map(EncodedEvent::from));
        Ok(Progress::Advanced)
    }
}

fn position_lost() -> Problem {
    let detail = "events that this client has read were lost with a quorum or by a restore; start again without Last-Event-ID";
    Problem::new(StatusCode::GONE, "position-lost", detail)
}

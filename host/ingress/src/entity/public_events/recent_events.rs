//! The latest events of the types that clients follow. A node reads and encodes each event once for all its clients.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use parking_lot::Mutex;
use stead_api::{FeedEvent, Service};
use stead_feed::{Cursor, Feed, FeedError};
use stead_model::{
    Backoff, EntityType, EntryId, Event, FeedPosition, PartitionId, RecordedEvent, TypeVersion,
};
use tokio::{sync::watch, time::sleep};

/// The most events that are read at once, and about the most bytes.
const PAGE_EVENTS_MAX: usize = 256;
const PAGE_BYTES_MAX: u64 = 128 << 10;
/// The most bytes of events in the buffer of a partition. A client that is further behind reads the feed itself.
const BUFFER_BYTES_MAX: usize = 512 << 10;
/// The delay after a short page, so that many events cost few reads.
const READ_DELAY: Duration = Duration::from_millis(10);
/// The delay after a failed read.
pub const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The latest events of one type.
pub type RecentEvents = BTreeMap<PartitionId, EventBuffer>;

/// The types that have followers. Cheap to clone.
#[derive(Clone, Default)]
pub struct RecentEventsByType(Arc<Mutex<BTreeMap<EntityType, watch::Sender<RecentEvents>>>>);

/// The latest events of a type in one partition.
#[derive(Default)]
pub struct EventBuffer {
    /// Whether the last read of the feed has succeeded.
    pub is_available: bool,
    /// Increases when the buffer starts again, because its events were lost with a quorum, or it has a gap.
    pub generation: u64,
    /// No event after this position is missing.
    start: FeedPosition,
    events: VecDeque<EncodedEvent>,
    bytes: usize,
}

/// An event as clients get it. Cheap to clone.
#[derive(Clone)]
pub struct EncodedEvent {
    pub position: FeedPosition,
    pub name: Arc<str>,
    pub version: TypeVersion,
    pub cloud_event: Bytes,
}

impl RecentEventsByType {
    /// Follows a type. Its feeds are read until the last receiver is dropped.
    pub fn subscribe(
        &self,
        feed: &Feed,
        entity_type: &EntityType,
    ) -> watch::Receiver<RecentEvents> {
        let mut types = self.0.lock();
        if let Some(sender) = types.get(entity_type) {
            return sender.subscribe();
        }
        let (sender, receiver) = watch::channel(RecentEvents::new());
        types.insert(entity_type.clone(), sender.clone());
        let feed = Feed { shows_dropped: true, ..feed.clone() };
        tokio::spawn(self.clone().run(feed, entity_type.clone(), sender));
        receiver
    }

    async fn run(self, feed: Feed, entity_type: EntityType, sender: watch::Sender<RecentEvents>) {
        let readers =
            feed.source.partitions().into_iter().map(|id| fill_buffer(&feed, id, &sender));
        tokio::select! {
            _ = join_all(readers) => {}
            () = self.remove_when_unused(&entity_type, &sender) => {}
        }
    }

    async fn remove_when_unused(
        &self,
        entity_type: &EntityType,
        sender: &watch::Sender<RecentEvents>,
    ) {
        loop {
            sender.closed().await;
            // Abandoned reads keep waiting on other nodes. Clients that reconnect quickly must not multiply them.
            sleep(Duration::from_secs(1)).await;
            let mut types = self.0.lock();
            if sender.is_closed() {
                types.remove(entity_type);
                return;
            }
        }
    }
}

/// Keeps the buffer of a partition at the end of its feed. Starts again if its events are lost with a quorum.
async fn fill_buffer(feed: &Feed, partition: PartitionId, sender: &watch::Sender<RecentEvents>) {
    loop {
        let follower = feed.follow(Cursor::at(FeedPosition::END, [partition]));
        let (mut follower, mut is_first) = (follower.expect("a partition of the feed"), true);
        loop {
            let page = match follower.next_attempt().await {
                Ok(read) => read.page,
                Err(error) => {
                    sender
                        .send_modify(|all| all.entry(partition).or_default().is_available = false);
                    match error {
                        FeedError::Unavailable(_) => continue,
                        FeedError::Lost(_) => break,
                    }
                }
            };
            let events = page.events.into_iter().map(EncodedEvent::from).collect();
            sender.send_modify(|all| {
                let buffer = all.entry(partition).or_default();
                if std::mem::take(&mut is_first) || page.last_drop != EntryId::default() {
                    // The buffer starts after this page. So each client reads the feed itself, and learns of a gap.
                    let (generation, start) = (buffer.generation + 1, page.position);
                    *buffer = EventBuffer { generation, start, ..EventBuffer::default() };
                } else {
                    buffer.extend(events);
                }
                buffer.is_available = true;
            });
        }
        drop(follower);
        sleep(RETRY_DELAY).await;
    }
}

/// The stored events of a type.
pub fn feed_of(service: &Arc<dyn Service>, entity_type: &EntityType) -> Feed {
    Feed {
        types: [entity_type.clone()].into(),
        count_max: PAGE_EVENTS_MAX as u64,
        bytes_max: PAGE_BYTES_MAX,
        confirms_end: false,
        read_delay: READ_DELAY,
        retry: Backoff::new(RETRY_DELAY, RETRY_DELAY),
        ..Feed::of_service(Arc::clone(service))
    }
}

impl EventBuffer {
    /// A page of the events after a position. `None` if the buffer starts later.
    pub fn after(&self, position: FeedPosition) -> Option<impl Iterator<Item = EncodedEvent>> {
        let first = self.events.partition_point(|event| event.position <= position);
        (position >= self.start).then(|| self.events.range(first..).take(PAGE_EVENTS_MAX).cloned())
    }

    fn extend(&mut self, events: Vec<EncodedEvent>) {
        self.bytes += events.iter().map(|event| event.cloud_event.len()).sum::<usize>();
        self.events.extend(events);
        // The newest event stays, however large. Otherwise each client would read a copy of it.
        while self.bytes > BUFFER_BYTES_MAX
            && self.events.len() > 1
            && let Some(oldest) = self.events.pop_front()
        {
            self.bytes -= oldest.cloud_event.len();
            self.start = oldest.position;
        }
    }
}

impl EncodedEvent {
    /// Gives the CloudEvent the type of another name of the event.
    pub fn rename(&mut self, entity_type: &EntityType, name: &str) {
        // The members before `type` can't contain quotes.
        let [old, new] =
            [&*self.name, name].map(|name| format!(r#""type":"{entity_type}.{name}""#));
        self.cloud_event =
            String::from_utf8_lossy(&self.cloud_event).replacen(&old, &new, 1).into();
    }
}

impl From<FeedEvent> for EncodedEvent {
    fn from(FeedEvent { position, address, event }: FeedEvent) -> Self {
        let (name, version) = (event.name.as_str().into(), event.version);
        let recorded = RecordedEvent {
            from: address,
            sequence: event.sequence,
            at: event.recorded_at,
            event: Event { name: event.name, body: event.body },
        };
        let json: Box<str> = recorded.to_cloud_event().into();
        Self { position, name, version, cloud_event: String::from(json).into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffer_serves_no_position_before_its_start() {
        let position = |number| FeedPosition { number, ..FeedPosition::default() };
        let cloud_event = Bytes::from(vec![0; BUFFER_BYTES_MAX / 3]);
        let event = |number| EncodedEvent {
            position: position(number),
            name: "a".into(),
            version: TypeVersion(1),
            cloud_event: cloud_event.clone(),
        };
        let mut buffer = EventBuffer::default();
        buffer.extend((1..=5).map(event).collect());
        let counts = [1, 2, 4, 6].map(|number| buffer.after(position(number)).map(Iterator::count));
        assert_eq!(counts, [None, Some(3), Some(1), Some(0)]);
    }
}

//! Followers of two partitions in memory, on tokio's paused clock.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::BoxFuture;
use stead_api::{CallError, FeedEvent, FeedPage, FeedQuery, StoredEvent};
use stead_feed::{CursorError, Feed, FeedError, FeedSource, Follower, LargePages};
use stead_model::{
    Address, EntityType, EventNames, FeedPosition, PartitionId, SequenceNumber, TimestampMs,
    TypeVersion,
};
use tokio::{
    sync::{Semaphore, watch},
    time::{Instant, sleep, timeout},
};

/// Both partitions have the same events, one in each log entry of term 1.
#[derive(Default)]
struct Source {
    events: watch::Sender<u64>,
    /// Partition 1 has no leader until then.
    election: Option<Instant>,
    /// Whether pages with events come from a replica that doesn't know the end.
    is_replica: bool,
    queries: Mutex<Vec<FeedQuery>>,
}

impl FeedSource for Source {
    fn partitions(&self) -> Vec<PartitionId> {
        vec![PartitionId(0), PartitionId(1)]
    }

    fn partition_of(&self, _: &Address) -> PartitionId {
        PartitionId(0)
    }

    fn event_names(&self, _: &EntityType) -> Arc<EventNames> {
        Arc::default()
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        self.queries.lock().expect("not poisoned").push(query.clone());
        Box::pin(async move {
            if query.partition == PartitionId(1) && self.election > Some(Instant::now()) {
                return Err(CallError::unavailable("there is no leader"));
            }
            let (read, mut events) = (query.after.entry.index.get(), self.events.subscribe());
            let wait = Duration::from_millis(query.wait_ms);
            drop(timeout(wait, events.wait_for(|count| *count > read)).await);
            let count = *events.borrow();
            let last = count.min(read + query.count_max);
            let events: Vec<_> = (read + 1..=last).map(event).collect();
            let position = events.last().map_or(query.after, |event| event.position);
            let is_last = last == count && (events.is_empty() || !self.is_replica);
            Ok((query.after.entry.term.get() <= 1).then_some(FeedPage {
                events,
                position,
                is_last,
                ..FeedPage::default()
            }))
        })
    }
}

fn event(number: u64) -> FeedEvent {
    let position: FeedPosition = format!("1-{number}-1").parse().expect("a position");
    let event = StoredEvent {
        sequence: SequenceNumber(number),
        name: "added".into(),
        recorded_at: TimestampMs(1),
        version: TypeVersion(1),
        body: Vec::new(),
        cause: None,
    };
    FeedEvent { position, address: "cart/1".parse().expect("an address"), event }
}

fn start(events: u64, source: Source) -> (Arc<Source>, Feed) {
    source.events.send_replace(events);
    let source = Arc::new(source);
    (source.clone(), Feed::new(source))
}

fn follow(feed: &Feed, cursor: &str) -> Follower {
    feed.follow(cursor.parse().expect("a cursor")).expect("known partitions")
}

/// The partition and the number of events of the next page.
async fn next(follower: &mut Follower) -> (u16, usize) {
    let read = follower.next().await.expect("not lost");
    (read.partition.get(), read.page.events.len())
}

#[tokio::test(start_paused = true)]
async fn reader_continues_at_its_stored_cursor() {
    let (source, feed) = start(3, Source::default());
    let mut follower = feed.follow(feed.start()).expect("known partitions");
    assert_eq!(next(&mut follower).await, (0, 3));
    // The page of partition 1 was read ahead, but not returned.
    let stored = follower.cursor().to_string();
    assert_eq!(stored, "v1.0_1-3-1.1_0-0-0");
    source.events.send_replace(4);
    let mut follower = follow(&feed, &stored);
    assert_eq!([next(&mut follower).await, next(&mut follower).await], [(0, 1), (1, 4)]);
}

#[tokio::test(start_paused = true)]
async fn unknown_partition_and_lost_position_are_errors() {
    let (_, feed) = start(3, Source::default());
    let error = feed.follow("v1.0_0-0-0.2_0-0-0".parse().expect("a cursor")).err();
    assert_eq!(error, Some(CursorError::UnknownPartition(PartitionId(2))));
    let lost = follow(&feed, "v1.1_2-1-1").next().await.expect_err("another term");
    assert_eq!((lost.partition.get(), lost.position.to_string()), (1, "2-1-1".into()));
}

#[tokio::test(start_paused = true)]
async fn partition_without_a_leader_delays_no_other() {
    let (begin, second) = (Instant::now(), Duration::from_secs(1));
    let (_, feed) = start(3, Source { election: Some(begin + second), ..Source::default() });
    let mut follower = follow(&feed, "v1.0_0-0-0.1_1-3-1");
    assert_eq!((next(&mut follower).await, begin.elapsed()), ((0, 3), Duration::ZERO));
    assert!(matches!(follower.next_attempt().await, Err(FeedError::Unavailable(_))));
    assert_eq!(next(&mut follower).await, (1, 0));
    assert_eq!(begin.elapsed().as_millis(), 50 + 100 + 200 + 400 + 800);
}

#[tokio::test(start_paused = true)]
async fn new_event_comes_at_once_and_costs_one_read() {
    // Only a follower that confirms the end on a replica needs a second read.
    for (is_replica, confirms_end, reads) in [(false, true, 1), (true, false, 1), (true, true, 2)] {
        let (source, feed) = start(0, Source { is_replica, ..Source::default() });
        let mut follower = follow(&Feed { confirms_end, ..feed }, "v1.0_0-0-0");
        assert_eq!(next(&mut follower).await, (0, 0));
        assert!(timeout(Duration::from_secs(25), follower.next()).await.is_err(), "idle");
        let before = std::mem::take(&mut *source.queries.lock().expect("not poisoned"));
        assert_eq!(before.len(), 1 + 3);
        let recorded = Instant::now();
        source.events.send_replace(1);
        assert_eq!((next(&mut follower).await, recorded.elapsed()), ((0, 1), Duration::ZERO));
        sleep(Duration::from_secs(1)).await;
        assert_eq!(source.queries.lock().expect("not poisoned").len(), reads);
    }
}

#[tokio::test(start_paused = true)]
async fn large_page_holds_a_permit_until_it_is_dropped() {
    let (_, feed) = start(1_500, Source::default());
    let permits = Arc::new(Semaphore::new(1));
    let large_pages = Some(LargePages { count_max: 1_000, permits: Arc::clone(&permits) });
    let mut follower = follow(&Feed { large_pages, ..feed }, "v1.0_0-0-0");
    assert_eq!(next(&mut follower).await, (0, 100));
    let large = follower.next().await.expect("not lost");
    assert_eq!(large.page.events.len(), 1_000);
    assert!(timeout(Duration::from_secs(1), follower.next()).await.is_err(), "no permit");
    drop(large);
    assert_eq!(next(&mut follower).await, (0, 400));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(permits.available_permits(), 1);
}

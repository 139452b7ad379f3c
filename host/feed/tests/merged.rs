//! Pages of the merged feed of three partitions in memory, on tokio's paused clock.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::BoxFuture;
use stead_api::{CallError, FeedEvent, FeedPage, FeedQuery, StoredEvent};
use stead_feed::{Cursor, Feed, FeedSource, LongPolls, MergedPage, MergedPageError};
use stead_model::{
    Address, EntityType, EventNames, FeedPosition, PartitionId, SequenceNumber, TimestampMs,
    TypeVersion,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// The size of an event's id, name and body.
const EVENT_BYTES: u64 = 100;

#[derive(Clone, Copy)]
enum Fault {
    NoLeader,
    Frozen,
    /// The log entry with this index has dropped events.
    Drop(u64),
}

/// Each event has a log entry of its own, whose index is also its sequence number and its time.
#[derive(Default)]
struct Source {
    counts: [watch::Sender<u64>; 3],
    faults: Mutex<BTreeMap<u16, Fault>>,
    long_polls: AtomicUsize,
}

impl Source {
    fn set_faults<const N: usize>(&self, faults: [(u16, Fault); N]) {
        *self.faults.lock().expect("not poisoned") = faults.into();
    }
}

impl FeedSource for Source {
    fn partitions(&self) -> Vec<PartitionId> {
        (0..3).map(PartitionId).collect()
    }

    fn partition_of(&self, _: &Address) -> PartitionId {
        PartitionId(0)
    }

    fn event_names(&self, _: &EntityType) -> Arc<EventNames> {
        Arc::default()
    }

    fn feed(&self, query: FeedQuery) -> BoxFuture<'_, Result<Option<FeedPage>, CallError>> {
        let (partition, read) = (query.partition.get(), query.after.entry.index.get());
        let fault = self.faults.lock().expect("not poisoned").get(&partition).copied();
        let mut count = self.counts.get(usize::from(partition)).expect("a partition").subscribe();
        self.long_polls.fetch_add(usize::from(query.wait_ms > 0), Ordering::Relaxed);
        Box::pin(async move {
            let last_drop = match fault {
                Some(Fault::NoLeader) => return Err(CallError::unavailable("there is no leader")),
                Some(Fault::Frozen) => std::future::pending().await,
                Some(Fault::Drop(index)) => position(index).entry,
                None => FeedPosition::default().entry,
            };
            let wait = Duration::from_millis(query.wait_ms);
            drop(timeout(wait, count.wait_for(|count| *count > read)).await);
            let count = *count.borrow();
            let last = count.min(read + query.count_max.min(query.bytes_max / EVENT_BYTES).max(1));
            let events: Vec<_> = (read + 1..=last).map(|index| event(partition, index)).collect();
            let position = events.last().map_or(query.after, |event| event.position);
            Ok(Some(FeedPage { events, position, is_last: last == count, last_drop }))
        })
    }
}

fn position(index: u64) -> FeedPosition {
    format!("1-{index}-1").parse().expect("a position")
}

fn event(partition: u16, index: u64) -> FeedEvent {
    let event = StoredEvent {
        sequence: SequenceNumber(index),
        name: "added".into(),
        recorded_at: TimestampMs(index),
        version: TypeVersion(1),
        body: vec![0; 94],
        cause: None,
    };
    let address = format!("cart/{partition}").parse().expect("an address");
    FeedEvent { position: position(index), address, event }
}

fn start(counts: [u64; 3]) -> (Arc<Source>, Feed) {
    let source = Arc::new(Source { counts: counts.map(watch::Sender::new), ..Source::default() });
    (source.clone(), Feed::new(source))
}

/// Reads a page, and passes the cursor on as a text.
async fn next(feed: &Feed, cursor: &mut Cursor) -> MergedPage {
    let page = feed.merged_page(cursor.clone()).await.expect("a page");
    *cursor = page.cursor.to_string().parse().expect("a cursor");
    page
}

/// The events as `PARTITION.SEQUENCE`.
fn events(page: &MergedPage) -> String {
    let name = |one: &FeedEvent| format!("{}.{}", one.address.id.as_str(), one.event.sequence);
    page.events.iter().map(name).collect::<Vec<_>>().join(" ")
}

#[tokio::test(start_paused = true)]
async fn busy_partition_gets_the_space_that_others_leave() {
    let (_, feed) = start([1, 1_000, 0]);
    let page = next(&feed, &mut feed.start()).await;
    assert_eq!((page.events.len(), page.is_caught_up()), (100, false));
}

#[tokio::test(start_paused = true)]
async fn oldest_events_come_first_if_not_all_partitions_fit() {
    let one_by_one = ["0.1", "1.1", "2.1", "0.2", "2.2"];
    for (count_max, bytes_max) in [(1, u64::MAX), (100, 1), (100, EVENT_BYTES), (100, 199)] {
        let feed = Feed { count_max, bytes_max, ..start([2, 1, 2]).1 };
        let mut cursor = feed.start();
        for expected in one_by_one {
            let page = next(&feed, &mut cursor).await;
            assert_eq!((events(&page), page.is_caught_up()), (expected.into(), expected == "2.2"));
            assert!(page.unfinished.values().all(Option::is_some), "the lag is known");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn failed_partition_loses_no_event_and_stops_no_other() {
    for (fault, delay) in [(Fault::NoLeader, 0), (Fault::Frozen, 3)] {
        let (source, feed) = start([1, 2, 1]);
        let (mut cursor, begin) = (feed.start(), Instant::now());
        source.set_faults([(1, fault)]);
        let page = next(&feed, &mut cursor).await;
        assert_eq!((events(&page), begin.elapsed().as_secs()), ("0.1 2.1".into(), delay));
        assert!(!page.is_caught_up() && page.unavailable.keys().eq(&[PartitionId(1)]));
        source.set_faults([0, 1, 2].map(|partition| (partition, fault)));
        let error = feed.merged_page(cursor.clone()).await;
        assert!(matches!(error, Err(MergedPageError::Unavailable(_))), "{error:?}");
        source.set_faults([]);
        let page = next(&feed, &mut cursor).await;
        assert_eq!((events(&page), page.is_caught_up()), ("1.1 1.2".into(), true));
    }
}

#[tokio::test(start_paused = true)]
async fn gap_is_an_error_until_the_reader_accepts_it() {
    let (source, feed) = start([0, 9, 0]);
    let feed = Feed { count_max: 1, ..feed };
    let mut cursor = feed.start().accepting_drops();
    source.set_faults([(1, Fault::Drop(10))]);
    for expected in ["1.1", "1.2"] {
        assert_eq!(events(&next(&feed, &mut cursor).await), expected);
    }
    source.set_faults([(1, Fault::Drop(11))]);
    let error = feed.merged_page(cursor.clone()).await;
    assert!(matches!(error, Err(MergedPageError::Gap(PartitionId(1)))), "{error:?}");
    cursor = cursor.accepting_drops();
    for expected in ["1.3", "1.4"] {
        assert_eq!(events(&next(&feed, &mut cursor).await), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_readers_share_the_polls_of_idle_partitions() {
    let ((source, feed), polls) = (start([0, 0, 0]), LongPolls::default());
    let mut cursor = feed.start();
    for count in 1..=20 {
        let begin = Instant::now();
        tokio::join!(polls.wait(&feed, &cursor), polls.wait(&feed, &cursor), async {
            sleep(Duration::from_millis(100)).await;
            source.counts[0].send_replace(count);
        });
        assert_eq!(begin.elapsed(), Duration::from_millis(100) + feed.read_delay);
        assert_eq!(events(&next(&feed, &mut cursor).await), format!("0.{count}"));
    }
    assert_eq!(source.long_polls.load(Ordering::Relaxed), 20 + 2);
}

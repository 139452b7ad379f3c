//! A standby's pulls, switchovers and promotions, with real files. The simulation adds the faults.

mod support;

use std::{ops::Range, sync::Arc, time::Duration};

use futures::{StreamExt as _, future::join_all};
use stead_api::{CollectionError, CollectionEvent, FollowedKeys, KeyValue};
use stead_collections::{
    BackupLoader, CollectionOptions, Collections, EffectPosition, RedbStorage, Requirements, Role,
    Write, WriteOrigin,
};
use stead_model::{
    CollectionSettings, CollectionUpdate, Consistency, CrdtKind, EffectId, EntryId, LogIndex,
    NodeId, PartitionId, RoundTrip, Term, UpdateAction,
};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::support::TestCluster;

const TIMEOUT: Duration = Duration::from_secs(60);
const CLEANUP_INTERVAL: Duration = Duration::from_secs(100);
const PRIMARY: Role = Role::Primary { promotions: 0 };

/// A cluster whose nodes run.
struct Site {
    cluster: Arc<TestCluster>,
    directory: TempDir,
}

fn cluster(ids: Range<u128>) -> TestCluster {
    let options = CollectionOptions { cleanup_interval: CLEANUP_INTERVAL, ..Default::default() };
    TestCluster { nodes: ids.map(NodeId).collect(), options, ..Default::default() }
}

impl Site {
    fn new(cluster: TestCluster, role: Role) -> Self {
        Self::open(cluster, role, tempfile::tempdir().expect("a directory"))
    }

    fn open(cluster: TestCluster, role: Role, directory: TempDir) -> Self {
        let cluster = Arc::new(cluster);
        for node in &cluster.nodes {
            let path = directory.path().join(node.get().to_string());
            std::fs::create_dir_all(&path).expect("created");
            cluster.start(*node, &path, role, node.get() as u64);
        }
        Self { cluster, directory }
    }

    fn node(&self, id: u128) -> Arc<Collections> {
        self.cluster.running.lock().get(&NodeId(id)).cloned().expect("the node runs")
    }

    fn nodes(&self) -> Vec<Arc<Collections>> {
        self.cluster.running.lock().values().cloned().collect()
    }

    fn set_role(&self, role: Role) {
        self.nodes().iter().for_each(|node| node.set_role(role));
    }

    /// Promotes the cluster, with the metadata that it has followed.
    fn promote(&self, old: &Self, promotions: u64) {
        *self.cluster.roster.lock() = old.cluster.roster.lock().clone();
        self.set_role(Role::Primary { promotions });
    }

    fn file(&self, id: u128) -> Vec<u8> {
        let path = self.directory.path().join(format!("{id}/collections.redb"));
        std::fs::read(path).unwrap_or_default()
    }
}

/// Returns the sizes of the replies.
async fn pull(follower: &Collections, source: &Collections) -> Vec<usize> {
    let sizes = &parking_lot::Mutex::new(Vec::new());
    let pull = follower.follow_source(|request| async move {
        source.serve_follower(&request).await.inspect(|reply| sizes.lock().push(reply.len()))
    });
    pull.await.expect("a pull succeeds");
    sizes.lock().clone()
}

fn requirements(consistency: Consistency) -> Requirements {
    Requirements::new(None, consistency, TIMEOUT).expect("no context")
}

fn update(kind: CrdtKind, key: &str, action: UpdateAction, origin: WriteOrigin) -> Write {
    Write {
        collection: kind.to_string().into(),
        settings: Arc::new(CollectionSettings::new(kind)),
        key: key.into(),
        update: CollectionUpdate { field: None, action, ttl_ms: None },
        origin,
    }
}

fn increment(origin: WriteOrigin) -> Write {
    update(CrdtKind::Counter, "key", UpdateAction::Increment(1), origin)
}

async fn count(node: &Collections, consistency: Consistency) -> Result<KeyValue, CollectionError> {
    node.write(increment(WriteOrigin::Anonymous), &requirements(consistency)).await
}

fn counter(node: &Collections) -> u64 {
    let value = node.read_now("counter", "key", 0).expect("the node has a copy");
    value.map_or(0, |value| value.parse().expect("a number"))
}

/// Writes registers of 50 kB.
async fn fill(node: &Collections, keys: Range<usize>) {
    let value = Arc::<str>::from(format!("{:?}", "x".repeat(50_000)));
    let local = requirements(Consistency::Local);
    let writes = keys.map(|key| {
        let action = UpdateAction::Set((*value).into());
        node.write(
            update(CrdtKind::Register, &key.to_string(), action, WriteOrigin::Anonymous),
            &local,
        )
    });
    assert!(join_all(writes).await.iter().all(Result::is_ok));
}

/// Sends the effect of a log entry in term 1. The earlier ones are completed.
async fn send_effect(node: &Collections, index: u64, term: u64) {
    let entry = EntryId { term: Term(1), index: LogIndex(index) };
    let origin = WriteOrigin::Effect(EffectPosition {
        partition: PartitionId(0),
        id: EffectId { entry, number: 0 },
        completed_before: entry,
        is_inherited: term > 1,
    });
    let sent = node.write_effect(increment(origin), Term(term), Instant::now() + TIMEOUT);
    sent.await.expect("a majority has the effect");
}

#[tokio::test(start_paused = true)]
async fn steady_pull_is_one_small_call_across_epochs() {
    let (primary, standby) =
        (Site::new(cluster(1..4), PRIMARY), Site::new(cluster(4..6), Role::Following));
    let (relay, other) = (standby.node(4), standby.node(5));
    fill(&primary.node(1), 0..10).await;
    pull(&relay, &primary.node(1)).await;
    pull(&other, &relay).await;
    let epoch = relay.status().epoch;
    for nth in 1..=9 {
        sleep(CLEANUP_INTERVAL / 2).await;
        count(&primary.node(1), Consistency::Majority).await.expect("accepted");
        for sizes in [pull(&relay, &primary.node(1 + nth % 3)).await, pull(&other, &relay).await] {
            assert!(matches!(*sizes, [..400]), "{sizes:?}");
        }
        assert_eq!(counter(&other), nth as u64);
    }
    assert!(other.status().epoch >= epoch + 3 && other.state() == primary.node(1).state());
    let status = other.status();
    assert_eq!((status.problem, status.members.len(), status.unsent_updates), (None, 0, 0));
    sleep(Duration::from_secs(5)).await;
    let file = standby.file(4);
    pull(&relay, &primary.node(2)).await;
    assert!(standby.file(4) == file, "an idle pull writes nothing");
}

#[tokio::test(start_paused = true)]
async fn first_copy_has_bounded_parts_and_resumes() {
    let far = TestCluster { round_trip: RoundTrip(Duration::from_millis(150)), ..cluster(1..3) };
    let (primary, standby) = (Site::new(far, PRIMARY), Site::new(cluster(4..5), Role::Following));
    let (source, follower) = (&primary.node(1), standby.node(4));
    fill(source, 0..200).await;
    sleep(TIMEOUT).await;
    let mut calls = 0..2;
    let interrupted = follower.follow_source(|request| {
        let is_connected = calls.next().is_some();
        async move {
            is_connected.then_some(()).ok_or("the link is down")?;
            Ok::<_, &str>(source.serve_follower(&request).await.expect("served"))
        }
    });
    assert_eq!(interrupted.await, Err(CollectionError::Unavailable("the link is down".into())));
    assert!(follower.is_loading());
    count(source, Consistency::Majority).await.expect("accepted");
    let sizes = pull(&follower, &primary.node(2)).await;
    assert!(sizes.iter().all(|size| *size < 4 << 20), "{sizes:?}");
    assert!(sizes.iter().sum::<usize>() < 7_000_000, "the first parts are kept: {sizes:?}");
    assert!(follower.state() == source.state() && counter(&follower) == 1);
}

#[tokio::test(start_paused = true)]
async fn follower_behind_the_log_or_the_epochs_loads_a_copy() {
    let options = CollectionOptions { log_bytes_min: 1_000, ..cluster(1..2).options };
    let primary = Site::new(TestCluster { options, ..cluster(1..2) }, PRIMARY);
    let standby = Site::new(cluster(4..5), Role::Following);
    let (source, follower) = (primary.node(1), standby.node(4));
    for (nth, pause) in
        [Duration::ZERO, Duration::ZERO, 4 * CLEANUP_INTERVAL].into_iter().enumerate()
    {
        fill(&source, 10 * nth..10 * nth + 10).await;
        sleep(pause).await;
        assert_eq!(pull(&follower, &source).await.len(), if nth == 0 { 1 } else { 2 });
        assert!(follower.state() == source.state());
    }
    assert_eq!(follower.status().lost_updates, 0);
}

#[tokio::test(start_paused = true)]
async fn source_asks_a_majority_whether_collections_exist() {
    let unused = TestCluster { without_types: cluster(1..4).nodes.into(), ..cluster(1..4) };
    let (primary, standby) =
        (Site::new(unused, PRIMARY), Site::new(cluster(4..5), Role::Following));
    let (source, follower) = (primary.node(3), standby.node(4));
    assert_eq!(pull(&follower, &source).await, [1]);
    assert!(standby.file(4).is_empty() && primary.file(3).is_empty());
    *primary.cluster.suspected.lock() = [NodeId(3)].into();
    *primary.cluster.without_types.lock() = [NodeId(3)].into();
    count(&primary.node(1), Consistency::Majority).await.expect("accepted");
    assert!(!source.is_in_use());
    pull(&follower, &source).await;
    assert_eq!(counter(&follower), 1);
}

#[tokio::test(start_paused = true)]
async fn standby_serves_only_local_reads_and_followers() {
    let (primary, standby) =
        (Site::new(cluster(1..2), PRIMARY), Site::new(cluster(4..5), Role::Following));
    let (source, follower) = (primary.node(1), standby.node(4));
    count(&source, Consistency::Local).await.expect("accepted");
    pull(&follower, &source).await;
    let refused = Err(CollectionError::NotPrimary { primary: None });
    assert_eq!(count(&follower, Consistency::Local).await, refused);
    assert_eq!(
        follower.read("counter", "key", &requirements(Consistency::Majority)).await,
        refused
    );
    assert!(follower.clear("counter").await.is_err());
    let (key, local) = (FollowedKeys::One("key".into()), requirements(Consistency::Local));
    let mut events = follower.follow("counter".into(), key, &local).await.expect("served");
    for value in ["1", "2"] {
        let event = events.next().await.expect("an event").expect("no error").0;
        assert_eq!(event, CollectionEvent::Value("key".into(), Some(value.into())));
        count(&source, Consistency::Local).await.expect("accepted");
        pull(&follower, &source).await;
    }
    assert!(matches!(source.serve_standby(&[99]).await, Err(CollectionError::Invalid(_))));
    assert!(matches!(follower.serve_standby(&[1]).await, Err(CollectionError::NotPrimary { .. })));
    let call = |_| async { Err("never sent") };
    assert!(
        source.follow_source(call).await.is_err_and(|error| error.to_string().contains("role"))
    );
}

#[tokio::test(start_paused = true)]
async fn switchovers_lose_nothing_and_need_no_copy() {
    let (mut old, mut new) =
        (Site::new(cluster(1..4), PRIMARY), Site::new(cluster(4..7), Role::Following));
    count(&old.node(1), Consistency::Majority).await.expect("accepted");
    fill(&old.node(1), 0..2).await;
    for promotions in 1..=4 {
        let nodes = old.nodes();
        let [first, _, last] = nodes.as_slice() else { panic!("three nodes run") };
        let keyed = increment(last.caller(Some(promotions.to_string().into())));
        last.write(keyed.clone(), &requirements(Consistency::Local)).await.expect("accepted");
        assert!(last.drain(TIMEOUT).await.is_err(), "the node still writes");
        old.set_role(Role::Closed { promotions: promotions - 1 });
        assert!(count(first, Consistency::Local).await.is_err());
        assert!(
            join_all(nodes.iter().map(|node| node.drain(TIMEOUT))).await.iter().all(Result::is_ok)
        );
        for node in new.nodes() {
            pull(&node, first).await;
        }
        old.set_role(Role::Following);
        new.promote(&old, promotions);
        let (started, writer) = (Instant::now(), new.nodes().pop().expect("a node"));
        let repeated = writer.write(keyed, &requirements(Consistency::Majority)).await;
        assert!(
            repeated.expect("accepted").is_replayed && started.elapsed() < Duration::from_secs(1)
        );
        assert!(new.cluster.roster.lock().members.keys().eq(&new.cluster.nodes));
        for node in &nodes {
            assert!(matches!(*pull(node, &writer).await, [..400]));
            assert_eq!((counter(node), node.status().lost_updates), (1 + promotions, 0));
        }
        std::mem::swap(&mut old, &mut new);
    }
}

/// The collections are ahead of the cut, so the promoted log has effects whose records some copies have dropped.
#[tokio::test(start_paused = true)]
async fn forced_promotion_counts_a_repeated_effect_once() {
    for is_ahead_absent in [false, true] {
        let (primary, standby) =
            (Site::new(cluster(1..2), PRIMARY), Site::new(cluster(4..7), Role::Following));
        let (source, ahead) = (primary.node(1), standby.node(6));
        send_effect(&source, 1, 1).await;
        pull(&standby.node(4), &source).await;
        pull(&standby.node(5), &source).await;
        send_effect(&source, 2, 1).await;
        send_effect(&source, 3, 1).await;
        sleep(Duration::from_secs(3)).await;
        pull(&ahead, &source).await;
        assert_eq!(ahead.status().request_records, 1);
        if is_ahead_absent {
            standby.cluster.running.lock().remove(&NodeId(6));
        }
        standby.promote(&primary, 1);
        for index in 1..=3 {
            send_effect(&standby.node(4), index, 9).await;
        }
        ahead.set_role(Role::Primary { promotions: 1 });
        standby.cluster.running.lock().insert(NodeId(6), Arc::clone(&ahead));
        let epoch = standby.node(4).status().epoch;
        sleep(3 * CLEANUP_INTERVAL).await;
        assert_eq!(standby.nodes().iter().map(|node| counter(node)).collect::<Vec<_>>(), [3; 3]);
        assert!(ahead.status().epoch > epoch, "the cleanup doesn't wait for the old primary");
    }
}

/// The restored metadata has a roster of a later stage than the restored copy.
#[tokio::test(start_paused = true)]
async fn backup_of_a_promoted_cluster_is_restored() {
    let promoted = Site::new(cluster(1..2), Role::Primary { promotions: 3 });
    count(&promoted.node(1), Consistency::Local).await.expect("accepted");
    let part = promoted.node(1).read_backup(&[], Instant::now() + TIMEOUT).await;
    let part = part.expect("served").expect("the first part");
    let (mut loader, directory) =
        (BackupLoader::default(), tempfile::tempdir().expect("a directory"));
    loader.push(&part.content).expect("readable");
    let path = directory.path().join("7");
    std::fs::create_dir(&path).expect("created");
    loader.finish(Box::new(RedbStorage::open(&path)), 1_000).expect("restored");
    let roster = promoted.cluster.roster.lock().clone().into();
    let restored = Site::open(TestCluster { roster, ..cluster(7..8) }, PRIMARY, directory);
    sleep(Duration::from_secs(1)).await;
    assert!(restored.cluster.roster.lock().members.keys().eq([&NodeId(7)]));
    count(&restored.node(7), Consistency::Majority).await.expect("accepted");
    assert_eq!(counter(&restored.node(7)), 2);
}

#[tokio::test(start_paused = true)]
async fn long_round_trip_gets_larger_pushes() {
    let round_trip = RoundTrip(Duration::from_millis(200));
    let site = Site::new(TestCluster { round_trip, ..cluster(1..3) }, PRIMARY);
    count(&site.node(1), Consistency::Majority).await.expect("accepted");
    let started = Instant::now();
    fill(&site.node(1), 0..120).await;
    count(&site.node(1), Consistency::Majority).await.expect("accepted");
    assert!(started.elapsed() <= 5 * round_trip.0, "6 MB take {:?}", started.elapsed());
}

//! Batches in a cluster whose nodes are killed or replaced.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use serde_json::json;
use stead_tests::{cli::stead, cluster::Cluster, recorder};

use crate::single_node::batches::{assert_recorded_once, lines, try_batch};

const PARTITIONS: (&str, &str) = ("STEAD_NODE_PARTITIONS", "4");
const BATCH_LINES: u64 = 100;

/// How far the senders are, and where they stop.
struct Progress {
    sent: AtomicU64,
    end: AtomicU64,
}

/// Sends batches, each until all its lines have succeeded. After a failure it takes the next server.
async fn send(servers: Vec<SocketAddr>, producer: Option<&'static str>, progress: Arc<Progress>) {
    let (mut servers, mut next) = (servers.into_iter().cycle().peekable(), 0);
    for _ in 0..10_000 {
        if next >= progress.end.load(Ordering::SeqCst) {
            return;
        }
        let server = *servers.peek().expect("a server");
        let results = try_batch(server, &[], &lines(next..next + BATCH_LINES, producer)).await;
        let succeeded = results.iter().flatten().filter(|result| result["problem"].is_null());
        if succeeded.count() as u64 == BATCH_LINES {
            next += BATCH_LINES;
            progress.sent.fetch_max(next, Ordering::SeqCst);
        } else {
            assert!(producer.is_some(), "the node retries by itself: {results:?}");
            servers.next();
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("the sender doesn't finish");
}

/// Kills and restarts nodes while one sender for each list of servers runs, and checks the journal.
async fn kill_under_load(
    cluster: &mut Cluster,
    victims: &[usize],
    senders: Vec<Vec<SocketAddr>>,
    producer: Option<&'static str>,
) {
    recorder::deploy(cluster.node(0), json!({})).await;
    let progress = Arc::new(Progress { sent: AtomicU64::new(0), end: AtomicU64::new(u64::MAX) });
    let start = |servers| tokio::spawn(send(servers, producer, Arc::clone(&progress)));
    let senders: Vec<_> = senders.into_iter().map(start).collect();
    let go_on = async |cluster: &Cluster| {
        let wanted = progress.sent.load(Ordering::SeqCst) + 2 * BATCH_LINES;
        let has_sent = async || progress.sent.load(Ordering::SeqCst) >= wanted;
        cluster.running().next().expect("a node").wait_until("batches succeed", has_sent).await;
    };
    for victim in victims {
        go_on(cluster).await;
        cluster.kill(*victim);
        go_on(cluster).await;
        cluster.restart(*victim).await;
        cluster.wait_stable().await;
    }
    progress.end.store(0, Ordering::SeqCst);
    futures::future::try_join_all(senders).await.expect("the senders succeed");
    assert_recorded_once(cluster.node(0), progress.sent.load(Ordering::SeqCst)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_keep_their_order_while_leaders_are_killed() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[PARTITIONS]).await;
    let senders = vec![vec![cluster.node(0).ingress]];
    kill_under_load(&mut cluster, &[1, 2], senders, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_of_two_senders_count_once_while_nodes_are_killed() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(directory.path(), 3, &[PARTITIONS]).await;
    let senders = vec![cluster.ingresses(), cluster.ingresses().into_iter().rev().collect()];
    kill_under_load(&mut cluster, &[0, 2], senders, Some("p")).await;
}

/// With one replica of each partition, the new node has only what was copied to it.
#[tokio::test(flavor = "multi_thread")]
async fn producers_move_with_their_partition() {
    let directory = tempfile::tempdir().expect("a directory");
    let settings =
        [PARTITIONS, ("STEAD_CLUSTER_REPLICAS", "1"), ("STEAD_JOURNAL_CHECKPOINT_AGE", "1s")];
    let mut cluster = Cluster::start(directory.path(), 1, &settings).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let lines = lines(0..100, Some("p"));
    try_batch(cluster.node(0).ingress, &[], &lines).await.expect("a response");
    let new = cluster.add().await;
    let id = cluster.id(new).await;
    let leads = |status: &stead_api::ClusterStatus| {
        status.partitions.iter().filter(|one| one.leader.as_ref() == Some(&id)).count() >= 2
    };
    cluster.wait_until(new, "the new node leads", leads).await;
    let results = try_batch(cluster.node(new).ingress, &[], &lines).await.expect("a response");
    assert!(results.iter().all(|result| result["duplicate"] == true), "{results:?}");
    assert_recorded_once(cluster.node(new), 100).await;
    let listed =
        stead(cluster.node(new), &["producers", "--json"]).await.json()["producers"].clone();
    assert_eq!((&listed[0]["sequence"], &listed[0]["partitions"]), (&json!(99), &json!(4)));
}

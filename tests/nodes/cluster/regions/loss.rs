//! Each region in turn is cut off, and killed, during transfers between accounts.
//!
//! `STEAD_REGION_SECONDS=15` makes each loss so long, and the round trips as long as between
//! continents. With `--nocapture`, the test prints the pauses, and what the clients in an isolated region see.

use std::{
    collections::BTreeSet,
    path::Path,
    time::{Duration, Instant},
};

use http::Method;
use serde_json::json;
use stead_api::ClusterStatus;
use stead_model::Random;
use stead_tests::{
    cluster::Cluster,
    cluster_status::{is_stable, region_of, split_partitions},
    environment,
    load::{Load, LoadOptions, OnFailure, Servers},
    recorder,
    transfers::Transfers,
};

use super::isolated_clients::{IsolatedClients, Responses};

/// The region of each node. The second node in `eu` could take the replicas of a lost region.
const NODES: [&str; 4] = ["eu", "us", "asia", "eu"];
const REGIONS: [&str; 3] = ["eu", "us", "asia"];
/// How often the voters are compared during a loss.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    CutOff,
    Kill,
}

/// The size of a run.
struct Extent {
    partitions: u16,
    round_trips: &'static str,
    jitter: Duration,
    longest_round_trip: Duration,
    /// The number of accounts, and of transfers at the same time.
    transfers: (u64, u64),
    /// How long a region stays away after the others have taken over.
    loss: Duration,
    /// How long a single node may be away before it is replaced. It is shorter than a loss.
    grace: &'static str,
    /// The regions that must get no copy. With a short grace, a node of `eu` that starts late is
    /// rightly replaced by the other one.
    regions_without_copy: &'static [&'static str],
    /// The deadline of the clients in the isolated region; `None` for the default.
    deadline: Option<Duration>,
}

impl Extent {
    fn from_environment() -> Self {
        match environment::number("STEAD_REGION_SECONDS", 0) {
            0 => Self {
                partitions: 4,
                round_trips: "10ms,us:asia=20ms",
                jitter: Duration::from_millis(2),
                longest_round_trip: Duration::from_millis(20),
                transfers: (8, 8),
                loss: Duration::from_millis(1_500),
                grace: "1s",
                regions_without_copy: &["us", "asia"],
                deadline: Some(Duration::from_millis(700)),
            },
            seconds => Self {
                partitions: 12,
                round_trips: "eu:us=30ms,eu:asia=80ms,us:asia=150ms",
                jitter: Duration::from_millis(5),
                longest_round_trip: Duration::from_millis(150),
                transfers: (100, 50),
                loss: Duration::from_secs(seconds),
                grace: "10s",
                regions_without_copy: &REGIONS,
                deadline: None,
            },
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_region_loses_nothing_and_is_not_copied() {
    let mut random = environment::random("region loss");
    let directory = tempfile::tempdir().expect("a directory");
    let mut run = Run::start(directory.path(), Extent::from_environment(), &mut random).await;
    let (node, ingresses) = (run.cluster.node(0), run.cluster.ingresses());
    let transfers = Transfers::start(node, &ingresses, run.extent.transfers, &mut random).await;
    let snapshots = run.count_installed_snapshots();

    let budget = Duration::from_secs(2) + 10 * run.extent.longest_round_trip;
    println!("round trips: {}; budget of a pause: {budget:?}\n", run.extent.round_trips);
    println!("| fault | region | partitions led | pause | budget | longest wait at the return |");
    println!("|---|---|---|---|---|---|");
    for fault in [Fault::CutOff, Fault::Kill] {
        for region in REGIONS {
            let Loss { led, pause, return_pause } = run.lose(region, fault).await;
            let verdict = if pause <= budget { "met" } else { "**missed**" };
            let (pause, back) = (pause.as_millis(), return_pause.as_millis());
            println!("| {fault:?} | {region} | {led} | {pause} ms | {verdict} | {back} ms |");
        }
    }
    println!("\n{}", run.responses);

    assert_eq!(run.count_installed_snapshots(), snapshots, "a replica was copied anew");
    let history = run.load.finish().await.history;
    assert_eq!(transfers.finish(&run.cluster).await, Vec::<String>::new());
    for node in run.cluster.running() {
        let verdict = recorder::check(node, &history).await;
        println!("{verdict}");
        assert_eq!(verdict.violations, Vec::<String>::new());
        assert!(!node.log_text().contains("panicked at"), "{}", node.log_tail());
    }
}

/// What callers outside a lost region have observed.
struct Loss {
    /// The number of partitions that the region led.
    led: usize,
    /// The longest wait for a command during the loss.
    pause: Duration,
    /// The same from the region's return until the cluster was stable.
    return_pause: Duration,
}

/// A cluster with one caller for each partition.
struct Run {
    extent: Extent,
    cluster: Cluster,
    /// The callers' entities, by partition.
    entities: Vec<String>,
    servers: Servers,
    load: Load,
    responses: Responses,
}

impl Run {
    async fn start(directory: &Path, extent: Extent, random: &mut Random) -> Self {
        let ms = |time: Duration| format!("{}ms", time.as_millis());
        let settings = [
            ("STEAD_NODE_PARTITIONS", &*extent.partitions.to_string()),
            ("STEAD_CLUSTER_GRACE", extent.grace),
            ("STEAD_CLUSTER_ROUND_TRIP", &ms(extent.longest_round_trip + extent.jitter)),
            ("STEAD_CHAOS_ENABLED", "true"),
            ("STEAD_CHAOS_ROUND_TRIPS", extent.round_trips),
            ("STEAD_CHAOS_JITTER", &ms(extent.jitter)),
        ];
        let mut cluster = Cluster::stopped(None, directory, NODES.len(), &settings);
        for (index, region) in NODES.into_iter().enumerate() {
            cluster.set(index, "STEAD_CLUSTER_REGION", region);
        }
        cluster.start_together(&Vec::from_iter(0..NODES.len())).await;
        cluster.wait_until(0, "placement is at rest", is_at_rest).await;
        recorder::deploy(cluster.node(0), json!({})).await;
        let entities = recorder::one_in_each_partition("", extent.partitions);
        let servers = Servers::new(cluster.ingresses());
        let options = LoadOptions {
            callers: entities.len(),
            entities: entities.clone(),
            one_entity_each: true,
            on_failure: OnFailure::Retry,
            pause: Duration::from_millis(10),
        };
        let load = Load::start(&servers, options, random);
        Self { extent, cluster, entities, servers, load, responses: Responses::default() }
    }

    /// Takes a region away, and brings it back.
    async fn lose(&mut self, region: &str, fault: Fault) -> Loss {
        let (inside, outside): (Vec<usize>, Vec<usize>) =
            (0..NODES.len()).partition(|index| NODES[*index] == region);
        let ingresses = |nodes: &[usize]| -> Vec<_> {
            nodes.iter().map(|index| self.cluster.node(*index).ingress).collect()
        };
        self.servers.replace(ingresses(&outside)).await;
        let clients = match fault {
            Fault::CutOff => {
                let (nodes, deadline) = (ingresses(&inside), self.extent.deadline);
                Some(IsolatedClients::prepare(nodes, self.extent.partitions, deadline).await)
            }
            Fault::Kill => None,
        };
        let leads = |status: &ClusterStatus| is_at_rest(status) && count_led(status, region) > 0;
        let status = self.cluster.wait_until(outside[0], "the region leads", leads).await;
        let (inside_ids, outside_ids) = (self.ids(&inside).await, self.ids(&outside).await);

        let start = Instant::now();
        match fault {
            Fault::CutOff => {
                tokio::join!(self.block(&inside, &outside_ids), self.block(&outside, &inside_ids));
            }
            Fault::Kill => inside.iter().for_each(|index| self.cluster.kill(*index)),
        }
        let stay_away = self.watch_loss(outside[0], voters(&status));
        match clients {
            Some(clients) => {
                let responses = clients.run_during(stay_away).await;
                self.responses.extend(responses);
            }
            None => stay_away.await,
        }
        let pause = self.longest_wait_since(start).await;

        let end = Instant::now();
        match fault {
            Fault::CutOff => {
                tokio::join!(self.block(&inside, &[]), self.block(&outside, &[]));
            }
            Fault::Kill => self.cluster.start_together(&inside).await,
        }
        for index in 0..NODES.len() {
            self.cluster.wait_until(index, "the region is back", is_at_rest).await;
        }
        let return_pause = self.longest_wait_since(end).await;
        Loss { led: count_led(&status, region), pause, return_pause }
    }

    /// Waits until the other regions have taken over, and then for the time of a loss. Meanwhile no
    /// replica may move.
    async fn watch_loss(&self, observer: usize, before: Vec<BTreeSet<String>>) {
        self.wait_for_every_partition().await;
        let end = Instant::now() + self.extent.loss;
        while Instant::now() < end {
            tokio::time::sleep(POLL_INTERVAL).await;
            let status = self.cluster.status(observer).await;
            assert_eq!((&voters(&status), &status.moves[..]), (&before, &[][..]));
        }
    }

    /// Waits until each partition has acknowledged a command that is sent from now on.
    async fn wait_for_every_partition(&self) {
        let start = Instant::now();
        let has_answered = |entity: &String| {
            let observed = self.load.observed();
            let last = observed.latencies.get(entity).and_then(|latencies| latencies.last());
            last.is_some_and(|last| last.sent >= start)
        };
        let node = self.cluster.running().next().expect("a running node");
        node.wait_until("every partition answers", async || self.entities.iter().all(has_answered))
            .await;
    }

    /// The longest latency from a moment until now. Commands that are on their way count, too.
    async fn longest_wait_since(&self, moment: Instant) -> Duration {
        self.wait_for_every_partition().await;
        self.load.observed().longest_latency_since(moment)
    }

    async fn ids(&self, nodes: &[usize]) -> Vec<String> {
        futures::future::join_all(nodes.iter().map(|index| self.cluster.id(*index))).await
    }

    /// Cuts nodes off from the nodes with these ids, and from no others.
    async fn block(&self, nodes: &[usize], ids: &[String]) {
        for node in nodes.iter().map(|index| self.cluster.node(*index)) {
            let body = json!({"nodes": ids});
            let response = node.admin_request(Method::PUT, "/chaos/blocked-nodes", &body).await;
            assert!(response.status.is_success(), "{}", response.text());
        }
    }

    fn count_installed_snapshots(&self) -> usize {
        let nodes = self.cluster.running().zip(NODES);
        let nodes = nodes.filter(|(_, region)| self.extent.regions_without_copy.contains(region));
        let logs = nodes.map(|(node, _)| node.log_text());
        logs.map(|log| log.matches("installed a snapshot").count()).sum()
    }
}

/// Whether the cluster is stable, and survives the loss of any region.
fn is_at_rest(status: &ClusterStatus) -> bool {
    let has_all_regions = |ids: &BTreeSet<String>| {
        let regions: BTreeSet<_> = ids.iter().filter_map(|id| region_of(status, id)).collect();
        regions == BTreeSet::from(REGIONS)
    };
    let mut placements = status.partitions.iter().filter_map(|known| known.placement.as_ref());
    is_stable(status, NODES.len())
        && voters(status).iter().all(has_all_regions)
        && placements.all(|placement| placement.progress.is_none())
}

fn voters(status: &ClusterStatus) -> Vec<BTreeSet<String>> {
    status.partitions.iter().map(|partition| partition.voters.iter().cloned().collect()).collect()
}

/// The number of partitions of entities whose leader is in a region.
fn count_led(status: &ClusterStatus, region: &str) -> usize {
    let leaders = split_partitions(status).1.iter().filter_map(|known| known.leader.as_deref());
    leaders.filter(|id| region_of(status, id) == Some(region)).count()
}

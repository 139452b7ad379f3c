//! Measures how long entities are unavailable when the leader of their partition fails.
//!
//! One caller for each partition sends commands to the nodes that stay. For every partition
//! that the faulty node led, the pause is the longest time for which its caller waited for an
//! acknowledgement. It counts commands that were sent until 1.5 seconds after the fault. Longer waits
//! in the 2.5 seconds afterwards are shown in a column of their own. BENCHMARKS.md says why.
//!
//! Each node has a network namespace of its own, so that its link can fail, too. That takes root;
//! `STEAD_NO_NAMESPACES=1` skips link faults.
//!
//! ```sh
//! cargo build --release -p stead
//! cargo run --release -p stead-benchmarks --example failover -- 10
//! cargo run --release -p stead-benchmarks --example failover -- 50 SIGTERM SIGKILL
//! cargo run --release -p stead-benchmarks --example failover -- replay 3
//! ```
//!
//! The number is the number of faults of each kind. The kinds can be named. `none` shows how long
//! callers wait without a fault. `replay` measures how much of the pause is the replay of an
//! entity's events.
//!
//! Each line also has the longest `fdatasync` and the longest delay of a thread's wake-up, both measured by this program
//! while the callers waited.
//!
//! Each caller waits 5 ms between its commands, which keeps two cores busy. With
//! `STEAD_CALLER_PAUSE_MS=25` they are idle more than half of the time.

mod replay;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde_json::json;
use stead_tests::{
    cluster::Cluster,
    cluster_status::{own_node, split_partitions},
    environment,
    load::{Load, LoadOptions, OnFailure, Servers},
    machine_delays::{DelayKind, MachineDelays},
    network::{LinkFault, Network},
    recorder,
};

const NODES: usize = 3;
const FAULT_DURATION: Duration = Duration::from_secs(4);
/// Commands that are sent later are not affected by the failover.
const FAILOVER_DURATION: Duration = Duration::from_millis(1_500);
/// The time in which callers settle on other nodes before a fault.
const SETTLE_TIME: Duration = Duration::from_millis(700);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// The comparison: how long callers wait without a fault.
    None,
    Kill,
    Terminate,
    Freeze,
    Isolate,
}

impl Fault {
    const ALL: [Self; 5] = [Self::None, Self::Kill, Self::Terminate, Self::Freeze, Self::Isolate];

    fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Kill => "SIGKILL",
            Self::Terminate => "SIGTERM",
            Self::Freeze => "SIGSTOP",
            Self::Isolate => "network-isolation",
        }
    }

    fn named(name: &str) -> Self {
        let fault = Self::ALL.into_iter().find(|fault| fault.name() == name);
        fault.unwrap_or_else(|| {
            panic!("unknown fault {name}: name some of {:?}", Self::ALL.map(Self::name))
        })
    }
}

#[tokio::main]
async fn main() {
    let mut arguments = std::env::args().skip(1).peekable();
    let is_replay = arguments.next_if(|text| text == "replay").is_some();
    let count = arguments.next().map_or(5, |text| text.parse().expect("a number"));
    let names: Vec<String> = arguments.collect();
    let kinds: Vec<Fault> = match names.is_empty() {
        true => Fault::ALL.into(),
        false => names.iter().map(|name| Fault::named(name)).collect(),
    };
    if is_replay { replay::measure(count).await } else { measure(&kinds, count).await }
}

async fn measure(kinds: &[Fault], count: usize) {
    let mut random = environment::random("failover");
    let directory = tempfile::tempdir().expect("a directory");
    let network = Network::new();
    let has_network = network.is_some();
    let kinds = kinds.iter().copied().filter(|fault| *fault != Fault::Isolate || has_network);
    let faults: Vec<Fault> = std::iter::repeat_n(kinds, count).flatten().collect();
    let mut cluster = Cluster::start_in(network, directory.path(), NODES, &[]).await;
    recorder::deploy(cluster.node(0), json!({})).await;
    let entities = one_entity_per_partition(&cluster).await;
    let servers = Servers::new(cluster.ingresses());
    let load = Load::start(&servers, one_caller_each(entities.values().cloned()), &mut random);

    let delays = MachineDelays::start(directory.path()).expect("a file for measurements");

    let mut pauses: BTreeMap<Fault, Pauses> = BTreeMap::new();
    for (round, fault) in faults.iter().enumerate() {
        let node = random.below(NODES as u64) as usize;
        servers.replace(cluster.ingresses_without(node)).await;
        tokio::time::sleep(SETTLE_TIME).await;
        let led = partitions_led_by(&cluster, node).await;
        let start = Instant::now();
        match fault {
            Fault::None => {}
            Fault::Kill => cluster.kill(node),
            Fault::Terminate => cluster.stop(node),
            Fault::Freeze => cluster.node(node).signal("STOP"),
            Fault::Isolate => cluster.network().inject(node, &LinkFault::Isolated),
        }
        tokio::time::sleep_until((start + FAULT_DURATION).into()).await;
        let led = led.iter().filter_map(|partition| entities.get(partition));
        let (mut found, mut later) = (Vec::new(), Duration::ZERO);
        let end_of_failover = start + FAILOVER_DURATION;
        for entity in led {
            let observed = load.observed();
            let pause = observed.longest_wait(entity, start, end_of_failover);
            found.push(pause.unwrap_or(FAULT_DURATION));
            let wait = observed.longest_wait(entity, end_of_failover, Instant::now());
            later = later.max(wait.unwrap_or(FAULT_DURATION));
        }
        match fault {
            Fault::None => {}
            Fault::Kill | Fault::Terminate => cluster.restart(node).await,
            Fault::Freeze => cluster.node(node).signal("CONT"),
            Fault::Isolate => cluster.network().heal(node),
        }
        let delay = |kind| delays.longest(kind, start, end_of_failover);
        println!(
            "{:2} {:17} {} partitions, longest pause {:.1?}, later {:.1?}; stable after {:.1?}; \
             longest delays by the machine: fdatasync {:.0?}, wake-up {:.0?}",
            round + 1,
            fault.name(),
            found.len(),
            found.iter().max().copied().unwrap_or_default(),
            later,
            cluster.wait_stable().await,
            delay(DelayKind::Sync),
            delay(DelayKind::Sleep),
        );
        let pauses = pauses.entry(*fault).or_default();
        pauses.failover.extend(found);
        pauses.later_max = pauses.later_max.max(later);
    }
    let observed = load.finish().await;
    print_pauses(&mut pauses, count);
    let verdict = recorder::check(cluster.node(0), &observed.history).await;
    println!("\n{verdict}, {} retries", observed.retries);
    assert_eq!(verdict.violations, Vec::<String>::new());
}

/// How long callers waited.
#[derive(Default)]
struct Pauses {
    /// In each failover, for each partition.
    failover: Vec<Duration>,
    /// The longest wait after the failovers.
    later_max: Duration,
}

fn print_pauses(pauses: &mut BTreeMap<Fault, Pauses>, count: usize) {
    println!(
        "\n| fault | faults | partitions | p50 | p99 | max | later, max |\n|---|---|---|---|---|---|---|"
    );
    for (fault, Pauses { failover: pauses, later_max }) in pauses {
        pauses.sort_unstable();
        let quantile = |share: f64| {
            let last = pauses.len().saturating_sub(1);
            let index = ((pauses.len() as f64 * share) as usize).min(last);
            pauses.get(index).copied().unwrap_or_default().as_millis()
        };
        println!(
            "| {} | {count} | {} | {} ms | {} ms | {} ms | {} ms |",
            fault.name(),
            pauses.len(),
            quantile(0.5),
            quantile(0.99),
            quantile(1.0),
            later_max.as_millis()
        );
    }
}

/// One caller for each entity, with a short pause between its commands.
fn one_caller_each(entities: impl Iterator<Item = String>) -> LoadOptions {
    let entities: Vec<String> = entities.collect();
    LoadOptions {
        callers: entities.len(),
        entities,
        one_entity_each: true,
        on_failure: OnFailure::Retry,
        pause: Duration::from_millis(environment::number("STEAD_CALLER_PAUSE_MS", 5)),
    }
}

/// The partitions that a node leads, according to its own report.
async fn partitions_led_by(cluster: &Cluster, node: usize) -> Vec<u16> {
    let status = cluster.status(node).await;
    let id = Some(&own_node(&status).node);
    let led = status.partitions.iter().filter(|partition| partition.leader.as_ref() == id);
    led.map(|partition| partition.partition).collect()
}

/// The partition of an entity.
async fn partition_of(cluster: &Cluster, entity: &str) -> u16 {
    cluster.node(0).entity_status(entity).await.partition
}

async fn one_entity_per_partition(cluster: &Cluster) -> BTreeMap<u16, String> {
    let partitions = split_partitions(&cluster.status(0).await).1.len();
    let mut entities = BTreeMap::new();
    for nth in 0_u32.. {
        if entities.len() == partitions {
            break;
        }
        let entity = format!("recorder/{nth}");
        entities.entry(partition_of(cluster, &entity).await).or_insert(entity);
    }
    entities
}

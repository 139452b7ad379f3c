//! A run consists of phases. In each phase faults are injected while callers run; at its end
//! all faults are healed and everything is checked.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    time::{Duration, Instant},
};

use serde_json::json;
use stead_model::Random;
use stead_tests::{
    client::Client, cluster::Cluster, copies, exactly_once::EntityEvents, network::Network,
    recorder, transfers::Transfers,
};
use tempfile::TempDir;

use super::{
    callers::{Addresses, Callers, query, record},
    feed_readers::FeedReaders,
    injection::{Injector, NODES},
    rebuilt_view::RebuiltView,
    replicas::compare,
    schedule::{Fault, Schedule},
    tallies::Tallies,
};

const PARTITIONS: u16 = 16;
/// The time in which every replica learns that the last entries are committed.
const REPLICATION_TIME: Duration = Duration::from_secs(2);
/// The time until everything is checked. The next phase has new entities.
const PHASE_DURATION: Duration = Duration::from_secs(300);
/// The number of acknowledged commands that are retried on each node.
const RETRIES: usize = 100;
/// The number of accounts, and of transfers at the same time.
const TRANSFERS: (u64, u64) = (100, 8);
const SOAK_TRANSFERS: (u64, u64) = (1_000, 50);

/// A cluster with the faults that were injected and the violations that were found.
pub struct Run {
    directory: Option<TempDir>,
    path: PathBuf,
    cluster: Cluster,
    nodes: Vec<Addresses>,
    feed_readers: Option<FeedReaders>,
    transfers: Option<Transfers>,
    tallies: Option<Tallies>,
    rebuilt_view: Option<RebuiltView>,
    random: Random,
    is_soak: bool,
    injected: BTreeMap<Fault, usize>,
    acknowledged: u64,
    operations: usize,
    /// The journals at the end of all phases, as callers were shown them.
    shown: EntityEvents,
    violations: Vec<String>,
    start: Instant,
}

impl Run {
    pub async fn start(network: Network, mut random: Random, is_soak: bool) -> Self {
        let directory = match std::env::var_os("STEAD_CHAOS_DIRECTORY") {
            Some(parent) => tempfile::Builder::new().prefix("chaos-").tempdir_in(parent),
            None => tempfile::tempdir(),
        };
        let directory = directory.expect("a directory");
        let partitions = PARTITIONS.to_string();
        let settings = [
            ("STEAD_NODE_PARTITIONS", partitions.as_str()),
            // Small segments and frequent checkpoints, so that faults interrupt their creation,
            // and nodes that were away receive snapshots.
            ("STEAD_JOURNAL_CHECKPOINT_AGE", "2s"),
            ("STEAD_JOURNAL_SEGMENT_SIZE", "1MiB"),
            ("STEAD_CLUSTER_GRACE", "5s"),
        ];
        let cluster = Cluster::start_in(Some(network), directory.path(), NODES, &settings).await;
        recorder::deploy(cluster.node(0), json!({"snapshot": {"every-events": 50}})).await;
        copies::deploy(cluster.node(0)).await;
        let admins: Vec<_> = cluster.running().map(|node| node.admin).collect();
        let extent = if is_soak { SOAK_TRANSFERS } else { TRANSFERS };
        let transfers =
            Transfers::start(cluster.node(0), &cluster.ingresses(), extent, &mut random).await;
        let pause = Duration::from_millis(if is_soak { 50 } else { 200 });
        let tallies =
            Tallies::start(cluster.node(0), &cluster.ingresses(), pause, &mut random).await;
        let nodes: Vec<_> = cluster.running().map(|node| (node.ingress, node.admin)).collect();
        let rebuild_interval = Duration::from_secs(if is_soak { 120 } else { 10 });
        Self {
            path: directory.path().to_owned(),
            directory: Some(directory),
            rebuilt_view: Some(RebuiltView::start(nodes.clone(), rebuild_interval)),
            nodes,
            feed_readers: Some(FeedReaders::start(&admins, PARTITIONS, &mut random)),
            transfers: Some(transfers),
            tallies: Some(tallies),
            cluster,
            random,
            is_soak,
            injected: BTreeMap::new(),
            acknowledged: 0,
            operations: 0,
            shown: EntityEvents::new(),
            violations: Vec::new(),
            start: Instant::now(),
        }
    }

    /// Injects all faults of a schedule.
    pub async fn execute(&mut self, mut schedule: Schedule, random: &mut Random) {
        // A short run spends its time on faults, not on the pauses between them.
        let pause_ms = if self.is_soak { 500..2_000 } else { 200..700 };
        let mut next = schedule.next(random);
        for phase in 0.. {
            if next.is_none() {
                return;
            }
            let mut callers = Callers::start(phase, &self.nodes, random);
            let end = Instant::now() + PHASE_DURATION;
            while let Some(fault) = next
                && Instant::now() < end
            {
                let pause_ms = random.within(pause_ms.clone());
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                self.inject(fault).await;
                next = schedule.next(random);
            }
            // After the last fault, more load would only slow the checks down.
            if next.is_none() {
                self.transfers.iter().for_each(Transfers::stop);
                self.tallies.iter().for_each(Tallies::stop);
            }
            self.finish_phase(phase, &mut callers).await;
        }
    }

    async fn inject(&mut self, fault: Fault) {
        // Other nodes take over after 1.2 seconds at most (BENCHMARKS.md).
        let (min_ms, max_ms) = if self.is_soak { (2_000, 5_000) } else { (1_500, 2_500) };
        let duration = (Duration::from_millis(min_ms), Duration::from_millis(max_ms));
        let mut injector =
            Injector { cluster: &mut self.cluster, random: &mut self.random, duration };
        let what = injector.inject(fault).await;
        *self.injected.entry(fault).or_default() += 1;
        for node in self.cluster.exited() {
            let log = self.cluster.node(node).log_tail();
            self.add_violation(format!("node {node} exited after {fault:?}, {what}:\n{log}"));
        }
        // Half of all faults hit a cluster that is still recovering from the previous one.
        let recovery = match self.random.one_in(2) {
            true => "not waited for recovery".to_owned(),
            false => format!("stable after {:.1?}", self.cluster.wait_stable().await),
        };
        let (count, at) = (self.injected.values().sum::<usize>(), self.start.elapsed().as_secs());
        println!("{at:5} s {count:4} {fault:?}, {what}; {recovery}");
    }

    /// Checks that every node serves every entity, and that all observations fit the journal.
    async fn finish_phase(&mut self, phase: usize, callers: &mut Callers) {
        let recovery = self.cluster.wait_stable().await;
        callers.finish().await;
        for node in 0..NODES {
            self.call_every_entity(node, callers).await;
        }
        let mut entries = std::mem::take(&mut *callers.log.lock());
        let observations = &mut entries.observations;
        for node in 0..NODES {
            let (node, history) = (self.cluster.node(node), &mut observations.history);
            recorder::retry_sample(node, history, RETRIES, &mut self.random).await;
        }
        for index in 0..NODES {
            let node = self.cluster.node(index);
            let journal = recorder::journal(node, observations.history.entities()).await;
            let verdict = observations.check(&journal);
            println!("phase {phase}, node {index}: {verdict}");
            for violation in &verdict.violations {
                self.add_violation(format!("phase {phase}, node {index}: {violation}"));
            }
            if index == 0 {
                self.acknowledged += verdict.acknowledged;
            }
            self.shown.extend(journal);
        }
        self.operations += observations.timeline.len();
        println!(
            "phase {phase}: stable after {recovery:.1?}, {} operations, responses by node and \
             status {:?}",
            observations.timeline.len(),
            entries.responses
        );
        self.violations.append(&mut entries.unexpected);
        for panic in self.find_panics() {
            self.add_violation(panic);
        }
    }

    async fn call_every_entity(&mut self, node: usize, callers: &Callers) {
        let (client, ingress) = (Client::default(), self.cluster.node(node).ingress);
        for entity in &callers.entities {
            let called = Instant::now();
            let response = query(&client, ingress, entity).await;
            let text = format!("{response:?}");
            match callers.log.add(node, entity, response) {
                Some(response) => {
                    callers.log.lock().observations.add_query(entity, &response, called, node);
                }
                None => self.add_violation(format!("healed node {node}, query {entity}: {text}")),
            }
            let (called, serial) = (Instant::now(), format!("healed-{node}-{entity}"));
            let response = record(&client, ingress, entity, &serial).await;
            let text = format!("{response:?}");
            match callers.log.add(node, entity, response) {
                Some(response) => {
                    let mut entries = callers.log.lock();
                    entries.observations.add_command(entity, &serial, &response, called, node);
                }
                None => self.add_violation(format!("healed node {node}, command {entity}: {text}")),
            }
        }
    }

    /// Stops all nodes and compares their stores with the events that callers were shown.
    async fn compare_replicas(&mut self) {
        tokio::time::sleep(REPLICATION_TIME).await;
        for node in 0..NODES {
            self.cluster.stop(node);
        }
        for node in 0..NODES {
            let comparison = compare(&self.cluster.data(node), PARTITIONS, &self.shown);
            println!("node {node} stores {} of {} events", comparison.stored, comparison.shown);
            for violation in comparison.violations {
                self.add_violation(violation);
            }
        }
    }

    fn add_violation(&mut self, what: String) {
        println!("VIOLATION {what}");
        self.violations.push(what);
    }

    /// The panics in the nodes' logs.
    fn find_panics(&self) -> Vec<String> {
        let mut panics = Vec::new();
        for entry in std::fs::read_dir(&self.path).expect("the run's directory").flatten() {
            let path = entry.path();
            if path.extension().is_some_and(|extension| extension == "log") {
                let log = std::fs::read(&path).unwrap_or_default();
                let log = String::from_utf8_lossy(&log);
                let lines = log.lines().filter(|line| line.contains("panicked at"));
                panics.extend(lines.map(|line| format!("{}: {line}", path.display())));
            }
        }
        panics
    }

    /// Checks the stores and reports the run. Returns how often each fault was injected.
    ///
    /// # Panics
    /// If there was any violation.
    pub async fn finish(mut self) -> BTreeMap<Fault, usize> {
        if let Some(transfers) = self.transfers.take() {
            for violation in transfers.finish(&self.cluster).await {
                self.add_violation(violation);
            }
        }
        if let Some(view) = self.rebuilt_view.take() {
            for violation in view.finish().await {
                self.add_violation(violation);
            }
        }
        if let Some(tallies) = self.tallies.take() {
            for difference in tallies.finish(&self.cluster, PARTITIONS).await {
                self.add_violation(difference);
            }
        }
        if let Some(readers) = self.feed_readers.take() {
            for violation in readers.finish(&self.shown).await {
                self.add_violation(violation);
            }
        }
        for difference in copies::check(self.cluster.node(0), PARTITIONS, &self.shown).await {
            self.add_violation(difference);
        }
        self.compare_replicas().await;
        println!(
            "{:.0?}: {} faults, {} commands acknowledged, {} operations, {} violations; {:?}",
            self.start.elapsed(),
            self.injected.values().sum::<usize>(),
            self.acknowledged,
            self.operations,
            self.violations.len(),
            self.injected
        );
        assert_eq!(self.violations, Vec::<String>::new());
        assert!(self.acknowledged > 20 * self.injected.len() as u64, "too few commands");
        std::mem::take(&mut self.injected)
    }
}

impl Drop for Run {
    /// Keeps data and logs if the run failed.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(directory) = self.directory.take()
        {
            println!("data and logs are in {}", directory.keep().display());
        }
    }
}

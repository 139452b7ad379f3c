//! Power fails at random writes while callers send commands; unsynced writes are lost or torn.
//! Every acknowledged command must survive exactly once.
//!
//! The same test must fail with a planted defect: a disk that ignores fsync, replies before the
//! commit, and ignored request ids.
//!
//! `STEAD_POWER_ROUNDS` sets the number of power losses.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use serde_json::json;
use stead_api::{CallError, CallService, EntityService, TypeService};
use stead_cluster::{Cluster, ClusterThreads, EgressOptions, ViewOptions};
use stead_guest_builder::guest;
use stead_journal::disk::sim::{SimDisk, UnsyncedWrites};
use stead_model::{Attempt, GuestLimits, Origin, PartitionCount, Random, RequestId};
use stead_node::{EngineConfig, JournalOptions, NodeOptions, PlantedBug, SandboxOptions};
use stead_tests::{
    environment,
    exactly_once::{Acknowledgement, CallResult, EntityEvents, History, Verdict},
    load::{Command, Failure, Load, LoadOptions, OnFailure},
    recorder,
};
use tokio::{runtime::Handle, sync::watch, task::spawn_blocking};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// A planted defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    None,
    IgnoredSyncs,
    Engine(PlantedBug),
}

/// The running node; `None` while the power is off.
type CurrentNode = Option<Arc<Cluster>>;

fn open(
    disk: &SimDisk,
    directory: &Path,
    defect: Defect,
    runtime: &Handle,
) -> (Arc<Cluster>, ClusterThreads) {
    let mut sandbox = SandboxOptions::new(GuestLimits::default());
    sandbox.cache_dir = Some(directory.join("compiled"));
    let planted = match defect {
        Defect::Engine(bug) => Some(bug),
        Defect::None | Defect::IgnoredSyncs => None,
    };
    let options = NodeOptions {
        directory: directory.to_owned(),
        disk: Arc::new(disk.clone()),
        journal: JournalOptions {
            partitions: PartitionCount::new(8).expect("a valid count"),
            // Small, so that power losses interrupt the creation of segments and checkpoints.
            segment_bytes: 256 << 10,
            checkpoint_interval_ms: 100,
            ..JournalOptions::default()
        },
        sandbox,
        engine: EngineConfig { planted_bug: planted, ..EngineConfig::default() },
        workers: 2,
    };
    let views = ViewOptions::new(Arc::new(|| unreachable!("the test has no views")));
    let services = stead_cluster::ServiceOptions {
        egress: EgressOptions::default(),
        views,
        collections: stead_cluster::CollectionOptions::default(),
        standby: stead_cluster::StandbyOptions::default(),
        level_max: stead_model::FormatLevel::LATEST,
    };
    let (node, threads) =
        Cluster::open(options, services, None, runtime).expect("the node opens after a power loss");
    (Arc::new(node), threads)
}

/// As [`open`], on a thread that may block.
async fn start(disk: &SimDisk, directory: &Path, defect: Defect) -> (Arc<Cluster>, ClusterThreads) {
    let (disk, directory, runtime) = (disk.clone(), directory.to_owned(), Handle::current());
    spawn_blocking(move || open(&disk, &directory, defect, &runtime)).await.expect("the node opens")
}

/// Runs a node through power losses and checks its journal.
async fn run(rounds: u64, defect: Defect) -> Verdict {
    let mut random = environment::random("power loss");
    let directory = tempfile::tempdir().expect("a directory");
    let mut disk = SimDisk::new();
    let mut running = start(&disk, directory.path(), defect).await;
    deploy(&running.0).await;
    // Only from now on, because the deployment must survive.
    disk.ignore_syncs(defect == Defect::IgnoredSyncs);

    let (current, receiver) = watch::channel(CurrentNode::None);
    let load = start_load(receiver, &mut random);
    for _ in 0..rounds {
        current.send_replace(Some(Arc::clone(&running.0)));
        tokio::time::sleep(Duration::from_millis(random.below(150))).await;
        disk.lose_power_after(random.below(40));
        wait_until("the power is off", || disk.power_is_off()).await;
        current.send_replace(None);
        let (node, threads) = running;
        // The files can't be opened again while a caller still has the node.
        wait_until("all callers have dropped the node", || Arc::strong_count(&node) == 1).await;
        node.leave().await;
        spawn_blocking(move || drop((node, threads))).await.expect("the node is dropped");
        disk = disk.restart_after_power_loss(UnsyncedWrites::Random(random.next_u64()));
        disk.ignore_syncs(defect == Defect::IgnoredSyncs);
        running = start(&disk, directory.path(), defect).await;
    }
    current.send_replace(Some(Arc::clone(&running.0)));
    tokio::time::sleep(Duration::from_millis(100)).await;
    let mut history = load.finish().await.history;
    current.send_replace(None);

    let (node, threads) = running;
    retry_sample(&node, &mut history, &mut random).await;
    let verdict = history.check(&read_journal(&node, &history).await);
    node.node().partitions().drain(Duration::from_secs(10)).await;
    node.leave().await;
    drop(node);
    spawn_blocking(move || threads.close()).await.expect("the threads end").expect("closed");
    verdict
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "not within a minute: {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn deploy(node: &Cluster) {
    let component = std::fs::read(guest("recorder")).expect("a component");
    let uploaded = node.upload(component.into()).await.expect("uploaded");
    let manifest = json!({"type": "recorder", "snapshot": {"every-events": 20}});
    let manifest = serde_json::from_value(manifest).expect("a manifest");
    node.deploy(uploaded.component, manifest).await.expect("deployed");
}

/// Starts callers that send commands to the current node.
fn start_load(current: watch::Receiver<CurrentNode>, random: &mut Random) -> Load {
    let options = LoadOptions {
        callers: 16,
        entities: recorder::entities("", 40),
        one_entity_each: false,
        on_failure: OnFailure::Retry,
        pause: Duration::ZERO,
    };
    Load::start_with(options, random, move |command| {
        let mut current = current.clone();
        async move {
            let node = current.wait_for(Option::is_some).await.expect("the run continues").clone();
            record(&node.expect("a node"), &command).await
        }
    })
}

/// Records a serial.
///
/// # Panics
/// If the node returns an error that a power loss doesn't excuse.
async fn record(node: &Cluster, command: &Command) -> Result<Acknowledgement, Failure> {
    let Command { entity, serial } = command;
    let command = stead_model::Command {
        address: entity.parse().expect("an address"),
        name: "record".into(),
        body: json!({"serial": serial}).to_string().into(),
        request_id: RequestId::Caller(serial.as_str().into()),
        origin: Origin::Client(Attempt::MaybeRepeated),
        trace: None,
        principal: None,
    };
    match node.command(command, Instant::now() + Duration::from_secs(2)).await {
        Ok(reply) => Ok(Acknowledgement { sequence: reply.sequence.get(), reply: reply.body }),
        Err(
            error @ (CallError::Unavailable { .. }
            | CallError::OutcomeUnknown { .. }
            | CallError::LeadersCrashed { .. }
            | CallError::DeadlinePassed
            | CallError::MailboxFull { .. }
            | CallError::ReplayFailed { .. }),
        ) => Err(Failure { status: None, message: error.to_string() }),
        Err(error) => panic!("{entity} {serial}: {error}"),
    }
}

/// Retries acknowledged commands, which must get their first reply.
async fn retry_sample(node: &Cluster, history: &mut History, random: &mut Random) {
    for (entity, serial) in history.sample(300, random) {
        let command = Command { entity: entity.clone(), serial: serial.clone() };
        let result =
            record(node, &command).await.map_or(CallResult::Unknown, CallResult::Acknowledged);
        history.add(&entity, &serial, result);
    }
}

async fn read_journal(node: &Cluster, history: &History) -> EntityEvents {
    let mut journal = EntityEvents::new();
    for entity in history.entities() {
        let address: stead_model::Address = entity.parse().expect("an address");
        let mut events: Vec<(u64, String)> = vec![];
        loop {
            let from = events.len() as u64 + 1;
            let page = node.events(address.clone(), from..=u64::MAX, 1000).await.expect("events");
            if page.events.is_empty() {
                break;
            }
            events.extend(page.events.into_iter().map(|event| {
                let body: serde_json::Value = serde_json::from_slice(&event.body).expect("JSON");
                (event.sequence.get(), body["serial"].as_str().expect("a serial").to_owned())
            }));
        }
        journal.insert(entity.to_owned(), events);
    }
    journal
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_power_loss_exactly_once() {
    let rounds = environment::number("STEAD_POWER_ROUNDS", 25);
    let verdict = run(rounds, Defect::None).await;
    println!("{rounds} power losses: {verdict}");
    assert_eq!(verdict.violations, Vec::<String>::new());
    assert!(verdict.acknowledged > 10 * rounds, "too few commands between the power losses");
}

/// Runs with a defect until it is detected: by a violation, a failed assertion, or a journal
/// that can't be opened.
async fn check_detection(defect: Defect) {
    for attempt in 1..=10 {
        let result = tokio::spawn(run(8, defect)).await;
        let detected = match &result {
            Ok(verdict) => verdict.violations.first().cloned(),
            Err(panic) => Some(panic.to_string()),
        };
        if let Some(violation) = detected {
            println!("{defect:?} was detected in attempt {attempt}: {violation}");
            return;
        }
    }
    panic!("{defect:?} was not detected in ten attempts");
}

#[tokio::test(flavor = "multi_thread")]
async fn ignored_fsync_is_detected() {
    check_detection(Defect::IgnoredSyncs).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reply_before_commit_is_detected() {
    check_detection(Defect::Engine(PlantedBug::ResponsesBeforeCommit)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ignored_request_id_is_detected() {
    check_detection(Defect::Engine(PlantedBug::RequestIdsIgnored)).await;
}

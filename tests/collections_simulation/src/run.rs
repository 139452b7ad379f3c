//! One run: updates with faults, then convergence, then the cleanup.
//!
//! Properties are assertions, like those of the product. The first one that fails ends the run.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, Once},
    time::Duration,
};

use futures::future::{join_all, select};
use stead_collections::{CollectionOptions, PlantedBug};
use stead_crdt::State;
use stead_model::{Random, RoundTrip};
use tokio::{
    runtime::{Builder, Runtime},
    time::{Instant, sleep},
};

use crate::{
    Fault,
    backups::Backup,
    callers::{Caller, MAPS},
    effects::Partition,
    ledger::Place,
    nemesis::Nemesis,
    standby::Standby,
    world::{Cluster, World},
};

const FAULTS_DURATION: Duration = Duration::from_secs(18);
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a cluster without faults may need for anything.
const PATIENCE: Duration = Duration::from_secs(120);
const CALLERS: usize = 4;
const PARTITIONS: u16 = 2;
const DAY: Duration = Duration::from_secs(86_400);

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
    static FIRST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// What to run.
#[derive(Debug, Clone, Copy)]
pub struct RunOptions {
    /// Determines the whole run.
    pub seed: u64,
    /// A deliberate bug.
    pub planted_bug: Option<PlantedBug>,
    /// Whether the report has a trace.
    pub keep_trace: bool,
}

/// The result of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// The first assertion that has failed.
    pub violation: Option<String>,
    /// The acknowledged updates that were checked.
    pub updates: u64,
    /// The epochs that have begun.
    pub epochs: u64,
    /// How often each fault has happened.
    pub faults: BTreeMap<Fault, u64>,
    /// The next random number. It differs if any message of the run does.
    pub fingerprint: u64,
    /// What has happened.
    pub trace: Vec<String>,
}

/// Runs a seed.
#[must_use]
pub fn run(RunOptions { seed, planted_bug, keep_trace }: RunOptions) -> Report {
    let runtime = runtime();
    let world = runtime.block_on(async { create_world(Random::new(seed), planted_bug) });
    world.lock().trace = keep_trace.then(Vec::new);
    let violation = first_panic(|| runtime.block_on(scenario(&world)));
    let cluster = &mut *world.lock();
    cluster.stop_all();
    Report {
        violation,
        updates: cluster.ledger.acknowledged(),
        epochs: cluster.rosters.chunk_by(|a, b| a.epoch == b.epoch).count() as u64,
        faults: cluster.faults.clone(),
        fingerprint: cluster.random.next_u64(),
        trace: cluster.trace.take().unwrap_or_default(),
    }
}

pub(crate) fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime")
}

/// Returns the message of the first panic in any task of the work, and doesn't print it.
fn first_panic(work: impl FnOnce()) -> Option<String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| match IS_RUNNING.get() {
            true => FIRST_PANIC.with_borrow_mut(|first| {
                first.get_or_insert_with(|| panic.payload_as_str().unwrap_or("a panic").into());
            }),
            false => print(panic),
        }));
    });
    IS_RUNNING.set(true);
    let _ = panic::catch_unwind(AssertUnwindSafe(work));
    IS_RUNNING.set(false);
    FIRST_PANIC.take()
}

/// Each run has other settings, and only some kinds of faults, so that these are frequent.
fn create_world(mut random: Random, planted_bug: Option<PlantedBug>) -> Arc<World> {
    let one_in = |fault: &Fault| match fault {
        _ if fault.is_rollback() => 8,
        Fault::WipedDisk | Fault::ReplacedNode | Fault::Switchover | Fault::ForcedPromotion => 4,
        _ => 2,
    };
    let mut enabled: Vec<_> =
        Fault::ALL.into_iter().filter(|fault| random.one_in(one_in(fault))).collect();
    enabled.extend(random.choose(&[Fault::Partition, Fault::OneWayPartition, Fault::Crash]));
    let has_short_patience = enabled.contains(&Fault::LongAbsence) && !random.one_in(4);
    // In a long epoch, a node that is absent at a promotion returns before the next cleanup.
    let has_long_epochs = enabled.contains(&Fault::ForcedPromotion) && random.one_in(2);
    let cleanup_ms = if has_long_epochs { 5_000..10_000 } else { 200..1_500 };
    let options = CollectionOptions {
        key_retention: if random.one_in(4) { Duration::from_secs(1) } else { DAY },
        cleanup_interval: Duration::from_millis(random.within(cleanup_ms)),
        absence_max: if has_short_patience {
            Duration::from_millis(random.within(500..3_000))
        } else {
            DAY
        },
        log_bytes_min: 1 << random.within(10..20),
        chunk_bytes: 1 << random.within(11..16),
        planted_bug,
        ..CollectionOptions::default()
    };
    let (nodes, is_detector_blind) =
        (random.choose(&[2, 3, 3, 3, 4, 5]).copied(), random.one_in(2));
    let world = World::new(random, options, nodes.unwrap_or(3));
    let mut cluster = world.lock();
    (cluster.enabled, cluster.is_detector_blind) =
        (enabled.into_iter().collect(), is_detector_blind);
    if cluster.random.one_in(4) {
        cluster.round_trip = RoundTrip(Duration::from_millis(cluster.random.within(1..200)));
    }
    let has_standby = cluster.enabled.iter().any(|fault| fault.is_promotion());
    let standby_nodes = cluster.random.choose(&[2, 3, 3, 5]).filter(|_| has_standby).copied();
    drop(cluster);
    (0..standby_nodes.unwrap_or(0)).for_each(|_| world.add_standby_machine());
    world
}

async fn scenario(world: &Arc<World>) {
    let partitions: Vec<_> =
        (0..PARTITIONS).map(|id| Partition::new(Arc::clone(world), id)).collect();
    partitions.iter().for_each(|partition| drop(tokio::spawn(Arc::clone(partition).run())));
    let standby = Standby { world: Arc::clone(world), partitions: partitions.clone() };
    if !world.lock().standby.is_empty() {
        tokio::spawn(standby.clone().run());
    }
    let standby_agrees = || common_state(world).filter(|state| standby.has(state));
    let mut backup = Backup::new(Arc::clone(world));
    let work = async {
        update_with_faults(world, &partitions, &mut backup).await;
        world.lock().heal();
        wait_until("all effects are completed", || {
            partitions.iter().all(|p| p.is_idle()).then_some(())
        })
        .await;
        // The nemesis restarts the last machines.
        sleep(Duration::from_secs(5)).await;
        wait_until("a switchover ends", || (!world.lock().is_closed).then_some(())).await;
        let state = wait_until("all copies end equal", || common_state(world)).await;
        world.lock().ledger.check_final(&state);
        let followers_agree =
            || world.lock().processes().iter().all(|p| p.follower.agrees_with(&state));
        wait_until("followers get all changes", || followers_agree().then_some(())).await;
        check_backup(world, &mut backup).await;
        wait_until("the standby gets all changes", standby_agrees).await;
    };
    select(Box::pin(work), Box::pin(check_copies(world))).await;
    check_cleanup(world, &partitions).await;
    wait_until("the standby follows the cleanup", standby_agrees).await;
    let cluster = world.lock();
    assert!(
        !cluster.faults.is_empty() && cluster.ledger.acknowledged() > 0,
        "a run has faults and updates"
    );
}

async fn update_with_faults(
    world: &Arc<World>,
    partitions: &[Arc<Partition>],
    backup: &mut Backup,
) {
    let end = Instant::now() + FAULTS_DURATION;
    let is_next = async |pause_ms_max| {
        world.pause(pause_ms_max).await;
        Instant::now() < end
    };
    let callers = join_all((0..CALLERS).map(async |_| {
        let mut caller = Caller::new(Arc::clone(world));
        while is_next(250).await {
            caller.act().await;
        }
    }));
    let entities = join_all(partitions.iter().map(async |partition| {
        while is_next(600).await {
            let has_removal = world.lock().random.one_in(2);
            partition.append(has_removal);
        }
    }));
    let faults = async {
        let (mut nemesis, pause_ms_max) =
            (Nemesis::new(Arc::clone(world)), world.lock().random.within(600..2_000));
        sleep(Duration::from_millis(600)).await;
        while is_next(pause_ms_max).await {
            nemesis.act();
            nemesis.act_on_standby();
        }
    };
    let backups = async {
        while is_next(5_000).await {
            backup.update().await;
        }
    };
    tokio::join!(callers, entities, faults, backups);
}

async fn check_copies(world: &World) {
    loop {
        sleep(CHECK_INTERVAL).await;
        assert!(FIRST_PANIC.with_borrow(Option::is_none), "no task has panicked");
        let Cluster { machines, standby, ledger, .. } = &mut *world.lock();
        machines.values_mut().for_each(|machine| machine.refresh());
        ledger.check_all(machines.values().map(|machine| &machine.state));
        standby.values().for_each(|machine| drop(ledger.check(&machine.state)));
    }
}

async fn check_backup(world: &World, backup: &mut Backup) {
    let deadline = Instant::now() + PATIENCE;
    // The first update may finish a copy that was begun earlier.
    for _ in 0..2 {
        while backup.update().await.is_none() {
            assert!(Instant::now() < deadline, "a backup succeeds without faults");
            sleep(CHECK_INTERVAL).await;
        }
    }
    if let Some(state) = backup.update().await {
        world.lock().ledger.check_final(&state);
    }
}

/// After all keys are deleted, nothing is left but the record of each partition's last effect.
async fn check_cleanup(world: &World, partitions: &[Arc<Partition>]) {
    partitions.iter().for_each(|partition| partition.append(false));
    wait_until("all effects are completed", || {
        partitions.iter().all(|p| p.is_idle()).then_some(())
    })
    .await;
    wait_until("all copies end equal", || common_state(world)).await;
    world
        .lock()
        .machines
        .values_mut()
        .for_each(|machine| machine.clock_offset_ms = 2 * DAY.as_millis() as i64);
    let collections = world.lock().any_process().expect("all machines run").collections;
    for name in Place::ALL.map(Place::name).into_iter().chain([MAPS]) {
        collections.clear(name).await.expect("a member deletes keys");
    }
    let is_clean = |state: &State| {
        let records = state.request_usage().keys;
        state.usages().count() + state.version().dots().len() == 0 && records <= partitions.len()
    };
    wait_until("deleted keys and old writers leave nothing", || {
        common_state(world).filter(is_clean)
    })
    .await;
}

/// The copy that all nodes have, if they are all members.
pub(crate) fn common_state(world: &World) -> Option<State> {
    let (processes, machines) = {
        let cluster = world.lock();
        (cluster.processes(), cluster.machines.len())
    };
    let members = processes.iter().filter(|process| process.collections.status().problem.is_none());
    let mut states: Vec<_> = members.filter_map(|process| process.collections.state()).collect();
    let first = states.pop().filter(|_| states.len() + 1 == machines)?;
    if states.iter().any(|state| state.version() != first.version()) {
        return None;
    }
    assert!(
        states.iter().all(|state| *state == first),
        "all copies end equal: they have the same dots, but differ"
    );
    Some(first)
}

pub(crate) async fn wait_until<T>(property: &str, mut result: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(result) = result() {
            return result;
        }
        assert!(Instant::now() < deadline, "{property}: not within {PATIENCE:?}");
        sleep(CHECK_INTERVAL).await;
    }
}

impl Cluster {
    fn heal(&mut self) {
        self.note("the faults end");
        self.enabled.clear();
        self.cuts.clear();
    }
}

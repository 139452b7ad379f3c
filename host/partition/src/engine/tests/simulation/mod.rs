//! The seeded simulation: runs an engine under random requests, faults and deployments.
//!
//! Every step is checked against [`History`]. Committed outcomes must be those of commands
//! handled one after the other, and responses must agree with committed state.

mod checks;

use std::collections::BTreeMap;

use stead_model::{Address, EntityRequest, Item, Random, RequestId};

use super::{
    harness::{Caller, Harness, address, deployment},
    history::History,
    native_guests::Code,
};
use crate::{AppendError, Deployment, EngineConfig, Input, PlantedBug};

const MANIFESTS: [&str; 4] = [
    r#"{"type":"thing","snapshot":{"every-events":5,"every-bytes":0}}"#,
    r#"{"type":"thing","snapshot":{"every-events":3,"every-bytes":0},
        "retention":{"events-behind-snapshot":2}}"#,
    r#"{"type":"thing","isolation":"entity","snapshot":{"every-events":8,"every-bytes":0}}"#,
    r#"{"type":"thing","snapshot":{"every-events":0,"every-bytes":12},
        "retention":{"events-behind-snapshot":0}}"#,
];
const ENTITIES: u64 = 9;

fn config(planted: Option<PlantedBug>) -> EngineConfig {
    EngineConfig {
        mailbox_max: 8,
        queued_max: 24,
        held_responses_max: 24,
        batch_items_max: 4,
        in_flight_max: 3,
        active_max: 5,
        idle_ms_max: 3_000,
        replay_events_max: 3,
        replays_max: 2,
        activation_retry_ms: 50,
        quarantine_ms: 200,
        memory_bytes_max: 4_000,
        planted_bug: planted,
        ..EngineConfig::default()
    }
}

/// A request without a response. `since` is the number of committed states when it was sent.
enum Pending {
    Command { address: Address, request_id: RequestId, since: usize },
    Query { address: Address, since: usize },
    Snapshot { address: Address },
}

/// The deployment of a version. Its faults depend on the version number alone.
fn version(number: u32) -> Deployment<Code> {
    let mut random = Random::new(u64::from(number));
    let format = random.below(3) as u8;
    let sound = Code { formats: vec![format], ..Code::default() };
    let code = match random.below(12) {
        0 => Code { restore_traps: true, ..sound },
        1 => Code { snapshot_traps: true, ..sound },
        2 => Code { snapshots_wrong: true, ..sound },
        3 => Code { cannot_apply: Some("7"), ..sound },
        4 => Code { traps_on: Some("3"), ..sound },
        5 | 6 => Code { formats: vec![0, 1, 2], ..sound },
        _ => sound,
    };
    let manifest = random.choose(&MANIFESTS).expect("a manifest");
    deployment(number, code, manifest)
}

/// A command under a caller's key, which may be retried.
#[derive(Clone)]
struct SentCommand {
    request_id: RequestId,
    entity: String,
    name: &'static str,
    body: String,
}

struct Simulation {
    harness: Harness,
    random: Random,
    history: History,
    pending: BTreeMap<Caller, Pending>,
    sent: Vec<SentCommand>,
    /// The number of responses that are checked.
    checked: usize,
    version: u32,
    command_count: u64,
    violations: Vec<String>,
    /// How often each kind of event happened.
    happened: BTreeMap<&'static str, u64>,
}

impl Simulation {
    fn new(seed: u64, planted: Option<PlantedBug>) -> Self {
        let mut harness = Harness::new(config(planted));
        harness.deploy(version(1));
        Self {
            harness,
            random: Random::new(seed),
            history: History::default(),
            pending: BTreeMap::new(),
            sent: vec![],
            checked: 0,
            version: 1,
            command_count: 0,
            violations: vec![],
            happened: BTreeMap::new(),
        }
    }

    fn count(&mut self, what: &'static str) {
        *self.happened.entry(what).or_default() += 1;
    }

    fn step(&mut self) {
        let id = self.random.below(ENTITIES).to_string();
        match self.random.below(100) {
            0..34 => self.command(id),
            34..42 => self.retry(),
            42..50 => self.query(id),
            50..64 => {
                self.harness.turn();
            }
            64..76 => self.commit(),
            76..86 => {
                self.harness.apply_one();
            }
            86..90 => self.advance_time(),
            90 => {
                let address = address(&id);
                let pending = Pending::Snapshot { address: address.clone() };
                self.request(pending, EntityRequest::TakeSnapshot(address));
            }
            91 => {
                self.harness.status(&address(&id));
            }
            92 | 93 => self.deploy(),
            94 => self.fail_appends(),
            95 if self.random.one_in(2) => self.crash(),
            96 if self.random.one_in(3) => {
                self.count("store unreadable");
                self.harness.store.is_damaged.replace_with(|damaged| !*damaged);
            }
            97 if self.random.one_in(3) => {
                self.count("no instances");
                let mut calls = self.harness.guests.calls.borrow_mut();
                calls.no_instances = !calls.no_instances;
            }
            98 if self.random.one_in(4) => {
                self.settle();
                self.check_nothing_pending();
            }
            _ => {}
        }
        self.check_responses();
        self.check_counts();
    }

    fn request(&mut self, pending: Pending, request: EntityRequest) {
        // The response may arrive before `Harness::request` returns.
        self.pending.insert(self.next_caller(), pending);
        self.harness.request(request);
    }

    fn next_caller(&self) -> Caller {
        Caller(self.harness.last_caller.0 + 1)
    }

    fn command(&mut self, id: String) {
        self.command_count += 1;
        let (name, body) = match self.random.below(40) {
            0..20 => ("say", format!("w{}", self.command_count)),
            20..28 => ("add", (self.command_count % 10).to_string()),
            28..30 => ("many", self.random.below(12).to_string()),
            30..32 => ("nothing", String::new()),
            32 | 33 => ("no", String::new()),
            34 => ("end", String::new()),
            35 => ("purge", String::new()),
            36 => ("effect", "k".into()),
            37 => ("refuse", String::new()),
            _ => ("trap", String::new()),
        };
        self.count(name);
        let is_first_attempt = self.random.one_in(3);
        let request_id = if is_first_attempt {
            RequestId::Generated(u128::from(self.command_count))
        } else {
            RequestId::Caller(format!("k{}", self.command_count).into())
        };
        let command = SentCommand { request_id, entity: id, name, body };
        self.send(&command, is_first_attempt);
        if !is_first_attempt {
            self.sent.push(command);
        }
    }

    fn retry(&mut self) {
        if self.sent.is_empty() {
            return;
        }
        self.count("retry");
        let recent = self.sent.len().saturating_sub(15);
        let command = self.random.choose(&self.sent[recent..]).expect("a sent command").clone();
        self.send(&command, false);
    }

    fn send(&mut self, command: &SentCommand, is_first_attempt: bool) -> Caller {
        let SentCommand { request_id, entity, name, body } = command;
        let address = address(entity);
        let since = self.history.state_count(&address);
        let pending = Pending::Command { address, request_id: request_id.clone(), since };
        self.pending.insert(self.next_caller(), pending);
        self.harness.command_as(request_id.clone(), is_first_attempt, entity, name, body)
    }

    fn query(&mut self, id: String) {
        let address = address(&id);
        let since = self.history.state_count(&address);
        self.pending.insert(self.next_caller(), Pending::Query { address, since });
        self.harness.query(&id);
    }

    fn commit(&mut self) {
        if let Some((_, items)) = self.harness.log.front() {
            let items = items.clone();
            self.record_commit(&items);
            self.harness.commit_one();
        }
    }

    fn record_commit(&mut self, items: &[Item]) {
        if let Err(violation) = self.history.commit(items) {
            self.violations.push(violation);
        }
    }

    fn advance_time(&mut self) {
        let ms = match self.random.below(40) {
            0 => 61_000,
            1..4 => 4_000,
            4..8 => 1_000,
            _ => self.random.below(100),
        };
        self.harness.now = self.harness.now.plus_ms(ms);
    }

    fn deploy(&mut self) {
        if self.random.one_in(6) {
            self.count("undeployment");
            self.harness.undeploy("thing");
            return;
        }
        self.count("deployment");
        // Sometimes a rollback.
        self.version = match self.random.below(4) {
            0 => self.version.saturating_sub(1).max(1),
            _ => self.version + 1,
        };
        self.harness.deploy(version(self.version));
    }

    fn fail_appends(&mut self) {
        if self.harness.log.is_empty() {
            return;
        }
        if self.random.one_in(2) {
            self.count("full disk");
            // The first batch in flight may still be committed.
            if self.random.one_in(2) {
                self.commit();
            }
            return self.harness.fail_appends(AppendError::DiskFull("full".into()));
        }
        self.count("lost log");
        let from = self.harness.log.front().map(|(batch, _)| *batch).expect("it is not empty");
        let error = AppendError::OutcomeUnknown("lost".into());
        self.harness.input(Input::AppendFailed { from, error });
        self.check_responses();
        // The next leader may have some of the batches in its log, and commit them.
        for _ in 0..self.random.below(self.harness.log.len() as u64 + 1) {
            let Some((batch, items)) = self.harness.log.pop_front() else { break };
            self.record_commit(&items);
            self.harness.committed.push_back((batch, items));
        }
        self.restart();
    }

    fn crash(&mut self) {
        self.count("crash");
        self.restart();
    }

    fn restart(&mut self) {
        self.check_responses();
        self.pending.clear();
        self.harness.restart();
    }

    fn settle(&mut self) {
        for _ in 0..100_000 {
            let more = self.harness.turn();
            let log = self.harness.log.len();
            self.commit();
            if log == 0 && !self.harness.apply_one() && !more {
                return;
            }
        }
        panic!("the engine never settles");
    }
}

fn run(seed: u64, bug: Option<PlantedBug>, steps: u64) -> Simulation {
    let mut simulation = Simulation::new(seed, bug);
    for _ in 0..steps {
        simulation.step();
        // Later violations only follow from the first.
        if !simulation.violations.is_empty() {
            return simulation;
        }
    }
    simulation.finish();
    simulation
}

/// `STEAD_ENGINE_SEEDS` sets the number of seeds.
#[test]
fn random_faults_never_break_committed_state() {
    let seeds = std::env::var("STEAD_ENGINE_SEEDS").ok().and_then(|seeds| seeds.parse().ok());
    let seeds: u64 = seeds.unwrap_or(300);
    let mut happened: BTreeMap<&str, u64> = BTreeMap::new();
    let (mut outcomes, mut snapshots) = (0, 0);
    for seed in 0..seeds {
        let simulation = std::panic::catch_unwind(|| run(seed, None, 1_000));
        let simulation = simulation.unwrap_or_else(|_| panic!("seed {seed}"));
        assert_eq!(simulation.violations, Vec::<String>::new(), "seed {seed}");
        outcomes += simulation.history.outcomes;
        snapshots += simulation.history.snapshots;
        for (event, count) in simulation.happened {
            *happened.entry(event).or_default() += count;
        }
    }
    println!("{seeds} seeds, {outcomes} outcomes, {snapshots} snapshots, {happened:?}");
    let expected = [
        "trap",
        "refuse",
        "no",
        "end",
        "purge",
        "retry",
        "full disk",
        "lost log",
        "crash",
        "deployment",
        "undeployment",
        "store unreadable",
        "no instances",
    ];
    for event in expected {
        assert!(happened.contains_key(event), "no {event} in any run");
    }
    assert!(snapshots > 0);
}

#[test]
fn equal_seeds_give_equal_runs() {
    for seed in 0..20 {
        let (one, two) = (run(seed, None, 500), run(seed, None, 500));
        assert_eq!(one.harness.actions, two.harness.actions, "seed {seed}");
        assert!(one.harness.actions.len() > 100);
    }
}

#[track_caller]
fn check_found(bug: PlantedBug) {
    let first = (0..300).find(|seed| {
        let attempt = || run(*seed, Some(bug), 1_000).violations;
        // An assertion in the engine or the store finds a bug as well as a violation does.
        std::panic::catch_unwind(attempt).map_or(true, |violations| !violations.is_empty())
    });
    match first {
        Some(seed) => println!("seed {seed} found {bug:?}"),
        None => panic!("no seed found {bug:?}"),
    }
}

#[test]
fn simulation_finds_each_planted_bug() {
    check_found(PlantedBug::ResponsesBeforeCommit);
    check_found(PlantedBug::RequestIdsIgnored);
    check_found(PlantedBug::ActivationsSurviveFailedAppends);
    check_found(PlantedBug::QueriesBeforeCommit);
    check_found(PlantedBug::StoreReadBeforeApply);
    check_found(PlantedBug::SnapshotsUnchecked);
}

//! Producers: each number is handled once, and in order.

use stead_model::{
    Command, FormatLevel, Item, Origin, ProducerName, ProducerSequence, Random, RequestId,
};

use super::harness::{Caller, Harness, address, command, small_replays};
use crate::{AppendError, EngineConfig, PlantedBug, Response};

fn harness(config: EngineConfig) -> Harness {
    Harness::new(config).at_level(FormatLevel::PRODUCERS)
}

/// A command of the form `PRODUCER NUMBER ID NAME BODY`.
fn produced(line: &str) -> Command {
    let [producer, number, id, name, body] = line.split(' ').collect::<Vec<_>>()[..] else {
        panic!("{line}")
    };
    let producer: ProducerName = producer.parse().expect("a name");
    let request_id = RequestId::produced(&producer, number.parse().expect("a number"));
    Command { origin: Origin::Producer(producer), ..command(request_id, id, name, body) }
}

fn execute(harness: &mut Harness, lines: &[&str]) -> String {
    let callers = harness.run(lines.iter().map(|line| produced(line)));
    harness.settle();
    harness.summary(&callers)
}

#[test]
fn number_is_handled_once_for_all_entities_and_after_a_restart() {
    let mut harness = harness(EngineConfig::default());
    assert_eq!(execute(&mut harness, &["p 0 a add 1", "p 7.2 b add 1"]), "1|1");
    harness.restart();
    harness.now = harness.now.plus_ms(365 * 24 * 3_600_000);
    let again = ["p 0 a add 1", "p 7.2 c add 1", "p 7.10 a add 1", "q 0 a add 1"];
    assert_eq!(execute(&mut harness, &again), "Duplicate|Duplicate|2|3");
}

#[test]
fn rejection_advances_the_number_and_is_repeated() {
    let mut harness = harness(EngineConfig::default());
    assert_eq!(execute(&mut harness, &["p 1 a no why"]), "rejected why");
    harness.restart();
    assert_eq!(execute(&mut harness, &["p 1 a no why"]), "rejected why");
    assert_eq!(execute(&mut harness, &["p 1 a add 1"]), "rejected why", "a correction is too late");
    assert_eq!(harness.guests.calls().handled, 1);
}

#[test]
fn fault_does_not_advance_the_number() {
    let mut harness = harness(EngineConfig::default());
    assert_eq!(execute(&mut harness, &["p 1 a trap .", "p 2 b add 1"]), "Fault|none");
    assert_eq!(execute(&mut harness, &["p 1 a add 1", "p 2 b add 1"]), "1|1");
}

#[test]
fn duplicate_waits_for_the_commit_of_its_original() {
    let mut harness = harness(EngineConfig::default());
    let callers = [(); 2].map(|()| harness.run([produced("p 1 a add 1")])).concat();
    harness.turns();
    assert_eq!(harness.summary(&callers), "none|none");
    harness.fail_appends(AppendError::DiskFull("no room".into()));
    assert_eq!(harness.summary(&callers), "DiskFull|DiskFull");
    assert_eq!(execute(&mut harness, &["p 1 a add 1"]), "1");
}

#[test]
fn entry_has_one_item_for_a_producer_and_no_replies() {
    let mut harness = harness(EngineConfig::default());
    harness.execute_command("a", "add", "1");
    harness.run(["p 1 a add 1", "p 2 a add 1", "p 3 a add 1"].map(produced));
    harness.turns();
    let (mut numbers, mut replies) = (Vec::new(), Vec::new());
    for item in &harness.log[0].1 {
        match item {
            Item::Producer(_, state) => numbers.extend(state.map(|state| state.sequence)),
            Item::Outcome(outcome) => replies.push(outcome.reply.len()),
            _ => {}
        }
    }
    assert_eq!((numbers, replies), (vec![ProducerSequence(3, 0)], vec![0, 0, 0]));
}

#[test]
fn purge_does_not_make_a_number_new() {
    let mut harness = harness(EngineConfig::default());
    execute(&mut harness, &["p 1 a add 1", "p 2 a purge ."]);
    harness.restart();
    assert_eq!(execute(&mut harness, &["p 1 a add 1", "p 2 a purge ."]), "Duplicate|Duplicate");
}

#[test]
fn new_producer_is_refused_at_the_limit() {
    let mut config = EngineConfig::default();
    config.requests.producers_max = 2;
    let mut harness = harness(config);
    let lines = ["p 1 a add 1", "q 1 a add 1", "r 1 a add 1"];
    assert_eq!(execute(&mut harness, &lines), "1|2|TooManyProducers");
    harness.restart();
    assert_eq!(execute(&mut harness, &["q 2 a add 1", "r 1 a add 1"]), "3|TooManyProducers");
}

/// One of two senders of the same records.
#[derive(Default)]
struct Sender {
    /// The first record without an answer.
    next: u64,
    sent: Vec<Caller>,
}

const RECORDS: u64 = 120;
const ENTITIES: u64 = 5;

impl Sender {
    /// Sends the next records once the earlier run has ended.
    fn step(&mut self, harness: &mut Harness, random: &mut Random) {
        let is_answer = |caller: &&Caller| {
            let response = harness.response(**caller);
            response.is_some_and(|response| response.answer_bytes().is_some())
        };
        let answered = self.sent.iter().take_while(is_answer).count();
        let waits = self.sent.get(answered).is_some_and(|next| harness.response(*next).is_none());
        // The sender may lose patience, and leave its run in the engine.
        if waits && !random.one_in(20) {
            return;
        }
        self.next += answered as u64;
        let numbers = self.next..RECORDS.min(self.next + 1 + random.below(15));
        let record = |number| {
            let name = if number % 7 == 3 { "no" } else { "add" };
            produced(&format!("p {number} {} {name} {number}", number % ENTITIES))
        };
        self.sent = if numbers.is_empty() { Vec::new() } else { harness.run(numbers.map(record)) };
    }
}

/// Two senders repeat the same records while appends fail and the node restarts. Returns whether each entity has
/// exactly its records, in order.
fn records_count_once(seed: u64, planted_bug: Option<PlantedBug>) -> bool {
    let config = EngineConfig { planted_bug, replay_events_max: 2, ..small_replays() };
    let (mut harness, mut random) = (harness(config), Random::new(seed));
    let mut senders = [Sender::default(), Sender::default()];
    for _ in 0..100_000 {
        if senders.iter().all(|sender| sender.next == RECORDS) {
            break;
        }
        match random.below(60) {
            0 => harness.restart(),
            1 => harness.fail_appends(AppendError::DiskFull("no room".into())),
            2..12 => drop(harness.commit_one()),
            12..20 => drop(harness.apply_one()),
            20..45 => drop(harness.turn()),
            nth => senders[nth as usize % 2].step(&mut harness, &mut random),
        }
    }
    assert!(senders.iter().all(|sender| sender.next == RECORDS), "seed {seed} doesn't end");
    harness.settle();
    assert!(!harness.responses.iter().any(|(_, one)| matches!(one, Response::Fault { .. })));
    (0..ENTITIES).all(|id| {
        let expected = (0..RECORDS).filter(|number| number % ENTITIES == id && number % 7 != 3);
        let stored = harness.store.get(&address(&id.to_string())).events;
        let bodies = stored.values().map(|event| event.body.clone());
        bodies.eq(expected.map(|number| number.to_string().into_bytes()))
    })
}

#[test]
fn records_of_two_senders_count_once_despite_faults() {
    for seed in 0..200 {
        assert!(records_count_once(seed, None), "seed {seed}");
    }
}

/// An assertion of the engine may find a bug before the records are compared.
#[test]
fn planted_bugs_are_found() {
    for bug in [PlantedBug::RunsOvertake, PlantedBug::ProducersSurviveFailedAppends] {
        let passes = |seed| std::panic::catch_unwind(|| records_count_once(seed, Some(bug)));
        assert!((0..200).any(|seed| !passes(seed).unwrap_or(false)), "{bug:?}");
    }
}

//! Runs: commands for several entities in strict order.

use stead_model::{Attempt, Command, FormatLevel, Origin, RequestId};

use super::harness::{Harness, command, small_replays};
use crate::{AppendError, EngineConfig, RUN_BYTES_MAX};

fn harness(config: EngineConfig) -> Harness {
    Harness::new(config).at_level(FormatLevel::PRODUCERS)
}

/// Commands of the form `ID NAME BODY`, under generated ids from `first_id` on.
fn commands(first_id: u128, lines: &[&str]) -> Vec<Command> {
    let commands = lines.iter().zip(first_id..).map(|(line, number)| {
        let [id, name, body] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let origin = Origin::Run(Attempt::MaybeRepeated);
        Command { origin, ..command(RequestId::Generated(number), id, name, body) }
    });
    commands.collect()
}

#[test]
fn run_needs_one_commit_and_is_answered_after_it() {
    let mut harness = harness(EngineConfig::default());
    harness.execute_command("a", "add", "1");
    harness.execute_command("b", "add", "10");
    let callers = harness.run(commands(0, &["a add 1", "b add 10", "a no why", "a add 1"]));
    harness.turns();
    assert_eq!((harness.log.len(), &*harness.summary(&callers)), (1, "none|none|none|none"));
    harness.commit_one();
    assert_eq!(harness.summary(&callers), "2|20|rejected why|3");
}

/// The first entity needs many turns for its replay.
#[test]
fn command_waits_for_the_activation_of_its_predecessor() {
    let mut harness = harness(small_replays());
    harness.execute_command("slow", "many", "100");
    harness.restart();
    harness.execute_command("b", "add", "1");
    let callers = harness.run(commands(0, &["slow add 1", "b add 1"]));
    let other = harness.command("b", "add", "10");
    harness.settle();
    assert_eq!(harness.summary(&callers), "101|12");
    assert_eq!(harness.summary(&[other]), "11", "other callers don't wait for the run");
}

#[test]
fn run_ends_at_the_first_command_without_an_answer() {
    for (line, error) in [("a trap .", "Fault"), ("a fly .", "UnknownName")] {
        let mut harness = harness(EngineConfig::default());
        let callers = harness.run(commands(0, &["b add 1", line, "b add 1"]));
        harness.settle();
        assert_eq!(harness.summary(&callers), format!("1|{error}|none"));
        assert_eq!(harness.state("b"), "1 ");
        assert!(harness.engine.is_idle());
    }
}

/// Otherwise the second attempt would handle them after the commands that follow them.
#[test]
fn repeated_run_gets_the_first_answers_also_to_commands_without_events() {
    let mut harness = harness(EngineConfig::default());
    let run = commands(0, &["a nothing .", "a no why", "a add 1"]);
    let first = harness.run(run.clone());
    harness.settle();
    harness.restart();
    let handled = harness.guests.calls().handled;
    let second = harness.run(run);
    harness.settle();
    assert_eq!(harness.summary(&second), harness.summary(&first));
    assert_eq!(harness.guests.calls().handled, handled);
}

#[test]
fn failed_append_ends_a_run_that_waits() {
    let mut harness = harness(small_replays());
    harness.execute_command("slow", "many", "100");
    harness.restart();
    harness.execute_command("a", "add", "1");
    let callers = harness.run(commands(0, &["a add 1", "slow add 1", "a add 1"]));
    harness.turn();
    harness.fail_appends(AppendError::DiskFull("no room".into()));
    harness.settle();
    assert_eq!(harness.summary(&callers), "DiskFull|DiskFull|none");
    assert_eq!((harness.state("a"), harness.state("slow")), ("1 ".into(), "100 ".into()));
    assert!(harness.engine.is_idle());
}

#[test]
fn run_ends_when_its_answers_are_large() {
    let mut harness = harness(EngineConfig::default());
    let large = format!("a no {}", "x".repeat(RUN_BYTES_MAX));
    let callers = harness.run(commands(0, &[&large, "a add 1", "a add 1"]));
    harness.settle();
    assert_eq!(harness.summary(&callers[1..]), "MailboxFull|none");
}

#[test]
fn queued_commands_of_runs_are_limited() {
    let mut harness = harness(EngineConfig { queued_max: 2, ..EngineConfig::default() });
    let first = harness.run(commands(0, &["a add 1", "a add 1", "a add 1"]));
    let second = harness.run(commands(10, &["b add 1", "b add 1"]));
    harness.settle();
    assert_eq!(harness.summary(&[first, second].concat()), "1|2|3|MailboxFull|none");
}

#[test]
fn run_is_refused_below_its_format_level() {
    let mut harness = Harness::with_defaults().at_level(FormatLevel::REGIONS);
    let callers = harness.run(commands(0, &["a add 1"]));
    harness.settle();
    assert_eq!(harness.summary(&callers), "Unavailable");
}

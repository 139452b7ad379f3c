//! Which timers start, and when.

use std::collections::BTreeSet;

use stead_model::EffectId;

use super::{type_timers::ROOM, *};
use crate::{DueTimer, engine::tests::memory_store::MemoryStore, retry_delay::RETRY_DELAY_MIN_MS};

#[derive(Default)]
struct Harness {
    store: MemoryStore,
    queue: TimerQueue,
    applied: u64,
    entities: u64,
}

impl Harness {
    /// Commits and applies an entry that sets timers of some new entities.
    fn set(&mut self, entity_type: &str, count: usize, due: u64) {
        let mut timers = self.store.timers.borrow_mut();
        for _ in 0..count {
            self.entities += 1;
            let (due, entity) = (TimestampMs(due), self.entities);
            timers.push(DueTimer {
                address: format!("{entity_type}/{entity}").parse().expect("an address"),
                id: TimerId { name: "t".into(), set_by: EffectId::default(), due },
                position: TimerPosition { due, entity, name: "t".into() },
                schedule: None,
                command: "add".into(),
                body: Default::default(),
                trace: None,
            });
        }
        timers.sort_by(|a, b| a.position.cmp(&b.position));
        self.applied += 1;
        self.queue.committed(LogIndex(self.applied), TimestampMs(due));
    }

    fn start(&mut self, now: u64) -> Vec<Command> {
        let commands = self.queue.start_due(&self.store, LogIndex(self.applied), TimestampMs(now));
        commands.expect("readable")
    }

    fn start_ids(&mut self, now: u64) -> Vec<String> {
        self.start(now).iter().map(|command| command.address.id.as_str().to_owned()).collect()
    }

    /// Commands of the type `failing` fail. The store shows the outcomes of the others.
    fn finish(&mut self, command: &Command, now: u64) {
        let RequestId::Timer(id) = &command.request_id else { panic!("{command:?}") };
        let mut result = Err(SendError::Other("no such type".into()));
        if command.address.entity_type.as_str() != "failing" {
            self.store.timers.borrow_mut().retain(|timer| timer.address != command.address);
            self.applied += 1;
            result = Ok(());
        }
        self.queue.finish(&command.address, id, result, TimestampMs(now));
    }

    /// Runs turns while the queue asks for them, and returns the commands. Those of `slow` get no result.
    fn settle(&mut self, now: u64) -> Vec<Command> {
        let mut sent = Vec::new();
        for _ in 0..1_000 {
            let commands = self.start(now);
            if commands.is_empty() && self.queue.next_wake().is_none_or(|at| at.get() > now) {
                return sent;
            }
            let finished = commands.iter().filter(|one| one.address.entity_type.as_str() != "slow");
            finished.for_each(|command| self.finish(command, now));
            sent.extend(commands);
        }
        panic!("the queue always needs another turn");
    }
}

fn count_of(commands: &[Command], entity_type: &str) -> usize {
    let addresses = commands.iter().map(|command| &command.address);
    let of_type: Vec<_> = addresses.filter(|one| one.entity_type.as_str() == entity_type).collect();
    assert_eq!(of_type.iter().collect::<BTreeSet<_>>().len(), of_type.len(), "each is sent once");
    of_type.len()
}

#[test]
fn timers_start_when_they_are_due_and_once() {
    let mut harness = Harness::default();
    harness.set("thing", 1, 10);
    harness.set("thing", 1, 20);
    assert_eq!(harness.start_ids(5), [""; 0]);
    assert_eq!(harness.queue.next_wake(), Some(TimestampMs(10)));
    let first = harness.start(12);
    assert_eq!(harness.start_ids(25), ["2"], "the first is being handled");
    harness.finish(&first[0], 26);
    assert_eq!(harness.start_ids(5_000), [""; 0]);
    assert_eq!(harness.queue.next_wake(), None);
}

#[test]
fn clock_that_is_set_back_delays_no_retry() {
    let mut harness = Harness::default();
    harness.set("failing", 1, 10);
    harness.set("failing", 1, 500_000);
    assert_eq!(harness.settle(1_000_000).len(), 2);
    assert_eq!(harness.start_ids(20), [""; 0]);
    assert_eq!(harness.start_ids(20 + RETRY_DELAY_MIN_MS), ["1"]);
    assert_eq!(harness.start_ids(500_000), ["2"], "it is due again");
}

#[test]
fn failed_command_is_sent_again_unless_it_is_cancelled() {
    let mut harness = Harness::default();
    let count = ROOM.count + 10;
    harness.set("failing", count, 1);
    assert_eq!(harness.settle(5).len(), count, "failing timers make room");
    harness.store.timers.borrow_mut().truncate(7);
    assert_eq!(harness.settle(5 + RETRY_DELAY_MIN_MS).len(), 7);
}

#[test]
fn no_type_delays_the_timers_of_another() {
    let mut harness = Harness::default();
    harness.set("failing", FAILING_MAX.count + 2_000, 1);
    harness.set("slow", 2_000, 2);
    harness.set("thing", 700, 3);
    harness.set("slow", 500, 3);
    harness.set("thing", 700, 3);
    let sent = harness.settle(5);
    assert_eq!((count_of(&sent, "thing"), count_of(&sent, "slow")), (1_400, ROOM.count));
    assert!(count_of(&sent, "failing") <= FAILING_MAX.count + ROOM.count, "memory is limited");

    let read_before = harness.store.timers_read.get();
    harness.set("thing", 1, 6);
    assert_eq!(count_of(&harness.settle(6), "thing"), 1);
    assert!(harness.store.timers_read.get() - read_before < 10, "the backlogs aren't read again");
    harness.set("thing", 1, 0);
    assert_eq!(count_of(&harness.settle(7), "thing"), 1, "a timer may be set for the past");
}

#[test]
fn store_is_asked_to_apply_a_timer_when_it_is_due() {
    let mut harness = Harness::default();
    harness.queue.committed(LogIndex(1), TimestampMs(60_000));
    harness.queue.committed(LogIndex(2), TimestampMs(100));
    harness.queue.committed(LogIndex(3), TimestampMs(150));
    harness.start(99);
    assert!(!harness.queue.requests_apply());
    assert_eq!(harness.queue.next_wake(), Some(TimestampMs(100)));
    harness.applied = 2;
    harness.start(149);
    assert!(!harness.queue.requests_apply(), "the usual delay was short enough");
    harness.start(150);
    assert!(harness.queue.requests_apply());
    assert!(!harness.queue.requests_apply() && harness.queue.next_wake().is_none(), "once");
}

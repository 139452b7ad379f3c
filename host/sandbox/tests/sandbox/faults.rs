//! Guests that fail: the fault names the cause, and other instances are unaffected.

use stead_model::{GuestLimits, Sender};
use stead_sandbox::{Sandbox, SandboxFault, SandboxOptions};

use crate::fixture::{
    TestGuest, entity_type, event, faulty_bytes, faulty_component, id, limits, load_faulty, options,
};

/// Causes a fault, and checks that the instance is unusable while an existing and a new instance
/// work.
fn check(
    cause_fault: impl FnOnce(&mut TestGuest) -> SandboxFault,
    expected: impl FnOnce(&SandboxFault) -> bool,
) {
    let mut neighbour = TestGuest::new("neighbour");
    neighbour.add(20);
    let mut guest = TestGuest::new("broken");
    guest.add(1);
    let fault = cause_fault(&mut guest);
    assert!(expected(&fault), "{fault:?}");
    assert_unusable(&mut guest);
    assert_eq!(neighbour.add(3), "23");
    assert_eq!(TestGuest::new("fresh").add(4), "4");
}

fn assert_unusable(guest: &mut TestGuest) {
    assert!(guest.instance.is_broken());
    let check = |fault: SandboxFault| {
        let text = fault.to_string();
        assert!(text.contains("unusable after an earlier fault"), "{text}");
    };
    check(guest.act("nothing").expect_err("no call"));
    check(guest.ask("nothing").expect_err("no call"));
    check(guest.instance.create(&id("new")).expect_err("no call"));
    check(guest.instance.restore(&id("new"), b"1").expect_err("no call"));
    check(guest.instance.snapshot(&guest.entity, &guest.id).expect_err("no call"));
    check(guest.instance.release(guest.entity).expect_err("no call"));
    let event = [event("added", "1")];
    check(guest.instance.apply(&guest.entity, &guest.id, &event).expect_err("no call"));
}

fn trapped_with(words: &'static str) -> impl FnOnce(&SandboxFault) -> bool {
    move |fault| matches!(fault, SandboxFault::Trap(text) if text.contains(words))
}

#[test]
fn endless_loop_exceeds_the_deadline() {
    check(|guest| guest.fault("loop"), |fault| *fault == SandboxFault::Deadline(300));
    check(
        |guest| guest.ask("loop").expect_err("a fault"),
        |fault| *fault == SandboxFault::Deadline(300),
    );
}

#[test]
fn endless_recursion_exceeds_the_stack() {
    check(|guest| guest.fault("recurse"), |fault| *fault == SandboxFault::Stack);
}

#[test]
fn memory_fault_has_the_requested_size() {
    check(
        |guest| guest.fault("bomb"),
        |fault| match fault {
            SandboxFault::Memory(text) => {
                text.contains("requested") && text.contains("in one call")
            }
            _ => false,
        },
    );
}

#[test]
fn instance_memory_limit_applies_across_calls() {
    let mut guest = TestGuest::new("a");
    let fault = loop {
        // Each call stays within the limit for one entity.
        match guest.act("hoard=8000000") {
            Ok(_) => {
                assert!(guest.instance.memory_bytes() <= limits().instance_memory_bytes_max)
            }
            Err(fault) => break fault,
        }
    };
    let figure = limits().instance_memory_bytes_max.to_string();
    assert!(matches!(&fault, SandboxFault::Memory(text) if text.contains(&figure)), "{fault:?}");
}

#[test]
fn panic_message_is_part_of_the_fault() {
    check(|guest| guest.fault("panic"), trapped_with("requested by a test"));
    check(|guest| guest.fault("trap"), trapped_with("unreachable"));
}

#[test]
fn long_panic_message_is_truncated() {
    check(
        |guest| guest.fault("panic-long"),
        |fault| matches!(fault, SandboxFault::Trap(text) if text.contains("long") && text.len() < 8 << 10),
    );
}

#[test]
fn exit_and_sleep_trap_with_advice() {
    check(|guest| guest.fault("exit"), trapped_with("called exit while a command"));
    check(|guest| guest.fault("sleep"), trapped_with("handlers can't wait"));
}

#[test]
fn every_function_can_trap() {
    let trap = trapped_with;

    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let fault = instance.create(&id("construct!panic")).expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let fault = instance.restore(&id("restore!panic"), b"1").expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    let mut guest = TestGuest::new("apply!panic");
    let events = [event("added", "1")];
    let fault = guest.instance.apply(&guest.entity, &guest.id, &events).expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    let mut guest = TestGuest::new("snapshot!panic");
    let fault = guest.instance.snapshot(&guest.entity, &guest.id).expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    let mut guest = TestGuest::new("query!panic");
    let fault = guest.ask("nothing").expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    let mut guest = TestGuest::new("release!panic");
    let fault = guest.instance.release(guest.entity).expect_err("a fault");
    assert!(trap("requested by a test")(&fault), "{fault:?}");

    assert_eq!(TestGuest::new("fresh").add(4), "4");
}

#[test]
fn every_function_has_a_deadline() {
    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let fault = instance.create(&id("construct!loop")).expect_err("a fault");
    assert_eq!(fault, SandboxFault::Deadline(300));

    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let fault = instance.restore(&id("restore!loop"), b"1").expect_err("a fault");
    assert_eq!(fault, SandboxFault::Deadline(400));

    let mut guest = TestGuest::new("apply!loop");
    let events = [event("added", "1")];
    let fault = guest.instance.apply(&guest.entity, &guest.id, &events).expect_err("a fault");
    assert_eq!(fault, SandboxFault::Deadline(400));

    let mut guest = TestGuest::new("snapshot!loop");
    let fault = guest.instance.snapshot(&guest.entity, &guest.id).expect_err("a fault");
    assert_eq!(fault, SandboxFault::Deadline(400));

    let mut guest = TestGuest::new("release!loop");
    let fault = guest.instance.release(guest.entity).expect_err("a fault");
    assert_eq!(fault, SandboxFault::Deadline(300));
}

#[test]
fn huge_reply_is_rejected_without_a_copy() {
    let limits = GuestLimits {
        instance_memory_bytes_max: 3 << 30,
        entity_memory_bytes_max: 3 << 30,
        call_ms_max: 30_000,
        ..GuestLimits::default()
    };
    let component = load_faulty(limits);
    let before = peak_memory_bytes();
    let mut guest = TestGuest::from_component(&component, "a");
    let fault = guest.fault(&format!("reply={}", 1 << 30));
    assert!(trapped_with("a single result or host call")(&fault), "{fault:?}");
    assert!(guest.instance.is_broken());
    drop(guest);
    let fault = TestGuest::from_component(&component, "b")
        .ask(&format!("reply={}", 1 << 30))
        .expect_err("a fault");
    assert!(trapped_with("a single result or host call")(&fault), "{fault:?}");
    // The guest has the gigabyte in its memory, and the host has no copy.
    assert!(peak_memory_bytes() - before < 1_800 << 20);
    assert_eq!(TestGuest::from_component(&component, "c").add(1), "1");
}

fn peak_memory_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let line = status.lines().find(|line| line.starts_with("VmHWM:")).expect("a peak");
    let kilobytes = line.split_whitespace().nth(1).expect("a figure");
    kilobytes.parse::<usize>().expect("a number") << 10
}

#[test]
fn outcome_with_a_million_events_is_rejected() {
    let component =
        load_faulty(GuestLimits { entity_memory_bytes_max: 512 << 20, ..Default::default() });
    let mut guest = TestGuest::from_component(&component, "a");
    let fault = guest.fault("events=1000000");
    assert!(trapped_with("a single result or host call")(&fault), "{fault:?}");
    assert_eq!(TestGuest::from_component(&component, "b").add(1), "1");
}

#[test]
fn invalid_results_are_rejected_and_break_no_instance() {
    let mut guest = TestGuest::new("a");
    let neighbour = id("neighbour");
    let entity = guest.instance.create(&neighbour).expect("an entity");
    let cases = [
        ("events=1001", "1001 events"),
        ("event-bytes=4194304", "the outcome has"),
        ("reply=1048577", "the reply has 1048577 bytes"),
        ("event-named=secret", "the event \"secret\""),
        ("effect=message", "the effect \"message\""),
    ];
    for (act, words) in cases {
        let fault = guest.fault(act);
        assert!(
            matches!(&fault, SandboxFault::InvalidOutput(text) if text.contains(words)),
            "{act}: {fault:?}"
        );
        assert!(!guest.instance.is_broken());
    }
    let fault = guest.ask("reply=1048577").expect_err("a fault");
    assert!(matches!(&fault, SandboxFault::InvalidOutput(_)), "{fault:?}");
    let answer = guest
        .instance
        .handle(&entity, &neighbour, &Sender::Client, None, "add", b"3")
        .expect("no fault");
    assert_eq!(answer.expect("no rejection").reply, b"3");

    // Results at the limits are accepted.
    assert_eq!(guest.act("events=1000").expect("no fault").expect("an outcome").events.len(), 1000);
    assert_eq!(guest.reply("reply=1048576").len(), 1 << 20);
}

#[test]
fn too_large_snapshot_is_rejected() {
    let component = load_faulty(GuestLimits { snapshot_bytes_max: 4, ..limits() });
    let mut guest = TestGuest::from_component(&component, "a");
    guest.add(9_999);
    assert_eq!(guest.instance.snapshot(&guest.entity, &guest.id).as_deref(), Ok(&b"9999"[..]));
    guest.add(1);
    let fault = guest.instance.snapshot(&guest.entity, &guest.id).expect_err("a fault");
    assert!(
        matches!(&fault, SandboxFault::InvalidOutput(text) if text.contains("the snapshot has 5 bytes")),
        "{fault:?}"
    );
    assert_eq!(guest.add(1), "10001");
}

/// The partition engine compares snapshots. This test only shows that the guest's snapshot is wrong.
#[test]
fn wrong_snapshot_is_returned_unchanged() {
    let mut guest = TestGuest::new("liar");
    assert_eq!(guest.add(5), "5");
    assert_eq!(guest.instance.snapshot(&guest.entity, &guest.id).as_deref(), Ok(&b"6"[..]));
}

/// Each handle takes memory of the host.
#[test]
fn number_of_handles_is_limited() {
    check(|guest| guest.fault("handles=1000000"), |fault| matches!(fault, SandboxFault::Trap(_)));
    // A few handles are allowed in addition to many entities.
    let mut guest = TestGuest::new("a");
    for number in 0..5_000 {
        guest.instance.create(&id(&number.to_string())).expect("an entity");
    }
    guest.reply("handles=500");
}

#[test]
fn number_of_instances_is_limited() {
    let options = SandboxOptions { instances_max: 3, ..options(limits()) };
    let sandbox = Sandbox::new(options).expect("a sandbox");
    let component = sandbox.load(&faulty_bytes()).expect("the component loads");
    let instance = || component.instantiate(&entity_type());
    let mut instances: Vec<_> = (0..3).map(|_| instance().expect("an instance")).collect();
    let fault = instance().expect_err("one too many");
    assert!(matches!(&fault, SandboxFault::Host(text) if text.contains('3')), "{fault:?}");
    instances.pop();
    instance().expect("a permit is free again");
}

/// The node has no memory left, so its entities are not to blame.
#[test]
fn memory_of_all_instances_is_limited() {
    let options = SandboxOptions { memory_bytes_max: 24 << 20, ..options(limits()) };
    let sandbox = Sandbox::new(options).expect("a sandbox");
    let component = sandbox.load(&faulty_bytes()).expect("the component loads");
    let mut large = TestGuest::from_component(&component, "large");
    let mut small = TestGuest::from_component(&component, "small");
    large.reply("hoard=14000000");
    assert!(!small.instance.is_room_scarce());
    let fault = small.fault("hoard=14000000");
    assert!(
        matches!(&fault, SandboxFault::Host(text) if text.contains("all instances")),
        "{fault:?}"
    );
    drop(large);
    let mut next = TestGuest::from_component(&component, "next");
    next.reply("hoard=14000000");
    next.reply("hoard=7000000");
    assert!(next.instance.is_room_scarce());
}

#[test]
fn concurrent_faults_affect_no_other_instance() {
    const ACTS: [&str; 6] = ["panic", "recurse", "bomb", "exit", "reply=100000000", "sleep"];
    std::thread::scope(|scope| {
        for thread in 0..4_usize {
            scope.spawn(move || {
                let mut intact = TestGuest::new("intact");
                for round in 1..=30 {
                    let act = ACTS.iter().cycle().nth(thread + round).expect("a cycle never ends");
                    TestGuest::new("broken").fault(act);
                    assert_eq!(intact.add(1), round.to_string());
                }
            });
        }
    });
}

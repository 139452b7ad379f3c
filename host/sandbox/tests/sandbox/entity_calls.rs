//! Successful calls of all functions of the contract.

use stead_model::{Lifecycle, Outcome, Sender};
use stead_sandbox::SandboxFault;

use crate::fixture::{NOW_MS, TestGuest, entity_type, event, faulty_component, id};

#[test]
fn command_returns_events_and_reply() {
    let mut guest = TestGuest::new("a");
    let outcome = guest.handle("add", "5").expect("no fault").expect("no rejection");
    let expected = Outcome {
        events: vec![event("added", "5")],
        reply: b"5".to_vec(),
        lifecycle: Lifecycle::Continues,
        effects: Vec::new(),
    };
    assert_eq!(outcome, expected);
    assert_eq!(guest.add(-7), "-2");
}

#[test]
fn snapshot_restores_the_state_of_applied_events() {
    let mut guest = TestGuest::new("a");
    let events: Vec<_> = (1..=100).map(|n| event("added", &n.to_string())).collect();
    guest.instance.apply(&guest.entity, &guest.id, &events).expect("no fault").expect("no error");
    let state = guest.instance.snapshot(&guest.entity, &guest.id).expect("a snapshot");
    assert_eq!(state, b"5050");

    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let entity = instance.restore(&id("a"), &state).expect("no fault").expect("no error");
    assert_eq!(instance.query(&entity, &id("a"), None, "total", b"").expect("no fault"), Ok(state));
    assert_eq!(instance.entities(), 1);
}

#[test]
fn unknown_event_or_snapshot_breaks_no_instance() {
    let mut guest = TestGuest::new("a");
    guest.add(1);
    let unknown = [event("added", "2"), event("vanished", "")];
    let result = guest.instance.apply(&guest.entity, &guest.id, &unknown).expect("no fault");
    assert_eq!(result, Err("there is no event vanished".into()));
    let result = guest.instance.restore(&id("b"), b"nonsense").expect("no fault");
    assert_eq!(result.err(), Some("\"nonsense\" is not a number".into()));
    assert!(!guest.instance.is_broken());
}

#[test]
fn entities_in_one_instance_have_separate_states() {
    let mut instance = faulty_component().instantiate(&entity_type()).expect("an instance");
    let ids: Vec<_> = (0..100).map(|n| id(&n.to_string())).collect();
    let entities: Vec<_> = ids.iter().map(|id| instance.create(id).expect("an entity")).collect();
    for round in 1..=3_u32 {
        for (number, (entity, id)) in entities.iter().zip(&ids).enumerate() {
            let body = number.to_string();
            let answer = instance
                .handle(entity, id, &Sender::Client, None, "add", body.as_bytes())
                .expect("no fault");
            let total = answer.expect("no rejection").reply;
            assert_eq!(total, (number as u32 * round).to_string().into_bytes());
        }
    }
    assert_eq!(instance.entities(), 100);
    for entity in entities {
        instance.release(entity).expect("no fault");
    }
    assert_eq!(instance.entities(), 0);
}

#[test]
fn rejection_status_outside_4xx_becomes_422() {
    let mut guest = TestGuest::new("a");
    for (status, expected) in [(404, 404), (499, 499), (500, 422), (200, 422), (0, 422)] {
        let rejection =
            guest.act(&format!("reject={status}")).expect("no fault").expect_err("a rejection");
        assert_eq!(rejection.status, expected);
        assert_eq!((rejection.code.as_str(), rejection.message.as_str()), ("no", "as you wish"));
    }
    assert_eq!(guest.add(1), "1");
}

#[test]
fn outcome_can_end_the_entity() {
    let mut guest = TestGuest::new("a");
    let ends = |guest: &mut TestGuest, how| guest.act(how).expect("no fault").expect("an outcome");
    assert_eq!(ends(&mut guest, "end=keep").lifecycle, Lifecycle::DeletedKeepingEvents);
    assert_eq!(ends(&mut guest, "end=purge").lifecycle, Lifecycle::DeletedPurgingEvents);
}

#[test]
fn handlers_can_use_time_random_numbers_and_type_name() {
    let mut guest = TestGuest::new("a");
    let now = NOW_MS.to_string();
    assert_eq!(guest.reply("now"), now);
    assert_eq!(guest.reply("wall-clock"), now);
    assert_eq!(guest.reply("now-twice"), format!("{now} {now}"));
    assert!(guest.reply("monotonic-clock").contains("Instant"));
    assert_eq!(guest.reply("entity-type"), "faulty");
    let outcome = guest.act("random=4").expect("no fault").expect("no rejection");
    assert_eq!(outcome.reply, [0xab; 4]);
    assert_eq!(guest.ask("now").expect("no fault"), Ok(now.into_bytes()));
}

#[test]
fn guest_can_not_reach_files_network_or_threads() {
    let mut guest = TestGuest::new("a");
    for act in ["file", "file-write", "socket", "listen", "lookup", "thread"] {
        let result = guest.reply(act);
        assert!(result.starts_with("failed: "), "{act}: {result}");
    }
    assert_eq!(guest.reply("stdin"), "0");
    assert_eq!(guest.reply("environment"), "0 0");
    assert_eq!(guest.add(1), "1");
}

#[test]
fn entity_handle_of_another_instance_is_rejected() {
    let other = TestGuest::new("a");
    let mut empty = faulty_component().instantiate(&entity_type()).expect("an instance");
    let mut guest = TestGuest::new("a");
    for instance in [&mut empty, &mut guest.instance] {
        let fault = instance
            .handle(&other.entity, &id("a"), &Sender::Client, None, "add", b"1")
            .expect_err("a fault");
        assert_eq!(fault, SandboxFault::Host("the entity belongs to another instance".into()));
        instance.release(other.entity).expect_err("a fault");
        assert!(!instance.is_broken());
    }
    assert_eq!(guest.add(1), "1");
}

#[test]
fn released_entity_can_not_be_called() {
    let mut guest = TestGuest::new("a");
    let gone = guest.entity;
    guest.instance.release(gone).expect("no fault");
    let fault = guest.act("nothing").expect_err("a fault");
    assert!(matches!(&fault, SandboxFault::Trap(text) if text.contains("handle")), "{fault:?}");
}

#[test]
fn instance_can_change_threads_and_outlive_the_sandbox() {
    let component = crate::fixture::sandbox(crate::fixture::limits())
        .load(&crate::fixture::faulty_bytes())
        .expect("the component loads");
    let mut guest = TestGuest::from_component(&component, "a");
    guest.add(1);
    let total = std::thread::spawn(move || guest.add(2)).join().expect("no panic");
    assert_eq!(total, "3");
    // Deadlines still work.
    let fault = TestGuest::from_component(&component, "b").fault("loop");
    assert_eq!(fault, SandboxFault::Deadline(300));
}

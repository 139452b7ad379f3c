//! Faults of guests, and the quarantine that follows.

use super::{
    harness::{EVERY_10, Harness, NEVER, deployment},
    native_guests::Code,
};
use crate::{EngineConfig, GuestFault, Response};

#[test]
fn trap_records_nothing_and_spares_other_entities() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "add", "1");
    harness.execute_command("b", "add", "5");
    let uncommitted = harness.command("b", "add", "1");
    let trapped = harness.command("a", "trap", "");
    assert!(matches!(
        harness.response(trapped),
        Some(Response::Fault { fault: GuestFault::Trap(_), .. })
    ));
    let after = harness.command("b", "add", "1");
    let again = harness.command("a", "add", "1");
    harness.settle();
    assert_eq!(harness.reply(uncommitted), "6 ");
    assert_eq!(harness.reply(after), "7 ");
    assert_eq!(harness.reply(again), "2 ");
}

#[test]
fn trapped_entity_is_quarantined() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "add", "1");
    harness.command("a", "trap", "");
    harness.settle();
    harness.execute_command("a", "add", "1");
    harness.execute_command("b", "add", "1");
    let instances = harness.guests.calls().instantiated;
    let created = harness.guests.calls().created;
    for _ in 0..5 {
        harness.command("a", "trap", "");
        harness.settle();
        assert_eq!(harness.state("b"), "1 ");
    }
    assert_eq!(
        harness.guests.calls().created,
        created + 4,
        "only the quarantined entity is rebuilt"
    );
    assert!(harness.guests.calls().instantiated > instances);
    harness.now = harness.now.plus_ms(EngineConfig::default().quarantine_ms + 1);
    harness.turns();
    assert_eq!(harness.state("a"), "2 ");
}

/// A trap during a restore discards the instance. Without a quarantine, the other entities in
/// the instance would lose their activations whenever this entity is activated.
#[test]
fn entity_with_a_trapping_restore_is_quarantined() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    for _ in 0..15 {
        harness.execute_command("a", "add", "1");
    }
    harness.deploy(deployment(1, Code { restore_traps: true, ..Code::sound() }, NEVER));
    // Another version would replay such a short history without the snapshot.
    harness.restart();
    assert_eq!(harness.state("a"), "15 ");
    assert_eq!(harness.engine.counters(&harness.guests).faults, 1);
    harness.execute_command("b", "add", "1");
    assert_eq!(harness.state("b"), "1 ", "activated again, because the replay check failed");
    harness.command("a", "refuse", "");
    assert_eq!(harness.state("a"), "15 ", "activated again");
    let before = harness.guests.calls().created;
    assert_eq!(harness.state("b"), "1 ");
    assert_eq!(harness.guests.calls().created, before, "the other entity stayed active");
}

#[test]
fn oversized_output_rebuilds_only_its_entity() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "add", "1");
    harness.execute_command("b", "add", "1");
    let instances = harness.guests.calls().instantiated;
    let oversized = harness.command("a", "refuse", "");
    harness.settle();
    assert!(matches!(
        harness.response(oversized),
        Some(Response::Fault { fault: GuestFault::OutputTooLarge(_), .. })
    ));
    assert_eq!(harness.state("a"), "1 ", "the changed state is dropped");
    assert_eq!(harness.guests.calls().instantiated, instances);
}

#[test]
fn trapping_event_fails_only_its_entity() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "say", "poison");
    harness.execute_command("b", "add", "1");
    harness.deploy(deployment(2, Code { traps_on: Some("poison"), ..Code::sound() }, NEVER));
    let bad = harness.query("a");
    harness.settle();
    assert!(matches!(harness.response(bad), Some(Response::Fault { .. })));
    assert_eq!(harness.state("b"), "1 ");
    harness.deploy(deployment(1, Code::sound(), NEVER));
    assert_eq!(harness.state("a"), "0 poison", "a rollback repairs the entity");
}

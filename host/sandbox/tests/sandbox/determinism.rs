//! During replay, time and random numbers are fixed.

use stead_guest_builder::Build;
use stead_sandbox::{LoadedComponent, SandboxFault};

use crate::fixture::{
    NOW_MS, TestGuest, entity_type, event, faulty_component, faulty_path, id, limits, sandbox,
};

/// Runs a command's action in every phase of replay, and returns the faults.
pub fn run_in_replay(
    component: &LoadedComponent,
    act: &str,
) -> Vec<(&'static str, Option<SandboxFault>)> {
    let instance = || component.instantiate(&entity_type()).expect("an instance");
    let constructed = instance().create(&id(&format!("construct!{act}"))).err();
    let restored = instance().restore(&id(&format!("restore!{act}")), b"1").err();
    let mut guest = TestGuest::from_component(component, &format!("apply!{act}"));
    let events = [event("added", "1")];
    let applied = guest.instance.apply(&guest.entity, &guest.id, &events).err();
    let mut guest = TestGuest::from_component(component, &format!("snapshot!{act}"));
    let snapshotted = guest.instance.snapshot(&guest.entity, &guest.id).err();
    let mut guest = TestGuest::from_component(component, &format!("release!{act}"));
    let released = guest.instance.release(guest.entity).err();
    vec![
        ("being constructed", constructed),
        ("being restored", restored),
        ("events were being applied", applied),
        ("a snapshot was being taken", snapshotted),
        ("being released", released),
    ]
}

/// Language runtimes read clocks and random numbers at any time.
#[test]
fn clocks_and_random_numbers_are_available_during_replay() {
    for act in ["now", "random=4", "entity-type", "wall-clock", "monotonic-clock"] {
        for (phase, fault) in run_in_replay(faulty_component(), act) {
            assert_eq!(fault, None, "{act} while {phase}");
        }
    }
}

#[test]
fn time_and_random_numbers_are_fixed_during_replay() {
    for (act, by_command) in [
        ("now", NOW_MS.to_string()),
        ("wall-clock", NOW_MS.to_string()),
        ("random=4", (4 * 0xab).to_string()),
    ] {
        let id = format!("adds!{act}");
        assert_eq!(TestGuest::new(&id).add(0), by_command, "{act}");
        let by_replay = || {
            let mut guest = TestGuest::new(&id);
            let events = [event("added", "0")];
            let applied = guest.instance.apply(&guest.entity, &guest.id, &events);
            applied.expect("no fault").expect("the event is known");
            guest.instance.snapshot(&guest.entity, &guest.id).expect("no fault")
        };
        assert_eq!(by_replay(), by_replay(), "{act}");
        assert_ne!(by_replay(), by_command.into_bytes(), "{act}");
    }
}

#[test]
fn waiting_is_refused_during_replay() {
    for (phase, fault) in run_in_replay(faulty_component(), "sleep") {
        assert!(matches!(&fault, Some(SandboxFault::Trap(_))), "{phase}: {fault:?}");
    }
}

#[test]
fn logging_is_allowed_during_replay() {
    for act in ["log=3", "print=3"] {
        for (phase, fault) in run_in_replay(faulty_component(), act) {
            assert_eq!(fault, None, "{act} while {phase}");
        }
    }
}

#[test]
fn random_bytes_are_limited_to_64_kib_per_request() {
    let mut guest = TestGuest::new("a");
    let outcome = guest.act("random=65536").expect("no fault").expect("no rejection");
    assert_eq!(outcome.reply.len(), 65_536);
    let fault = guest.fault("random=65537");
    assert!(matches!(&fault, SandboxFault::Trap(text) if text.contains("65536")), "{fault:?}");
}

#[test]
fn hash_maps_work_during_replay_in_both_builds() {
    for build in [Build::CargoTarget, Build::CargoComponent] {
        let component =
            sandbox(limits()).load_file(&faulty_path(build)).expect("the component loads");
        for (phase, fault) in run_in_replay(&component, "hash-map") {
            assert_eq!(fault, None, "{build:?} while {phase}");
        }
        assert_eq!(
            TestGuest::from_component(&component, "a").reply("hash-map"),
            "4950",
            "{build:?}"
        );
    }
}

#[test]
fn hash_map_seed_is_equal_in_all_instances() {
    let component = faulty_component();
    let first = TestGuest::from_component(component, "a").reply("hash-seed");
    assert_eq!(TestGuest::from_component(component, "b").reply("hash-seed"), first);
}

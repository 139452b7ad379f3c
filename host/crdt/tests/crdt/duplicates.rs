//! Requests and effects that several nodes have applied.

use stead_crdt::{EPOCHS_TO_FOLD, EffectPosition, Refusal, WriteOrigin};
use stead_model::{CollectionSettings, CrdtKind, EffectId, EntryId, LogIndex, PartitionId, Term};

use crate::copies::{Copies, NODES, caller};

const INCREMENT: &str = r#"{"increment":5}"#;

fn copies(kind: CrdtKind) -> Copies {
    Copies::new(CollectionSettings::new(kind))
}

/// The effect in a log entry. All earlier effects are completed.
fn effect(term: u64, index: u64, is_inherited: bool) -> WriteOrigin {
    let entry = EntryId { term: Term(term), index: LogIndex(index) };
    let (partition, id) = (PartitionId(3), EffectId { entry, number: 0 });
    WriteOrigin::Effect(EffectPosition { partition, id, completed_before: entry, is_inherited })
}

/// The key "a" has the value on all nodes, while writers are folded and records are swept.
#[track_caller]
fn check_lasting_value(mut copies: Copies, expected: Option<&str>) {
    copies.now_ms += 2_000_000;
    for _ in 0..EPOCHS_TO_FOLD + 2 {
        copies.converge();
        (0..NODES).for_each(|node| assert_eq!(copies.read(node, "a").as_deref(), expected));
        copies.sweep(0);
        copies.begin_epoch();
    }
}

#[test]
fn request_counts_once_on_any_number_of_nodes() {
    let mut copies = copies(CrdtKind::Counter);
    for node in 0..NODES {
        assert!(!copies.update(node, "a", INCREMENT, caller("x")).is_repetition);
    }
    assert!(copies.update(1, "a", INCREMENT, caller("x")).is_repetition);
    assert_eq!(
        copies.try_update(1, "a", r#"{"increment":6}"#, caller("x")),
        Err(Refusal::KeyReused)
    );
    check_lasting_value(copies, Some("5"));
}

#[test]
fn late_duplicate_does_not_bring_back_a_removed_member() {
    let mut copies = copies(CrdtKind::Set);
    copies.update(0, "a", r#"{"add":1}"#, caller("x"));
    copies.update(0, "a", r#"{"remove":1}"#, WriteOrigin::Anonymous);
    copies.update(1, "a", r#"{"add":1}"#, caller("x"));
    check_lasting_value(copies, None);
}

/// On each node, the second request replaces the first one. That must not cancel both.
#[test]
fn requests_in_opposite_orders_leave_a_value() {
    for (kind, update, value) in
        [(CrdtKind::Set, r#"{"add":1}"#, "[1]"), (CrdtKind::Register, r#"{"set":1}"#, "1")]
    {
        let mut copies = copies(kind);
        for (node, request) in [(0, "x"), (1, "y"), (1, "x"), (0, "y")] {
            copies.update(node, "a", update, caller(request));
        }
        check_lasting_value(copies, Some(value));
    }
}

#[test]
fn completed_effect_is_skipped_without_its_record() {
    let mut copies = copies(CrdtKind::Counter);
    copies.update(0, "a", INCREMENT, effect(1, 1, false));
    copies.update(0, "b", INCREMENT, effect(1, 2, false));
    copies.sweep(0);
    assert_eq!(copies.nodes[0].state.request_usage().keys, 1);
    assert!(copies.update(0, "a", INCREMENT, effect(1, 1, false)).is_repetition);
    check_lasting_value(copies, Some("5"));
}

/// The leader of term 2 applies and completes the effect. The leader of term 3 has only the first update, and a later
/// mark. The mark doesn't show that there is no duplicate, whether that leader has inherited the next effect or not.
#[test]
fn record_of_an_earlier_leader_waits_for_duplicates() {
    for next in [effect(1, 2, true), effect(3, 2, false)] {
        let mut copies = copies(CrdtKind::Counter);
        copies.update(0, "a", INCREMENT, effect(1, 1, false));
        copies.update(1, "a", INCREMENT, effect(1, 1, true));
        copies.update(0, "b", INCREMENT, next);
        copies.sweep(0);
        check_lasting_value(copies, Some("5"));
    }
}

//! New versions of a type.

use stead_model::{CollectionEffect, FormatLevel};

use super::{
    harness::{EVERY_10, Harness, NEVER, deployment},
    native_guests::Code,
};
use crate::{Response, ServiceChange};

#[test]
fn new_version_replays_before_the_next_command() {
    let mut harness = Harness::with_defaults();
    harness.deploy(deployment(1, Code::sound(), EVERY_10));
    for _ in 0..12 {
        harness.execute_command("a", "add", "1");
    }
    let uncommitted = harness.command("a", "add", "1");
    harness.deploy(deployment(2, Code { formats: vec![2], ..Code::sound() }, EVERY_10));
    let after = harness.command("a", "add", "1");
    assert_eq!(harness.response(after), None, "waits for the outcomes of the old version");
    harness.settle();
    assert_eq!((harness.reply(uncommitted), harness.reply(after)), ("13 ".into(), "14 ".into()));
}

/// A node of an earlier level may become the leader, and would skip the effect.
#[test]
fn effect_is_refused_until_the_cluster_has_its_level() {
    let mut harness = Harness::with_defaults();
    harness.change(ServiceChange::Level(FormatLevel::DELETIONS));
    let early = harness.command("a", "effect", CollectionEffect::KIND);
    harness.settle();
    assert!(format!("{:?}", harness.response(early)).contains("needs format level 6"));
    harness.change(ServiceChange::Level(FormatLevel::COLLECTIONS));
    let late = harness.command("a", "effect", CollectionEffect::KIND);
    harness.settle();
    assert!(matches!(harness.response(late), Some(Response::Reply { .. })));
}

#[test]
fn unreadable_event_fails_only_its_entity() {
    let mut harness = Harness::with_defaults();
    harness.execute_command("a", "say", "old");
    harness.execute_command("b", "add", "1");
    harness.deploy(deployment(2, Code { cannot_apply: Some("old"), ..Code::sound() }, NEVER));
    let bad = harness.command("a", "add", "1");
    harness.settle();
    assert!(
        matches!(harness.response(bad), Some(Response::ActivationFailed(reason)) if reason.contains("old"))
    );
    assert_eq!(harness.execute_command("b", "add", "1"), "2 ");
    harness.deploy(deployment(1, Code::sound(), NEVER));
    assert_eq!(harness.execute_command("a", "add", "1"), "1 old");
}

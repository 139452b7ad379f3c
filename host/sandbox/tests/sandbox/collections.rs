//! Guests read collections in commands and queries, and nowhere else.

use std::sync::{Arc, LazyLock};

use stead_guest_builder::guest;
use stead_sandbox::{
    CollectionReadError, CollectionReader, LoadError, LoadedComponent, Sandbox, SandboxFault,
    SandboxOptions,
};

use crate::{
    determinism::run_in_replay,
    fixture::{
        NOW_MS, TestGuest, faulty_bytes, faulty_component, faulty_with_mode, limits, options,
    },
};

/// In `echo`, each valid key but `missing` has a value that shows what was requested.
struct Reader;

impl CollectionReader for Reader {
    fn read(
        &self,
        collection: &str,
        key: &str,
        now_ms: u64,
    ) -> Result<Option<String>, CollectionReadError> {
        match collection {
            "echo" if key == "missing" || stead_model::checked_name("key", key).is_err() => {
                Ok(None)
            }
            "echo" => Ok(Some(format!("\"{key} {now_ms}\""))),
            "loading" => Err(CollectionReadError::Unavailable("the node has no copy yet".into())),
            _ => Err(CollectionReadError::UnknownCollection),
        }
    }
}

fn sandbox() -> Sandbox {
    let options = SandboxOptions { collections: Some(Arc::new(Reader)), ..options(limits()) };
    Sandbox::new(options).expect("a sandbox")
}

fn component() -> &'static LoadedComponent {
    static COMPONENT: LazyLock<LoadedComponent> =
        LazyLock::new(|| sandbox().load(&faulty_bytes()).expect("the component loads"));
    &COMPONENT
}

fn reading_guest() -> TestGuest {
    TestGuest::from_component(component(), "a")
}

#[track_caller]
fn assert_trap(fault: &SandboxFault, words: &str) {
    assert!(matches!(fault, SandboxFault::Trap(text) if text.contains(words)), "{fault:?}");
}

#[test]
fn commands_and_queries_read_at_the_time_of_the_call() {
    let (mut guest, expected) = (reading_guest(), format!("\"é/1 {NOW_MS}\""));
    assert_eq!(guest.reply("read:echo/é/1"), expected);
    assert_eq!(guest.ask("read:echo/é/1"), Ok(Ok(expected.into_bytes())));
    assert_eq!(guest.reply("read:echo/missing"), "none");
}

#[test]
fn reading_traps_outside_commands_and_queries() {
    for (phase, fault) in run_in_replay(component(), "read:echo/a") {
        assert_trap(&fault.expect(phase), phase);
    }
    assert_trap(&reading_guest().fault("read-late"), "while events were being applied");
    match sandbox().load(&faulty_with_mode("read:echo/a")) {
        Err(LoadError::DescribeFault(fault)) => assert_trap(&fault, "describing itself"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn unknown_collections_and_invalid_names_trap() {
    assert_eq!(reading_guest().reply(&format!("read:echo/{}", "k".repeat(512))).len(), 528);
    for (address, words) in [
        ("likes/a".into(), "likes, which is not deployed"),
        ("Likes\n/a".into(), r#""Likes\n"; a collection's name has"#),
        (format!("{}/a", "c".repeat(100_000)), "a collection's name has"),
        ("echo/".into(), "a key must not be empty"),
        (format!("echo/{}", "k".repeat(513)), "a key has at most 512 bytes"),
    ] {
        assert_trap(&reading_guest().fault(&format!("read:{address}")), words);
    }
    assert_trap(&TestGuest::new("a").fault("read:echo/a"), "echo, which is not deployed");
}

#[test]
fn missing_copy_is_a_fault_of_the_host() {
    let reason = "the collection loading can't be read: the node has no copy yet";
    assert_eq!(reading_guest().fault("read:loading/a"), SandboxFault::Host(reason.into()));
    assert_eq!(reading_guest().ask("read:loading/a"), Err(SandboxFault::Host(reason.into())));
}

#[test]
fn endless_reading_reaches_the_deadline() {
    assert_eq!(reading_guest().fault("read-loop"), SandboxFault::Deadline(limits().call_ms_max));
}

#[test]
fn updates_need_no_description_but_are_checked() {
    let update = r#"{"collection": "likes", "key": "a", "increment": 1}"#;
    let mut guest = reading_guest();
    let outcome = guest.act(&format!("update={update}")).expect("no fault").expect("no rejection");
    assert_eq!(outcome.effects[0].body, update.as_bytes());
    let fault = guest.fault(r#"update={"collection": "likes", "key": "a"}"#);
    assert!(
        matches!(&fault, SandboxFault::InvalidOutput(text) if text.contains("exactly one of")),
        "{fault:?}"
    );
}

/// Otherwise a component that doesn't read collections would not run on older nodes.
#[test]
fn only_components_that_read_import_the_function() {
    assert!(faulty_component().reads_collections());
    let with_sdk = sandbox().load_file(&guest("recorder")).expect("the component loads");
    assert!(!with_sdk.reads_collections());
}

//! Sandboxes and the guest `tests/guests/faulty`, which fails in the way that a test requests.

use std::{
    path::PathBuf,
    process::Command,
    sync::{Arc, LazyLock},
};

use stead_guest_builder::{Build, guest_with};
use stead_model::{
    EntityId, EntityType, Event, GuestLimits, Outcome, Rejection, Sender, TimestampMs,
};
use stead_sandbox::{
    Compiler, Entity, Instance, LoadedComponent, Sandbox, SandboxFault, SandboxOptions,
};

/// The time of the guests' clock.
pub const NOW_MS: u64 = 1_700_000_000_123;

/// Low limits, so that tests reach them quickly.
pub fn limits() -> GuestLimits {
    GuestLimits {
        call_ms_max: 300,
        replay_ms_max: 400,
        instance_memory_bytes_max: 64 << 20,
        entity_memory_bytes_max: 16 << 20,
        ..GuestLimits::default()
    }
}

/// Options with a fixed clock, fixed random bytes, and a compile cache that all tests share.
pub fn options(limits: GuestLimits) -> SandboxOptions {
    static CACHE: LazyLock<tempfile::TempDir> =
        LazyLock::new(|| tempfile::tempdir().expect("a directory"));
    SandboxOptions {
        clock: Arc::new(|| TimestampMs(NOW_MS)),
        randomness: Arc::new(|bytes| bytes.fill(0xab)),
        cache_dir: Some(CACHE.path().join("compiled")),
        ..SandboxOptions::new(limits)
    }
}

pub fn sandbox(limits: GuestLimits) -> Sandbox {
    Sandbox::new(options(limits)).expect("a sandbox")
}

/// A compiler in a child process, as nodes use it.
pub fn child_compiler() -> Compiler {
    Compiler::Child(Arc::new(|| Command::new(env!("CARGO_BIN_EXE_stead-compile-worker"))))
}

pub fn faulty_path(build: Build) -> PathBuf {
    guest_with("faulty", build)
}

pub fn faulty_bytes() -> Vec<u8> {
    std::fs::read(faulty_path(Build::CargoTarget)).expect("the guest was built")
}

/// The faulty guest with another implementation of `describe`.
pub fn faulty_with_mode(mode: &str) -> Vec<u8> {
    let mut marker = format!("faulty-mode:{mode}");
    assert!(marker.len() <= 26, "the mode {mode} is too long");
    marker.extend(std::iter::repeat_n('.', 26 - marker.len()));
    replace(faulty_bytes(), b"faulty-mode:good..........", marker.as_bytes())
}

/// Replaces every `from` by `to`, which has the same length.
pub fn replace(mut bytes: Vec<u8>, from: &[u8], to: &[u8]) -> Vec<u8> {
    assert_eq!(from.len(), to.len());
    let is_match = |&(_, window): &(usize, &[u8])| window == from;
    let positions: Vec<usize> =
        bytes.windows(from.len()).enumerate().filter(is_match).map(|(index, _)| index).collect();
    assert!(!positions.is_empty(), "the component lacks {}", String::from_utf8_lossy(from));
    for index in positions {
        bytes.splice(index..index + to.len(), to.iter().copied());
    }
    bytes
}

/// Loads the faulty guest under these limits.
pub fn load_faulty(limits: GuestLimits) -> LoadedComponent {
    sandbox(limits).load(&faulty_bytes()).expect("the component loads")
}

/// The faulty guest under [`limits`].
pub fn faulty_component() -> &'static LoadedComponent {
    static COMPONENT: LazyLock<LoadedComponent> = LazyLock::new(|| load_faulty(limits()));
    &COMPONENT
}

pub fn entity_type() -> EntityType {
    EntityType::new("faulty").expect("a name")
}

pub fn id(text: &str) -> EntityId {
    EntityId::new(text).expect("an id")
}

pub fn event(name: &str, body: &str) -> Event {
    Event { name: name.into(), body: body.into() }
}

/// An instance of the faulty guest with one entity.
pub struct TestGuest {
    pub instance: Instance,
    pub entity: Entity,
    pub id: EntityId,
}

impl TestGuest {
    pub fn from_component(component: &LoadedComponent, id_text: &str) -> Self {
        let mut instance = component.instantiate(&entity_type()).expect("an instance");
        let id = id(id_text);
        let entity = instance.create(&id).expect("an entity");
        Self { instance, entity, id }
    }

    pub fn new(id_text: &str) -> Self {
        Self::from_component(faulty_component(), id_text)
    }

    pub fn handle(
        &mut self,
        command: &str,
        body: &str,
    ) -> Result<Result<Outcome, Rejection>, SandboxFault> {
        self.instance.handle(
            &self.entity,
            &self.id,
            &Sender::Client,
            None,
            command,
            body.as_bytes(),
        )
    }

    pub fn act(&mut self, act: &str) -> Result<Result<Outcome, Rejection>, SandboxFault> {
        self.handle("act", act)
    }

    /// The reply to a command that succeeds.
    pub fn reply(&mut self, act: &str) -> String {
        let outcome = self.act(act).expect("no fault").expect("no rejection");
        String::from_utf8(outcome.reply).expect("a text")
    }

    /// The fault of a command.
    pub fn fault(&mut self, act: &str) -> SandboxFault {
        self.act(act).expect_err("a fault")
    }

    /// Adds a number and returns the new total.
    pub fn add(&mut self, number: i64) -> String {
        let outcome = self.handle("add", &number.to_string()).expect("no fault");
        String::from_utf8(outcome.expect("no rejection").reply).expect("a text")
    }

    pub fn ask(&mut self, act: &str) -> Result<Result<Vec<u8>, Rejection>, SandboxFault> {
        self.instance.query(&self.entity, &self.id, None, "ask", act.as_bytes())
    }
}

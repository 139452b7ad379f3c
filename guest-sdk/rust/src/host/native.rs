//! A fake host for native tests. The test sets the time and the random seed, for each thread
//! separately.

use std::{cell::RefCell, collections::BTreeMap};

use crate::{Level, Sender};

/// The most random bytes in one call, as in the contract.
const RANDOM_BYTES_MAX: usize = 65_536;

/// The values of keys as JSON, by collection and key.
pub(crate) type CollectionValues = BTreeMap<(String, String), String>;

/// The state of the fake host.
#[derive(Debug, Clone)]
pub(crate) struct Environment {
    pub(crate) now_ms: u64,
    pub(crate) random_state: u64,
    pub(crate) entity_type: String,
    pub(crate) sender: Sender,
    pub(crate) claims: serde_json::Value,
    pub(crate) values: CollectionValues,
    /// Whether events are being applied. Time, randomness and collections are refused then.
    pub(crate) is_applying: bool,
}

impl Default for Environment {
    fn default() -> Self {
        // In November 2023: a plausible time in test output.
        Self {
            now_ms: 1_700_000_000_000,
            random_state: 0,
            entity_type: "test".into(),
            sender: Sender::Client,
            claims: serde_json::json!({}),
            values: CollectionValues::new(),
            is_applying: false,
        }
    }
}

thread_local! {
    static ENVIRONMENT: RefCell<Environment> = RefCell::default();
}

/// Sets this thread's environment and returns the previous one.
pub(crate) fn replace(environment: Environment) -> Environment {
    ENVIRONMENT.replace(environment)
}

fn with_environment<T>(what: &str, action: impl FnOnce(&mut Environment) -> T) -> T {
    ENVIRONMENT.with_borrow_mut(|environment| {
        assert!(!environment.is_applying, "{what} is not available while events are applied");
        action(environment)
    })
}

pub(crate) fn now_ms() -> u64 {
    with_environment("the time", |environment| environment.now_ms)
}

pub(crate) fn random(bytes: &mut [u8]) {
    assert!(bytes.len() <= RANDOM_BYTES_MAX, "at most {RANDOM_BYTES_MAX} random bytes at once");
    with_environment("randomness", |environment| {
        for chunk in bytes.chunks_mut(8) {
            for (byte, random) in chunk.iter_mut().zip(next_random(&mut environment.random_state)) {
                *byte = random;
            }
        }
    });
}

/// Native tests compare the state with a replay instead.
pub(crate) fn begin_apply() {}

pub(crate) fn entity_type() -> String {
    with_environment("the type", |environment| environment.entity_type.clone())
}

pub(crate) fn sender() -> Sender {
    with_environment("the sender", |environment| environment.sender.clone())
}

pub(crate) fn subject() -> Option<String> {
    with_environment("the caller", |environment| {
        Some(environment.claims.get("sub")?.as_str()?.into())
    })
}

pub(crate) fn claims() -> String {
    with_environment("the caller", |environment| environment.claims.to_string())
}

pub(crate) fn read_collection(collection: &str, key: &str) -> Option<String> {
    with_environment("a collection", |environment| {
        environment.values.get(&(collection.into(), key.into())).cloned()
    })
}

pub(crate) fn log(level: Level, message: &str) {
    eprintln!("{level:?}: {message}");
}

/// The generator SplitMix64, which works with any seed.
fn next_random(state: &mut u64) -> [u8; 8] {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut bits = *state;
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (bits ^ (bits >> 31)).to_le_bytes()
}

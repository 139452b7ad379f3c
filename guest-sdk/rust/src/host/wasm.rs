//! The contract's imports.

use crate::{Level, Sender, guest::bindings::stead::entity::host};

pub(crate) fn now_ms() -> u64 {
    host::now()
}

pub(crate) fn random(bytes: &mut [u8]) {
    let length = u32::try_from(bytes.len()).expect("memory here has 32-bit addresses");
    // The host returns exactly this many bytes, or traps.
    bytes.copy_from_slice(&host::random(length));
}

pub(crate) fn begin_apply() {
    host::begin_apply();
}

pub(crate) fn entity_type() -> String {
    host::entity_type()
}

pub(crate) fn sender() -> Sender {
    match host::command_sender() {
        host::Sender::Client => Sender::Client,
        host::Sender::Entity(address) => Sender::Entity(address),
        host::Sender::Timer(name) => Sender::Timer(name),
        host::Sender::Response => Sender::Response,
    }
}

pub(crate) fn log(level: Level, message: &str) {
    let level = match level {
        Level::Trace => host::Level::Trace,
        Level::Debug => host::Level::Debug,
        Level::Info => host::Level::Info,
        Level::Warn => host::Level::Warn,
        Level::Error => host::Level::Error,
    };
    host::log(level, message);
}

pub(crate) fn subject() -> Option<String> {
    Some(host::caller_subject()).filter(|subject| !subject.is_empty())
}

pub(crate) fn claims() -> String {
    host::caller_claims()
}

pub(crate) fn read_collection(collection: &str, key: &str) -> Option<String> {
    host::read_collection(collection, key)
}

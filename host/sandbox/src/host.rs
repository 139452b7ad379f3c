//! The host functions of the contract (`stead:entity/host`).

use stead_model::Sender;
use wasmtime::Result;

use crate::{
    bindings::stead::entity::{
        host::{self, Level},
        types,
    },
    fault::Refusal,
    store_data::StoreData,
    wasi::RANDOM_BYTES_MAX,
};

impl types::Host for StoreData {}

impl host::Host for StoreData {
    fn now(&mut self) -> Result<u64> {
        Ok(self.now_ms())
    }

    fn random(&mut self, length: u32) -> Result<Vec<u8>> {
        StoreData::random(self, length.into(), RANDOM_BYTES_MAX)
    }

    fn entity_type(&mut self) -> Result<String> {
        let phase = self.phase();
        if !phase.has_entity() {
            return Err(Refusal::trap(format!(
                "the component requested the name of its type (stead:entity/host.entity-type) \
                 while {phase}; only an entity can request the name"
            )));
        }
        Ok(StoreData::entity_type(self).as_str().to_owned())
    }

    fn command_sender(&mut self) -> Result<host::Sender> {
        Ok(match self.sender() {
            Sender::Client => host::Sender::Client,
            Sender::Entity(address) => host::Sender::Entity(address.to_string()),
            Sender::Timer(name) => host::Sender::Timer(name.to_string()),
            Sender::Response => host::Sender::Response,
        })
    }

    fn caller_subject(&mut self) -> Result<String> {
        Ok(self.principal().map_or("", |principal| &principal.subject).to_owned())
    }

    fn caller_claims(&mut self) -> Result<String> {
        Ok(self.principal().map_or("{}", |principal| &principal.claims).to_owned())
    }

    fn begin_apply(&mut self) -> Result<()> {
        StoreData::begin_apply(self);
        Ok(())
    }

    fn abort(&mut self, message: String) -> Result<()> {
        // An interpreter reports a denied allocation as an exception. The limit is the cause.
        Err(match self.limiter.denial() {
            Some(_) => wasmtime::Error::msg(message),
            None => Refusal::trap(message),
        })
    }

    fn read_collection(&mut self, collection: String, key: String) -> Result<Option<String>> {
        StoreData::read_collection(self, &collection, &key)
    }

    fn log(&mut self, level: Level, message: String) -> Result<()> {
        let level = match level {
            Level::Trace => tracing::Level::TRACE,
            Level::Debug => tracing::Level::DEBUG,
            Level::Info => tracing::Level::INFO,
            Level::Warn => tracing::Level::WARN,
            Level::Error => tracing::Level::ERROR,
        };
        StoreData::log(self, level, &message);
        Ok(())
    }
}

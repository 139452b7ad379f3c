//! What all connectors share: pipelining, retries, timeouts, dead letters and standby.
//!
//! A source has the `source_loop` and the `sender`, a sink the `feed` and the `sink_loop`. Each pair works at the same
//! time, with a bounded queue between its parts.

mod environment;
mod feed;
mod sender;
mod sink_loop;
mod source_loop;
mod standby;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

pub use self::environment::Environment;
use self::{sink_loop::SinkConnector, source_loop::SourceConnector};
use crate::{config::ConnectorFile, error::Result, sink::Sink, source::Source};

/// The name of the tables `[from.stead]` and `[to.stead]`.
const STEAD: &str = "stead";

/// A source or sink with valid settings.
#[async_trait(?Send)]
pub trait Connector {
    /// Tests the other system. Returns one line for each finding.
    async fn check_system(&self) -> Result<Vec<String>>;

    /// Tests the nodes and the mapping. Returns one line for each finding.
    async fn check_stead(&self) -> Result<Vec<String>>;

    /// Runs until `stop` is cancelled, or until a fatal error.
    async fn run(&self, stop: &CancellationToken) -> Result<()>;
}

type Load = fn(&'static str, &ConnectorFile, &Environment) -> Result<Box<dyn Connector>>;

/// One direction of a system.
pub struct System {
    name: &'static str,
    load: Load,
}

impl System {
    /// The table `[from.NAME]`.
    pub const fn source<S: Source>(name: &'static str) -> Self {
        Self {
            name,
            load: |name, file, environment| {
                Ok(Box::new(SourceConnector::<S>::new(name, file, environment)?))
            },
        }
    }

    /// The table `[to.NAME]`.
    pub const fn sink<S: Sink>(name: &'static str) -> Self {
        Self {
            name,
            load: |name, file, environment| {
                Ok(Box::new(SinkConnector::<S>::new(name, file, environment)?))
            },
        }
    }
}

/// Makes the connector that a file describes. It connects to nothing yet.
pub fn load(
    file: &ConnectorFile,
    environment: &Environment,
    sources: &[System],
    sinks: &[System],
) -> Result<Box<dyn Connector>> {
    let (table, name, systems) = match file.ends()? {
        (from, STEAD) if from != STEAD => ("from", from, sources),
        (STEAD, to) if to != STEAD => ("to", to, sinks),
        _ => return Err(file.invalid("a connector has either [from.stead] or [to.stead]")),
    };
    let system = systems.iter().find(|system| system.name == name).ok_or_else(|| {
        let known: Vec<_> = systems.iter().map(|system| system.name).collect();
        file.invalid(format!("unknown table [{table}.{name}]"))
            .hint(format!("known: {}", known.join(", ")))
    })?;
    (system.load)(system.name, file, environment)
}

#[async_trait(?Send)]
impl<S: Source> Connector for SourceConnector<S> {
    async fn check_system(&self) -> Result<Vec<String>> {
        self.check_source().await
    }

    async fn check_stead(&self) -> Result<Vec<String>> {
        self.sender().findings().await
    }

    async fn run(&self, stop: &CancellationToken) -> Result<()> {
        self.read_until(stop).await
    }
}

#[async_trait(?Send)]
impl<S: Sink> Connector for SinkConnector<S> {
    async fn check_system(&self) -> Result<Vec<String>> {
        self.check_sink().await
    }

    async fn check_stead(&self) -> Result<Vec<String>> {
        self.check_feed().await
    }

    async fn run(&self, stop: &CancellationToken) -> Result<()> {
        self.write_until(stop).await
    }
}

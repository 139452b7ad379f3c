//! What the probes and the metrics tell about a connector.

use std::{sync::Arc, time::SystemTime};

use parking_lot::Mutex;

use crate::source::Lag;

/// The state that the runner writes and the monitoring reads.
pub type SharedStatus = Arc<Mutex<Status>>;

/// The two servers of a connector.
#[derive(Debug, Clone, Copy)]
pub enum Side {
    /// The nodes.
    Stead,
    /// Kafka, for example.
    System,
}

/// The counters since the start, and the present state.
#[derive(Debug, Clone, Default)]
pub struct Status {
    /// The finished records or events, whatever became of them.
    pub records: u64,
    /// The records that Stead had handled before.
    pub duplicates: u64,
    /// The records that an entity has rejected.
    pub rejections: u64,
    /// The records or events that went to the dead-letter topic.
    pub dead_letters: u64,
    /// The failures that were followed by a retry.
    pub errors: u64,
    /// How often a sink has continued after events that retention had dropped.
    pub gaps: u64,
    /// What a source has yet to commit, if it can tell.
    pub lag: Option<Lag>,
    /// When the oldest unfinished event was recorded, or the oldest unfinished record was read.
    pub behind_since: Option<SystemTime>,
    /// Whether another instance does the work.
    pub is_standby: bool,
    reaches_stead: bool,
    reaches_system: bool,
}

impl Status {
    /// Notes whether the latest call to a side has succeeded. Returns whether that is a change.
    pub fn set_connected(&mut self, side: Side, is_connected: bool) -> bool {
        let flag = match side {
            Side::Stead => &mut self.reaches_stead,
            Side::System => &mut self.reaches_system,
        };
        std::mem::replace(flag, is_connected) != is_connected
    }

    /// Whether the latest call to Stead has succeeded.
    pub fn reaches_stead(&self) -> bool {
        self.reaches_stead
    }

    /// Whether the latest calls to both sides have succeeded.
    pub fn is_connected(&self) -> bool {
        self.reaches_stead && self.reaches_system
    }
}

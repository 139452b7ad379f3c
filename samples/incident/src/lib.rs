//! Repeated alarms of a device.
//!
//! It subscribes to the events of the sample `sensor`. If a device raises three alarms within ten minutes, an incident
//! opens. It stays open until somebody resolves it. So the entity keeps a sliding window over another entity's events. The window
//! follows the device's clock, because alarms may arrive late.
//!
//! ```text
//! curl localhost:8080/entities/incident/7/status
//! curl --json '{"note": "a new fan"}' localhost:8080/entities/incident/7/resolve
//! ```

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use stead_sdk::prelude::*;

/// The length of the window, in milliseconds.
pub const WINDOW_MS: u64 = 10 * 60_000;
/// The number of alarms that open an incident.
pub const ALARMS: usize = 3;

/// The alarms of one device.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// The times of the alarms in the latest window.
    alarms: BTreeSet<u64>,
    /// Whether an incident is open.
    is_open: bool,
}

/// The event `alarm-raised` of the device. Other fields are ignored.
#[derive(Deserialize, JsonSchema)]
pub struct Alarm {
    reading: Reading,
}

/// A reading of the device.
#[derive(Deserialize, JsonSchema)]
pub struct Reading {
    /// The time by the device's clock, in milliseconds since 1970.
    at_ms: u64,
}

/// The events of an incident.
#[derive(Event)]
pub enum IncidentEvent {
    /// The device has raised an alarm.
    AlarmAdded {
        /// The time by the device's clock.
        at_ms: u64,
    },
    /// There were too many alarms within a window.
    Opened {
        /// How many.
        alarms: usize,
    },
    /// Somebody has resolved the incident.
    Resolved {
        /// What was done.
        note: String,
    },
}

/// The rejections of an incident.
#[derive(Rejection)]
pub enum IncidentError {
    /// There is nothing to resolve.
    #[reject(status = 409, message = "There is no open incident.")]
    NotOpen,
}

/// The reply to the query `status`.
#[derive(Serialize, JsonSchema)]
pub struct Status {
    /// Whether there is an open incident.
    is_open: bool,
    /// The number of alarms in the latest window.
    alarms: usize,
}

#[stead_sdk::entity]
impl Incident {
    /// Gets an alarm of the device.
    #[command]
    fn add_alarm(&self, ctx: &mut Context<Self>, #[body] alarm: Alarm) {
        let at_ms = alarm.reading.at_ms;
        ctx.record(IncidentEvent::AlarmAdded { at_ms });
        let alarms = self.with_alarm(at_ms).len();
        if !self.is_open && alarms >= ALARMS {
            ctx.record(IncidentEvent::Opened { alarms });
        }
    }

    /// Resolves the incident.
    #[command]
    fn resolve(&self, ctx: &mut Context<Self>, note: String) -> Result<(), IncidentError> {
        if !self.is_open {
            return Err(IncidentError::NotOpen);
        }
        ctx.record(IncidentEvent::Resolved { note });
        Ok(())
    }

    /// Returns whether there is an open incident.
    #[query]
    fn status(&self) -> Status {
        Status { is_open: self.is_open, alarms: self.alarms.len() }
    }

    fn apply(&mut self, event: IncidentEvent) {
        match event {
            IncidentEvent::AlarmAdded { at_ms } => self.alarms = self.with_alarm(at_ms),
            IncidentEvent::Opened { .. } => self.is_open = true,
            IncidentEvent::Resolved { .. } => {
                self.is_open = false;
                self.alarms.clear();
            }
        }
    }

    /// Returns the alarms in the latest window, including this one unless it is older than the window.
    fn with_alarm(&self, at_ms: u64) -> BTreeSet<u64> {
        let mut alarms = self.alarms.clone();
        alarms.insert(at_ms);
        let latest = alarms.last().copied().unwrap_or_default();
        alarms.split_off(&latest.saturating_sub(WINDOW_MS - 1))
    }
}

stead_sdk::export!(Incident);

//! Timers: commands that an entity gets later.

use serde::Serialize;
use serde_json::Value;

use crate::message::json_of;

/// A command that the entity gets later. Set it with [`Context::set_timer`](crate::Context::set_timer).
///
/// ```
/// # use stead_sdk::Timer;
/// // Once, in an hour.
/// let reminder = Timer::after_ms("remind", 3_600_000, "remind", "Your cart is waiting.");
/// // Every minute.
/// let poll = Timer::every_ms("poll", 60_000, "poll", ());
/// ```
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Timer {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    at_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    every_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cron: Option<String>,
    command: String,
    #[serde(skip_serializing_if = "Value::is_null")]
    body: Value,
}

impl Timer {
    fn new(name: &str, command: &str, argument: impl Serialize) -> Self {
        Self {
            name: name.into(),
            at_ms: None,
            after_ms: None,
            every_ms: None,
            cron: None,
            command: command.into(),
            body: json_of(argument),
        }
    }

    /// The command is due this many milliseconds after the outcome that sets the timer. `()` sends no
    /// argument.
    ///
    /// # Panics
    /// If the argument has no JSON form.
    #[must_use]
    pub fn after_ms(name: &str, delay_ms: u64, command: &str, argument: impl Serialize) -> Self {
        Self { after_ms: Some(delay_ms), ..Self::new(name, command, argument) }
    }

    /// The command is due at this time, in milliseconds since 1970.
    ///
    /// # Panics
    /// If the argument has no JSON form.
    #[must_use]
    pub fn at_ms(name: &str, at_ms: u64, command: &str, argument: impl Serialize) -> Self {
        Self { at_ms: Some(at_ms), ..Self::new(name, command, argument) }
    }

    /// The command is due again and again, with this interval. The schedule doesn't depend on how long
    /// the command takes. If no node was available for a while, the missed times are skipped.
    ///
    /// # Panics
    /// If the argument has no JSON form.
    #[must_use]
    pub fn every_ms(name: &str, every_ms: u64, command: &str, argument: impl Serialize) -> Self {
        Self { every_ms: Some(every_ms), ..Self::new(name, command, argument) }
    }

    /// The command is due at the times of a cron expression, in UTC unless it begins with a zone such as
    /// `CRON_TZ=Europe/Berlin`: minute, hour, day of the month, month
    /// and day of the week. If no node was available for a while, the missed times are skipped.
    ///
    /// A node refuses an invalid expression: the command that sets the timer fails. Native tests don't check
    /// the expression.
    ///
    /// ```
    /// # use stead_sdk::Timer;
    /// let report = Timer::cron("report", "30 8 * * MON-FRI", "send-report", ());
    /// ```
    ///
    /// # Panics
    /// If the argument has no JSON form.
    #[must_use]
    pub fn cron(name: &str, expression: &str, command: &str, argument: impl Serialize) -> Self {
        Self { cron: Some(expression.into()), ..Self::new(name, command, argument) }
    }
}

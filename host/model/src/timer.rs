//! The effects `set-timer` and `cancel-timer`: a command that an entity gets later.

use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{CronExpression, Effect, EffectError, EffectId, TimestampMs, effect};

/// The longest name of a timer, in bytes.
const NAME_BYTES_MAX: usize = 128;

/// A timer that an entity sets. It replaces the entity's timer with the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timer {
    /// The name, unique within the entity.
    pub name: Box<str>,
    /// When the command is first due. `None` means the next time of the schedule.
    pub due: Option<TimerDue>,
    /// The schedule of a repeating timer.
    pub schedule: Option<TimerSchedule>,
    /// The command that the entity gets.
    pub command: Arc<str>,
    /// The argument.
    pub body: Bytes,
}

/// When a timer is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimerDue {
    /// At this time.
    At(TimestampMs),
    /// This many milliseconds after the outcome that sets the timer.
    After(u64),
}

/// The schedule of a repeating timer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimerSchedule {
    /// The interval, in milliseconds.
    EveryMs(u64),
    /// A cron expression.
    Cron(CronExpression),
}

impl TimerSchedule {
    /// The cron expression, if it has a time zone. Only the leader computes the due times of such a schedule.
    #[must_use]
    pub fn zoned_cron(&self) -> Option<&CronExpression> {
        match self {
            Self::Cron(expression) if expression.has_zone() => Some(expression),
            Self::Cron(_) | Self::EveryMs(_) => None,
        }
    }

    /// When a timer that was due at `due` is due again after `now`. The schedule doesn't shift, and
    /// missed times are skipped. `None` if there is no further time.
    #[must_use]
    pub fn next_due(&self, due: TimestampMs, now: TimestampMs) -> Option<TimestampMs> {
        match self {
            Self::EveryMs(interval_ms) => {
                let missed = now.get().saturating_sub(due.get()) / interval_ms.max(&1);
                Some(due.plus_ms(interval_ms.saturating_mul(missed + 1)))
            }
            Self::Cron(expression) => expression.next_after(due.max(now)),
        }
    }
}

/// Identifies one command of a timer.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct TimerId {
    /// The timer's name.
    pub name: Box<str>,
    /// The effect that set the timer.
    pub set_by: EffectId,
    /// When the command was due. A repeating timer has many commands.
    pub due: TimestampMs,
}

/// A due timer whose command has failed.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct TimerFailure {
    /// The timer's name.
    pub name: Box<str>,
    /// When the command was due.
    pub due: TimestampMs,
    /// How often the partition's leader has sent the command in vain.
    pub failures: u32,
    /// Why the last attempt failed.
    pub last_error: Box<str>,
}

/// A place among the timers of one store, which are ordered by due time. The default is the start.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimerPosition {
    /// When the timer is due.
    pub due: TimestampMs,
    /// The store's number of the entity.
    pub entity: u64,
    /// The timer's name.
    pub name: Box<str>,
}

impl TimerPosition {
    /// The place before all timers with this due time.
    #[must_use]
    pub fn at(due: TimestampMs) -> Self {
        Self { due, ..Self::default() }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct SetBody<'a> {
    name: String,
    at_ms: Option<u64>,
    after_ms: Option<u64>,
    every_ms: Option<u64>,
    cron: Option<String>,
    command: String,
    #[serde(borrow)]
    body: Option<&'a RawValue>,
    body_base64: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CancelBody {
    name: String,
}

impl Timer {
    /// The kind of the effect that sets a timer.
    pub const SET: &str = "set-timer";
    /// The kind of the effect that cancels a timer.
    pub const CANCEL: &str = "cancel-timer";

    /// Parses the body of a `set-timer` effect.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse(body: &[u8]) -> Result<Self, EffectError> {
        let parsed: SetBody<'_> = serde_json::from_slice(body)?;
        let due = match (parsed.at_ms, parsed.after_ms) {
            (Some(at), None) => Some(TimerDue::At(TimestampMs(at))),
            (None, Some(delay_ms)) => Some(TimerDue::After(delay_ms)),
            (None, None) => None,
            (Some(_), Some(_)) => return Err(EffectError::TimerDue),
        };
        let schedule = match (parsed.every_ms, &parsed.cron) {
            (Some(0), _) => return Err(EffectError::TimerInterval),
            (Some(interval_ms), None) => Some(TimerSchedule::EveryMs(interval_ms)),
            (None, Some(text)) if due.is_none() => {
                Some(TimerSchedule::Cron(CronExpression::parse(text)?))
            }
            (None, None) if due.is_some() => None,
            _ => return Err(EffectError::TimerDue),
        };
        Ok(Self {
            name: check_name(parsed.name)?,
            due,
            schedule,
            command: effect::command_name("command", parsed.command)?,
            body: effect::argument(parsed.body, parsed.body_base64)?,
        })
    }

    /// Parses the body of a `cancel-timer` effect, and returns the timer's name.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn parse_cancellation(body: &[u8]) -> Result<Box<str>, EffectError> {
        check_name(serde_json::from_slice::<CancelBody>(body)?.name)
    }

    /// Whether an effect sets or cancels a timer.
    #[must_use]
    pub fn is_changed_by(effect: &Effect) -> bool {
        matches!(effect.kind.as_str(), Self::SET | Self::CANCEL)
    }

    /// The name of the timer that an effect sets or cancels. `None` if it does neither.
    #[must_use]
    pub fn changed_by(effect: &Effect) -> Option<Box<str>> {
        match effect.kind.as_str() {
            Self::SET => Self::parse(&effect.body).ok().map(|timer| timer.name),
            Self::CANCEL => Self::parse_cancellation(&effect.body).ok(),
            _ => None,
        }
    }

    /// See [`TimerSchedule::zoned_cron`].
    #[must_use]
    pub fn zoned_cron(&self) -> Option<&CronExpression> {
        self.schedule.as_ref()?.zoned_cron()
    }

    /// When the command is first due, for a timer that was set at `now`. `None` if the schedule has no
    /// further time.
    #[must_use]
    pub fn first_due(&self, now: TimestampMs) -> Option<TimestampMs> {
        match (self.due, &self.schedule) {
            (Some(TimerDue::At(at)), _) => Some(at),
            (Some(TimerDue::After(delay_ms)), _) => Some(now.plus_ms(delay_ms)),
            (None, schedule) => schedule.as_ref()?.next_due(now, now),
        }
    }
}

fn check_name(name: String) -> Result<Box<str>, EffectError> {
    if name.is_empty() || name.len() > NAME_BYTES_MAX || name.chars().any(char::is_control) {
        return Err(EffectError::TimerName);
    }
    Ok(name.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(body: &str) -> Result<Timer, String> {
        Timer::parse(body.as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn timer_is_due_at_a_time_or_after_a_delay() {
        let due = |fields: &str| {
            let timer = parse(&format!(r#"{{"name": "n", "command": "c", {fields}}}"#));
            timer.map(|timer| timer.first_due(TimestampMs(1_000)).expect("a time").get())
        };
        assert_eq!(due(r#""at-ms": 7"#), Ok(7));
        assert_eq!(due(r#""after-ms": 7"#), Ok(1_007));
        assert_eq!(due(r#""every-ms": 60"#), Ok(1_060));
        assert_eq!(due(r#""every-ms": 60, "after-ms": 0"#), Ok(1_000));
        assert_eq!(due(r#""cron": "* * * * *""#), Ok(60_000));
        assert!(due(r#""cron": "* * * * *", "after-ms": 0"#).is_err());
        assert!(due(r#""cron": "* * * * *", "every-ms": 60"#).is_err());
        assert!(due(r#""cron": "* *""#).is_err());
        assert!(due(r#""at-ms": 7, "after-ms": 7"#).is_err());
        assert!(due(r#""body": 7"#).is_err());
        assert!(due(r#""every-ms": 0"#).is_err());
    }

    #[test]
    fn repeating_timer_keeps_its_schedule_and_skips_missed_times() {
        let next = |schedule: TimerSchedule, now| {
            schedule.next_due(TimestampMs(100), TimestampMs(now)).expect("a time").get()
        };
        let every = |now| next(TimerSchedule::EveryMs(10), now);
        assert_eq!([95, 100, 109, 110, 1_234].map(every), [110, 110, 110, 120, 1_240]);
        let cron = CronExpression::parse("* * * * *").expect("valid");
        let cron = |now| next(TimerSchedule::Cron(cron.clone()), now);
        assert_eq!([0, 100, 130_000].map(cron), [60_000, 60_000, 180_000]);
    }

    #[test]
    fn malformed_names_are_refused() {
        let long = "x".repeat(NAME_BYTES_MAX + 1);
        for name in ["", "a\\n", &long] {
            let body = format!(r#"{{"name": "{name}"}}"#);
            assert!(Timer::parse_cancellation(body.as_bytes()).is_err(), "{name}");
        }
        assert!(Timer::parse_cancellation(br#"{"name": "remind 7"}"#).is_ok());
    }
}

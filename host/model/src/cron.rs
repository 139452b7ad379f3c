//! Cron expressions: the schedule of a repeating timer.

use chrono::{DateTime, Utc};
use chrono_tz::Tz;
use croner::{
    Cron,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};

use crate::{EffectError, TimestampMs};

/// The longest expression, in bytes.
const BYTES_MAX: usize = 128;
/// What precedes the name of a time zone, as in the crontabs of cronie.
const ZONE_PREFIXES: [&str; 2] = ["CRON_TZ=", "TZ="];

/// A cron expression: minute, hour, day of the month, month and day of the week. The times are in UTC, unless the
/// expression begins with a zone, as in `CRON_TZ=Europe/Berlin 0 8 * * *`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CronExpression(Box<str>);

impl CronExpression {
    /// Parses an expression. It must match at least one date. Replicas call this, so it doesn't
    /// check the zone.
    ///
    /// # Errors
    /// Why it is invalid.
    pub fn parse(text: &str) -> Result<Self, EffectError> {
        if text.len() > BYTES_MAX {
            return Err(EffectError::Cron(format!("it has over {BYTES_MAX} bytes")));
        }
        let cron =
            parse(split_zone(text).1).map_err(|error| EffectError::Cron(error.to_string()))?;
        match cron.find_next_occurrence(&DateTime::UNIX_EPOCH, false) {
            Ok(_) => Ok(Self(text.into())),
            Err(_) => Err(EffectError::Cron("it never matches a date".into())),
        }
    }

    /// An expression that [`Self::parse`] has accepted before.
    #[must_use]
    pub fn from_valid(text: &str) -> Self {
        Self(text.into())
    }

    /// Whether the expression names a time zone.
    #[must_use]
    pub fn has_zone(&self) -> bool {
        split_zone(&self.0).0.is_some()
    }

    /// Checks that this program knows the expression's time zone.
    pub(crate) fn check_zone(&self) -> Result<(), EffectError> {
        match split_zone(&self.0).0.filter(|zone| zone.parse::<Tz>().is_err()) {
            Some(zone) => Err(EffectError::Cron(format!(
                "the time zone {zone:?} is unknown; write an IANA name such as Europe/Berlin"
            ))),
            None => Ok(()),
        }
    }

    /// The first time after `now`. `None` if there is none.
    #[must_use]
    pub fn next_after(&self, now: TimestampMs) -> Option<TimestampMs> {
        let (zone, fields) = split_zone(&self.0);
        let cron = parse(fields).ok()?;
        let now = DateTime::<Utc>::from_timestamp_millis(i64::try_from(now.get()).ok()?)?;
        let next = match zone {
            None => cron.find_next_occurrence(&now, false).ok()?,
            Some(zone) => {
                let local = now.with_timezone(&zone.parse::<Tz>().ok()?);
                cron.find_next_occurrence(&local, false).ok()?.to_utc()
            }
        };
        Some(TimestampMs(u64::try_from(next.timestamp_millis()).ok()?))
    }

    /// The expression's text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The name of the time zone, and the fields.
fn split_zone(text: &str) -> (Option<&str>, &str) {
    let rest = ZONE_PREFIXES.iter().find_map(|prefix| text.trim_start().strip_prefix(prefix));
    match rest.and_then(|rest| rest.split_once(char::is_whitespace)) {
        Some((zone, fields)) => (Some(zone), fields),
        None => (None, text),
    }
}

fn parse(fields: &str) -> Result<Cron, croner::errors::CronError> {
    let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed);
    parser.fixed_time_rule(FixedTimeRule::NoWildcard).build().parse(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;

    #[test]
    fn next_time_is_in_utc_and_after_now() {
        let next = |text: &str, now| {
            let next = CronExpression::parse(text).expect(text).next_after(TimestampMs(now));
            next.expect("there is one").get()
        };
        assert_eq!(next("* * * * *", 0), MINUTE);
        assert_eq!(next("* * * * *", MINUTE - 1), MINUTE);
        assert_eq!(next("30 8 * * *", 0), 510 * MINUTE);
        assert_eq!(next("30 8 * * *", 510 * MINUTE), DAY + 510 * MINUTE);
        // 1 January 1970 was a Thursday.
        assert_eq!(next("0 0 * * MON-WED", 0), 4 * DAY);
        assert_eq!(next("0 0 29 2 *", 0), 789 * DAY);
    }

    #[test]
    fn zone_follows_daylight_saving_time() {
        // Berlin skips from 02:00 to 03:00 on 29 March 2026, and repeats that hour on 25 October.
        for (fields, start, expected) in [
            ("0 8 * * *", "03-28T00:00", ["03-28T07:00", "03-29T06:00", "03-30T06:00"]),
            ("30 2 * * *", "03-28T00:00", ["03-28T01:30", "03-29T01:00", "03-30T00:30"]),
            ("30 2 * * *", "10-24T00:00", ["10-24T00:30", "10-25T00:30", "10-26T01:30"]),
            ("30 2,14 * * *", "10-25T00:00", ["10-25T00:30", "10-25T13:30", "10-26T01:30"]),
            ("30 * * * *", "03-29T00:00", ["03-29T00:30", "03-29T01:30", "03-29T02:30"]),
            ("30 * * * *", "10-25T00:00", ["10-25T00:30", "10-25T01:30", "10-25T02:30"]),
        ] {
            let cron = CronExpression::parse(&format!("CRON_TZ=Europe/Berlin {fields}"));
            let cron = cron.expect(fields);
            let utc = |text| crate::parse_timestamp(&format!("2026-{text}:00Z")).expect("a time");
            let times = std::iter::successors(Some(utc(start)), |now| cron.next_after(*now));
            assert_eq!(Vec::from_iter(times.skip(1).take(3)), expected.map(utc), "{fields}");
        }
    }

    #[test]
    fn only_the_leader_checks_a_zone() {
        let cron = CronExpression::parse("TZ=Europe/Atlantis 0 8 * * *").expect("valid fields");
        assert!(cron.has_zone());
        assert!(cron.check_zone().expect_err("unknown").to_string().contains("Europe/Atlantis"));
    }

    #[test]
    fn invalid_expressions_are_refused() {
        let long = format!("0{} * * * *", ",0".repeat(BYTES_MAX));
        for text in ["", "* * * *", "* * * * * *", "60 * * * *", "0 0 30 2 *", "daily", &long] {
            assert!(CronExpression::parse(text).is_err(), "{text:?}");
        }
    }
}

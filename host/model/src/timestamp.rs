//! Timestamps as texts, in RFC 3339.

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Deserializer, Serializer, de::Error};

use crate::TimestampMs;

/// Formats a timestamp in UTC with milliseconds: `2026-03-01T00:00:00.000Z`.
#[must_use]
pub fn format_timestamp(at: TimestampMs) -> String {
    let at = i64::try_from(at.get()).ok().and_then(DateTime::<Utc>::from_timestamp_millis);
    at.unwrap_or(DateTime::<Utc>::MAX_UTC).to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// The text is not a timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected a date, a time and a time zone, such as 2026-03-01T00:00:00Z")]
pub struct TimestampError;

/// Parses a timestamp of any time zone.
///
/// # Errors
/// If it is malformed, or before 1970.
pub fn parse_timestamp(text: &str) -> Result<TimestampMs, TimestampError> {
    let at = DateTime::parse_from_rfc3339(text).map_err(|_| TimestampError)?;
    u64::try_from(at.timestamp_millis()).map(TimestampMs).map_err(|_| TimestampError)
}

/// An optional timestamp in a manifest.
pub(crate) mod optional {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(
        at: &Option<TimestampMs>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match at {
            Some(at) => serializer.serialize_some(&format_timestamp(*at)),
            None => serializer.serialize_none(),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<TimestampMs>, D::Error> {
        let Some(text) = Option::<String>::deserialize(deserializer)? else { return Ok(None) };
        let invalid = |error| D::Error::custom(format!("{error}, not {text:?}"));
        parse_timestamp(&text).map(Some).map_err(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_written_in_utc_and_read_in_any_time_zone() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (1_709_164_800_000, "2024-02-29T00:00:00.000Z"),
        ] {
            assert_eq!(format_timestamp(TimestampMs(ms)), text);
            assert_eq!(parse_timestamp(text), Ok(TimestampMs(ms)));
        }
        assert_eq!(parse_timestamp("1970-01-01T02:00:01+02:00"), Ok(TimestampMs(1_000)));
        assert_eq!(parse_timestamp("1969-12-31T23:59:59Z"), Err(TimestampError));
        assert!(!format_timestamp(TimestampMs(u64::MAX)).is_empty());
    }
}

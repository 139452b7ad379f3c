//! Durations as users write them: `250ms`, `1h30m`.
//!
//! `humantime` would accept `5M` as months and `1ns`, which no setting can hold, and prints `1500ms` as `1s 500ms`.

use std::time::Duration;

use crate::InvalidValue;

/// Units and their milliseconds, largest first.
const UNITS_MS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

const EXPECTED: &str = "expected a number and a unit, as in 10s or 250ms";

/// Parses `10s`, `250ms` or `1h30m`. The unit is required.
pub fn parse(text: &str) -> Result<Duration, InvalidValue> {
    let mut rest = text.trim();
    let mut total_ms: u64 = 0;
    let invalid = || InvalidValue::from(format!("invalid duration {text:?}: {EXPECTED}"));
    if rest.is_empty() {
        return Err(invalid());
    }
    while !rest.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let (number, tail) = rest.split_at(digits);
        let letters = tail.len() - tail.trim_start_matches(|c: char| c.is_ascii_alphabetic()).len();
        let (unit, tail) = tail.split_at(letters);
        if number.is_empty() {
            return Err(invalid());
        }
        let factor = match unit {
            "" => return Err(format!("{number} has no unit: {EXPECTED}").into()),
            unit => UNITS_MS
                .iter()
                .find(|(name, _)| *name == unit)
                .map(|(_, factor)| *factor)
                .ok_or_else(|| format!("unknown unit {unit:?}: expected ms, s, m, h or d"))?,
        };
        total_ms = number
            .parse::<u64>()
            .ok()
            .and_then(|number| number.checked_mul(factor))
            .and_then(|part| part.checked_add(total_ms))
            .ok_or("the duration is too long")?;
        rest = tail;
    }
    Ok(Duration::from_millis(total_ms))
}

/// Formats a duration in the largest unit that divides it.
pub fn format(duration: Duration) -> String {
    let ms = as_ms(duration);
    let exact = UNITS_MS.iter().find(|(_, factor)| ms != 0 && ms.is_multiple_of(*factor));
    let (name, factor) = exact.unwrap_or(&("s", 1));
    format!("{}{name}", ms / factor)
}

/// The duration in whole milliseconds.
pub fn as_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_durations_are_parsed() {
        for (text, ms) in [
            ("250ms", 250),
            ("10s", 10_000),
            ("5m", 300_000),
            ("24h", 86_400_000),
            ("1h30m", 5_400_000),
            ("0s", 0),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text:?}");
        }
    }

    #[test]
    fn invalid_durations_are_refused() {
        for text in ["", "10", "s", "-1s", "1.5s", "10 s", "10sec", "10S", "999999999999999999d"] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn formatted_duration_parses_to_itself() {
        for ms in [0, 1, 250, 1_000, 1_500, 60_000, 86_400_000, 90_061_001] {
            let duration = Duration::from_millis(ms);
            assert_eq!(parse(&format(duration)), Ok(duration), "{}", format(duration));
        }
        assert_eq!(format(Duration::from_secs(86_400)), "1d");
        assert_eq!(format(Duration::from_millis(1_500)), "1500ms");
    }
}

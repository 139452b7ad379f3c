//! Sizes as users write them: `64MiB`.
//!
//! `bytesize` would cut fractions off and saturate large sizes without an error, and prints rounded sizes.

use std::fmt;

use crate::InvalidValue;

/// A number of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

/// Units and their bytes, largest first. A size is formatted in the first unit that divides it.
const UNITS: [(&str, u64); 9] = [
    ("TiB", 1 << 40),
    ("TB", 1_000_000_000_000),
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    ("B", 1),
];

impl ByteSize {
    /// `count` KiB.
    pub const fn kib(count: u64) -> Self {
        Self(count << 10)
    }

    /// `count` MiB.
    pub const fn mib(count: u64) -> Self {
        Self(count << 20)
    }

    /// `count` GiB.
    pub const fn gib(count: u64) -> Self {
        Self(count << 30)
    }

    /// The number of bytes as `usize`.
    pub fn as_usize(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }

    /// Parses `64MiB`, `64 MiB`, `1kB`, or a plain number of bytes.
    pub fn parse(text: &str) -> Result<Self, InvalidValue> {
        let text = text.trim();
        let digits = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let (number, unit) = text.split_at(digits);
        let unit = unit.trim_start();
        if number.is_empty() {
            return Err(format!(
                "invalid size {text:?}: expected a number and a unit, as in 64MiB"
            )
            .into());
        }
        if unit.starts_with(['.', ',']) {
            return Err(format!(
                "invalid size {text:?}: fractions aren't allowed; use a smaller unit, as in 1536MiB"
            )
            .into());
        }
        let factor = match unit {
            "" => 1,
            unit => UNITS
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(unit))
                .map(|(_, factor)| *factor)
                .ok_or_else(|| {
                    format!(
                        "unknown unit {unit:?}: expected B, KiB, MiB, GiB, TiB, kB, MB, GB or TB"
                    )
                })?,
        };
        number
            .parse::<u64>()
            .ok()
            .and_then(|number| number.checked_mul(factor))
            .map(Self)
            .ok_or_else(|| "the size is too large".into())
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = UNITS.iter().find(|(_, factor)| self.0 != 0 && self.0.is_multiple_of(*factor));
        let (name, factor) = exact.unwrap_or(&("B", 1));
        write!(f, "{}{name}", self.0 / factor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_sizes_are_parsed() {
        for (text, bytes) in [
            ("0", 0),
            ("17", 17),
            ("17B", 17),
            ("64MiB", 64 << 20),
            (" 64 mib ", 64 << 20),
            ("3kB", 3_000),
            ("2GB", 2_000_000_000),
            ("1TiB", 1 << 40),
        ] {
            assert_eq!(ByteSize::parse(text), Ok(ByteSize(bytes)), "{text:?}");
        }
    }

    #[test]
    fn invalid_sizes_are_refused() {
        for text in
            ["", "MiB", "-1", "1.5GiB", "64M", "64 MiBs", "99999999999TiB", "18446744073709551616"]
        {
            assert!(ByteSize::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn fraction_is_refused_as_such() {
        let error = format!("{:?}", ByteSize::parse("1.5GiB"));
        assert!(error.contains("fractions"), "{error}");
    }

    #[test]
    fn formatted_size_parses_to_itself() {
        for bytes in [0, 1, 1_000, 1_023, 1_024, 1_500_000, 64 << 20, 5 << 30, u64::MAX] {
            let text = ByteSize(bytes).to_string();
            assert_eq!(ByteSize::parse(&text), Ok(ByteSize(bytes)), "{text}");
        }
        assert_eq!(ByteSize::mib(64).to_string(), "64MiB");
        assert_eq!(ByteSize(1_500_000).to_string(), "1500kB");
    }
}

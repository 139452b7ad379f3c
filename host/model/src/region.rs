//! Regions, and the round trip between them.

use std::{fmt, str::FromStr, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

/// The longest name of a region, in bytes.
const NAME_BYTES_MAX: usize = 32;

/// The name of a data centre.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Region(Arc<str>);

/// The name of a region is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the region name {0:?} is invalid; use 1 to {NAME_BYTES_MAX} letters, digits and any of `-_.`"
)]
pub struct RegionError(String);

impl Region {
    /// The name.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Region {
    type Err = RegionError;

    fn from_str(name: &str) -> Result<Self, RegionError> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        match (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
            true => Ok(Self(name.into())),
            // A name from the network may be long.
            false => Err(RegionError(name.chars().take(2 * NAME_BYTES_MAX).collect())),
        }
    }
}

impl TryFrom<String> for Region {
    type Error = RegionError;

    fn try_from(name: String) -> Result<Self, RegionError> {
        name.parse()
    }
}

impl From<Region> for String {
    fn from(region: Region) -> Self {
        region.as_str().into()
    }
}

impl fmt::Display for Region {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// The longest round trip between two nodes of a cluster. Zero for nodes in one room.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundTrip(pub Duration);

impl RoundTrip {
    /// Adds a number of round trips to a time that is enough in one room.
    #[must_use]
    pub fn extend(self, base: Duration, trips: u32) -> Duration {
        base.saturating_add(self.0.saturating_mul(trips))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn region_names_are_short_and_plain() {
        assert_eq!("eu-west_1.a".parse::<Region>().map(String::from), Ok("eu-west_1.a".into()));
        for name in ["", "eu,us", "eu west", "é", &"a".repeat(33)] {
            assert!(name.parse::<Region>().is_err(), "{name}");
        }
    }
}

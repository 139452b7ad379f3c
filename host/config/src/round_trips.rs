//! The round trips between regions, as users write them: `80ms`, or `eu:us=80ms,eu:asia=150ms`.

use std::{collections::BTreeMap, time::Duration};

use stead_model::{LinkDelays, Region};

use crate::{
    InvalidValue, duration,
    value::{SettingValue, TomlType},
};

/// The highest value of `cluster.round-trip`.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The round trips between regions.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd)]
pub struct RoundTrips {
    /// The round trips of some pairs of regions. The names of a pair are in ascending order.
    pub pairs: BTreeMap<[Region; 2], Duration>,
    /// The round trip of all further pairs.
    pub default: Option<Duration>,
}

impl RoundTrips {
    /// Parses a list with commas. An item is `a:b=DURATION`, or a duration for all further pairs.
    pub fn parse(text: &str) -> Result<Self, InvalidValue> {
        let mut parsed = Self::default();
        for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
            let earlier = match item.split_once('=') {
                Some((pair, time)) => parsed.pairs.insert(parse_pair(pair)?, parse_time(time)?),
                None => parsed.default.replace(parse_time(item)?),
            };
            if earlier.is_some() {
                return Err(format!("{item:?} repeats an earlier item: remove one of them").into());
            }
        }
        Ok(parsed)
    }

    /// The delays of a node in the region `own`.
    pub fn delays(&self, own: Region, jitter: Duration) -> LinkDelays {
        let both_ways = self.pairs.iter().flat_map(|([a, b], time)| [(a, b, time), (b, a, time)]);
        let from_own = both_ways.filter(|(from, ..)| **from == own);
        let round_trips = from_own.map(|(_, to, time)| (to.clone(), *time)).collect();
        LinkDelays {
            own,
            round_trips,
            default_round_trip: self.default.unwrap_or_default(),
            jitter,
        }
    }
}

fn parse_pair(text: &str) -> Result<[Region; 2], InvalidValue> {
    let invalid = || format!("invalid pair {text:?}: expected two different regions, as in eu:us");
    let (a, b) = text.split_once(':').ok_or_else(invalid)?;
    let mut pair = [Region::parse(a.trim())?, Region::parse(b.trim())?];
    pair.sort();
    match &pair {
        [a, b] if a == b => Err(invalid().into()),
        _ => Ok(pair),
    }
}

fn parse_time(text: &str) -> Result<Duration, InvalidValue> {
    let time = duration::parse(text)?;
    let max = duration::format(ROUND_TRIP_MAX);
    match time <= ROUND_TRIP_MAX {
        true => Ok(time),
        false => Err(format!("the round trip {text} is too long: the maximum is {max}").into()),
    }
}

impl SettingValue for RoundTrips {
    const TOML_TYPE: TomlType = TomlType::String;

    fn parse(text: &str) -> Result<Self, InvalidValue> {
        Self::parse(text)
    }

    fn to_text(&self) -> String {
        let pairs = self.pairs.iter();
        let pairs = pairs.map(|([a, b], time)| format!("{a}:{b}={}", duration::format(*time)));
        self.default.map(duration::format).into_iter().chain(pairs).collect::<Vec<_>>().join(",")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_apply_in_both_directions() {
        let parsed = RoundTrips::parse("us:eu-1=80ms, 30ms, us:asia=150ms").expect("valid");
        assert_eq!(parsed.to_text(), "30ms,asia:us=150ms,eu-1:us=80ms");
        let region = |name: &str| name.parse::<Region>().expect("a region");
        for (from, to, ms) in [("us", "eu-1", 80), ("eu-1", "us", 80), ("asia", "eu-1", 30)] {
            let delay = parsed.delays(region(from), Duration::ZERO).to(&region(to));
            assert_eq!(delay.map(|delay| delay.round_trip().as_millis()), Some(ms), "{from}:{to}");
        }
    }

    #[test]
    fn invalid_round_trips_are_refused() {
        let repeated = ["1ms,2ms", "eu:us=1ms,us:eu=2ms"];
        let invalid = ["80", "2s", "eu=1ms", "eu:eu=1ms", "eu:=1ms", "a:b:c=1ms", "eu:us"];
        for text in repeated.into_iter().chain(invalid) {
            assert!(RoundTrips::parse(text).is_err(), "{text}");
        }
    }
}

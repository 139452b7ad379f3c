//! The round trips between regions, from the measurements of all nodes.

use std::collections::BTreeMap;

use stead_api::MeasuredRoundTrip;
use stead_model::NodeId;

use crate::requests::node_region::RegionReport;

/// How much longer than `cluster.round-trip` a round trip may be. The time-outs for one room have that much to spare.
const TOLERANCE_US: u64 = 20_000;

/// The longest round trip for each pair of regions.
pub fn between_regions(reports: &BTreeMap<NodeId, RegionReport>) -> Vec<MeasuredRoundTrip> {
    let mut longest = BTreeMap::new();
    for report in reports.values() {
        for (peer, round_trip_us) in &report.measured_us {
            let Some(peer) = reports.get(peer) else { continue };
            let (own, other) = (report.region.as_ref(), peer.region.as_ref());
            let known = longest.entry((own.min(other), own.max(other))).or_insert(0);
            *known = *round_trip_us.max(known);
        }
    }
    let measured = longest.into_iter().map(|((from, to), round_trip_us)| MeasuredRoundTrip {
        from: from.map(ToString::to_string),
        to: to.map(ToString::to_string),
        round_trip_us,
    });
    measured.collect()
}

/// Whether some node's setting is too low for the longest round trip.
pub fn is_setting_too_low(reports: &BTreeMap<NodeId, RegionReport>) -> bool {
    let configured = reports.values().map(|report| report.configured_us).min().unwrap_or_default();
    let mut measured = reports.values().flat_map(|report| report.measured_us.values());
    measured.any(|measured| *measured > configured.saturating_add(TOLERANCE_US))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three nodes with these settings.
    fn reports([first_ms, second_ms, third_ms]: [u64; 3]) -> BTreeMap<NodeId, RegionReport> {
        let report =
            |region: &str, configured_ms: u64, measured_ms: [(u128, u64); 2]| RegionReport {
                region: region.parse().ok(),
                configured_us: configured_ms * 1_000,
                measured_us: measured_ms.map(|(peer, ms)| (NodeId(peer), ms * 1_000)).into(),
            };
        BTreeMap::from([
            (NodeId(1), report("eu", first_ms, [(2, 1), (3, 80)])),
            (NodeId(2), report("eu", second_ms, [(1, 2), (3, 90)])),
            (NodeId(3), report("us", third_ms, [(1, 81), (2, 85)])),
        ])
    }

    #[test]
    fn pair_of_regions_has_its_longest_round_trip() {
        let measured = between_regions(&reports([0; 3]));
        let pairs = measured
            .iter()
            .map(|pair| (pair.from.as_deref(), pair.to.as_deref(), pair.round_trip_us));
        assert_eq!(
            Vec::from_iter(pairs),
            [(Some("eu"), Some("eu"), 2_000), (Some("eu"), Some("us"), 90_000)]
        );
    }

    #[test]
    fn lowest_setting_is_compared_with_the_longest_trip() {
        assert!(!is_setting_too_low(&reports([80; 3])));
        assert!(is_setting_too_low(&reports([100, 60, 100])));
    }
}

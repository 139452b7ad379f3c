//! The configuration of gossip.

use std::{
    fmt::Debug,
    num::{NonZeroU8, NonZeroUsize},
    ops::RangeInclusive,
    time::Duration,
};

use stead_model::RoundTrip;

use crate::packet::{HEADER_BYTES, IDENTIFY_BYTES};

/// The limit of seed addresses, and of concurrent identify requests.
pub const SEEDS_MAX: usize = 64;

/// The largest datagram that usual networks carry without fragmentation.
const PACKET_BYTES_LIMIT: usize = 1_400;

/// Space for the three identities of a probe through another node, and for one member update.
const PACKET_BYTES_LEAST: usize = 640;

/// The configuration of gossip; it should be the same on all nodes. The defaults suit clusters of
/// up to 50 nodes on one network: a failed node is declared down after about a second.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The time between two probes. A node that doesn't respond within it, directly or through
    /// other nodes, is suspected. Default 250 ms.
    pub probe_interval: Duration,
    /// The time after which other nodes are asked to probe too. Less than half of
    /// [`Self::probe_interval`]. Default 80 ms.
    pub probe_timeout: Duration,
    /// The time in which a suspected node has to refute the suspicion. Default 500 ms.
    pub suspicion_timeout: Duration,
    /// The number of nodes that are asked to probe too, and that get each update. Default 3.
    pub indirect_probes: usize,
    /// How many times a node passes on each update. Default 10.
    pub transmissions_max: u8,
    /// The time between two messages with updates, if there are any. Default 100 ms.
    pub gossip_interval: Duration,
    /// The time between two requests for another node's whole member list. Default 2 s.
    pub sync_interval: Duration,
    /// The time between two attempts to reach nodes that are down, and seed addresses without a
    /// known node. They heal the cluster after a network partition. Default 500 ms.
    pub reconnect_interval: Duration,
    /// The number of addresses per attempt. Default 4.
    pub reconnect_addresses: usize,
    /// The time for which a node that is down is remembered. Default 10 min.
    pub down_retention: Duration,
    /// The limit of remembered addresses, including those of nodes that are down. Updates about
    /// further ones are dropped. Default 256.
    pub addresses_max: usize,
    /// The largest datagram in bytes, at most 1,400. Default 1,400.
    pub packet_bytes_max: usize,
    /// The time after which a node without a response to an urgent probe is suspected. Default
    /// 120 ms.
    pub urgent_probe_timeout: Duration,
    /// The time in which such a node has to refute the suspicion. Shorter than
    /// [`Self::suspicion_timeout`], because a broken connection also speaks against the node.
    /// Default 120 ms.
    pub urgent_suspicion_timeout: Duration,
    /// Whether this node probes a node itself before it believes another node's report that the node
    /// is down. Default false.
    pub verifies_reports: bool,
    /// The time in which a node has to respond to an identify request. The request is sent three
    /// times. Default 600 ms.
    pub identify_timeout: Duration,
    /// If a timer is later than this, this node itself was suspended, and its pending probes are
    /// void. Default 500 ms.
    pub pause_threshold: Duration,
    /// The number of messages with which a node announces that it leaves. Default 3.
    pub leave_messages: u8,
    /// The time between them. Default 40 ms.
    pub leave_interval: Duration,
}

/// Why a [`Config`], an identity or a cluster id is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// A setting is invalid.
    #[error("gossip.{setting} is {value}; it must be {rule}")]
    Setting {
        /// The setting's name.
        setting: &'static str,
        /// The setting's value.
        value: String,
        /// The values that are allowed.
        rule: &'static str,
    },
    /// The identity is invalid.
    #[error(transparent)]
    Identity(#[from] crate::IdentityError),
    /// The id 0 means "no cluster".
    #[error("a cluster's id can't be 0")]
    InvalidCluster,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            probe_interval: Duration::from_millis(250),
            probe_timeout: Duration::from_millis(80),
            suspicion_timeout: Duration::from_millis(500),
            indirect_probes: 3,
            transmissions_max: 10,
            gossip_interval: Duration::from_millis(100),
            sync_interval: Duration::from_secs(2),
            reconnect_interval: Duration::from_millis(500),
            reconnect_addresses: 4,
            down_retention: Duration::from_secs(600),
            addresses_max: 256,
            packet_bytes_max: PACKET_BYTES_LIMIT,
            urgent_probe_timeout: Duration::from_millis(120),
            urgent_suspicion_timeout: Duration::from_millis(120),
            verifies_reports: false,
            identify_timeout: Duration::from_millis(600),
            pause_threshold: Duration::from_millis(500),
            leave_messages: 3,
            leave_interval: Duration::from_millis(40),
        }
    }
}

impl Config {
    /// The defaults, extended for the longest round trip between two nodes.
    #[must_use]
    pub fn for_round_trip(round_trip: RoundTrip) -> Self {
        let base = Self::default();
        Self {
            // A direct probe takes one round trip, and the probe through another node two more.
            probe_interval: round_trip.extend(base.probe_interval, 3),
            probe_timeout: round_trip.extend(base.probe_timeout, 1),
            // The suspicion and its refutation may both travel through other nodes.
            suspicion_timeout: round_trip.extend(base.suspicion_timeout, 3),
            urgent_probe_timeout: round_trip.extend(base.urgent_probe_timeout, 2),
            urgent_suspicion_timeout: round_trip.extend(base.urgent_suspicion_timeout, 2),
            // Each of three attempts may take three round trips: with a secret, the first packet in
            // each direction is challenged and sent again.
            identify_timeout: round_trip.extend(base.identify_timeout, 9),
            verifies_reports: !round_trip.0.is_zero(),
            ..base
        }
    }

    /// Checks all settings.
    ///
    /// # Errors
    /// [`ConfigError::Setting`] for the first invalid one.
    pub fn check(&self) -> Result<(), ConfigError> {
        let times = [
            ("probe_interval", self.probe_interval),
            ("probe_timeout", self.probe_timeout),
            ("suspicion_timeout", self.suspicion_timeout),
            ("gossip_interval", self.gossip_interval),
            ("sync_interval", self.sync_interval),
            ("reconnect_interval", self.reconnect_interval),
            ("urgent_probe_timeout", self.urgent_probe_timeout),
            ("urgent_suspicion_timeout", self.urgent_suspicion_timeout),
            ("identify_timeout", self.identify_timeout),
            ("leave_interval", self.leave_interval),
        ];
        for (setting, time) in times {
            let range = Duration::from_millis(5)..=Duration::from_secs(60);
            check_range(setting, time, range, "from 5 ms to 60 s")?;
        }
        let rule = "less than half of probe_interval";
        let is_valid = self.probe_timeout * 2 < self.probe_interval;
        check("probe_timeout", self.probe_timeout, is_valid, rule)?;
        let is_valid = self.pause_threshold >= self.gossip_interval;
        check("pause_threshold", self.pause_threshold, is_valid, "at least gossip_interval")?;
        let range = self.suspicion_timeout * 2..=Duration::from_secs(86_400);
        let rule = "at least twice suspicion_timeout, and at most a day";
        check_range("down_retention", self.down_retention, range, rule)?;
        check_range("indirect_probes", self.indirect_probes, 1..=16, "from 1 to 16")?;
        check_range("transmissions_max", self.transmissions_max, 1..=64, "from 1 to 64")?;
        check_range("reconnect_addresses", self.reconnect_addresses, 1..=64, "from 1 to 64")?;
        check_range("addresses_max", self.addresses_max, 8..=4_096, "from 8 to 4096")?;
        let range = PACKET_BYTES_LEAST..=PACKET_BYTES_LIMIT;
        check_range("packet_bytes_max", self.packet_bytes_max, range, "from 640 to 1400")?;
        check_range("leave_messages", self.leave_messages, 1..=10, "from 1 to 10")
    }

    /// The settings for foca. Its own attempts to reach nodes that are down stay off: foca makes
    /// them only while another node is alive, so two nodes could never find each other again.
    pub(crate) fn for_foca(&self) -> foca::Config {
        let non_zero = |count: usize| NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN);
        foca::Config {
            probe_period: self.probe_interval,
            probe_rtt: self.probe_timeout,
            num_indirect_probes: non_zero(self.indirect_probes),
            max_transmissions: NonZeroU8::new(self.transmissions_max).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.suspicion_timeout,
            remove_down_after: Some(self.down_retention),
            max_packet_size: non_zero(self.packet_bytes_max.saturating_sub(HEADER_BYTES)),
            notify_down_members: true,
            periodic_announce: Some(foca::PeriodicParams {
                frequency: self.sync_interval,
                num_members: non_zero(1),
            }),
            periodic_announce_to_down_members: None,
            periodic_gossip: Some(foca::PeriodicParams {
                frequency: self.gossip_interval,
                num_members: non_zero(self.indirect_probes),
            }),
        }
    }
}

fn check_range<T: Debug + PartialOrd>(
    setting: &'static str,
    value: T,
    range: RangeInclusive<T>,
    rule: &'static str,
) -> Result<(), ConfigError> {
    let is_valid = range.contains(&value);
    check(setting, value, is_valid, rule)
}

fn check(
    setting: &'static str,
    value: impl Debug,
    is_valid: bool,
    rule: &'static str,
) -> Result<(), ConfigError> {
    if is_valid {
        return Ok(());
    }
    Err(ConfigError::Setting { setting, value: format!("{value:?}"), rule })
}

const _: () = assert!(IDENTIFY_BYTES <= PACKET_BYTES_LEAST);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_valid() {
        assert_eq!(Config::default().check(), Ok(()));
    }

    #[test]
    fn every_round_trip_gives_valid_settings() {
        assert_eq!(Config::for_round_trip(RoundTrip::default()), Config::default());
        for ms in [1, 30, 150, 1_000, 5_000] {
            let config = Config::for_round_trip(RoundTrip(Duration::from_millis(ms)));
            assert_eq!(config.check(), Ok(()), "{ms} ms");
        }
    }

    #[test]
    fn invalid_settings_are_named() {
        fn check(setting: &str, change: impl FnOnce(&mut Config)) {
            let mut config = Config::default();
            change(&mut config);
            let error = config.check().expect_err(setting).to_string();
            assert!(error.contains(&format!("gossip.{setting} is")), "{error}");
        }
        check("probe_timeout", |c| c.probe_timeout = c.probe_interval);
        check("probe_interval", |c| c.probe_interval = Duration::ZERO);
        check("suspicion_timeout", |c| c.suspicion_timeout = Duration::from_secs(61));
        check("pause_threshold", |c| c.pause_threshold = Duration::from_millis(1));
        check("down_retention", |c| c.down_retention = Duration::from_millis(1));
        check("indirect_probes", |c| c.indirect_probes = 0);
        check("transmissions_max", |c| c.transmissions_max = 0);
        check("reconnect_addresses", |c| c.reconnect_addresses = 65);
        check("addresses_max", |c| c.addresses_max = 0);
        check("packet_bytes_max", |c| c.packet_bytes_max = 1_401);
        check("leave_messages", |c| c.leave_messages = 0);
    }
}

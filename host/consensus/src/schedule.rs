//! Schedules the checks of a node's groups, and its heartbeats.

use std::{collections::BTreeMap, time::Duration};

use stead_model::PartitionId;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use crate::{group_check::GroupTimers, liveness::HEARTBEAT_INTERVAL};

const CHECK_INTERVAL: Duration = Duration::from_millis(40);
/// The delay of the heartbeat after an election. Further groups may elect this node meanwhile.
const ELECTION_HEARTBEAT_DELAY: Duration = Duration::from_millis(3);

/// When the groups are checked next, and when the next heartbeat is due.
pub(crate) struct Schedule {
    pub(crate) timers: BTreeMap<PartitionId, GroupTimers>,
    check: Interval,
    last_heartbeat: Instant,
    is_heartbeat_requested: bool,
}

impl Schedule {
    pub(crate) fn new(partitions: impl Iterator<Item = PartitionId>) -> Self {
        let mut check = tokio::time::interval(CHECK_INTERVAL);
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            timers: partitions.map(|partition| (partition, GroupTimers::default())).collect(),
            check,
            last_heartbeat: Instant::now(),
            is_heartbeat_requested: false,
        }
    }

    pub(crate) async fn next_check(&mut self) {
        self.check.tick().await;
    }

    pub(crate) fn check_now(&mut self) {
        self.check.reset_immediately();
    }

    pub(crate) fn request_heartbeat(&mut self) {
        if !self.is_heartbeat_requested {
            self.is_heartbeat_requested = true;
            self.check.reset_after(ELECTION_HEARTBEAT_DELAY);
        }
    }

    /// Whether a heartbeat is due. If so, the caller must send it.
    pub(crate) fn take_heartbeat(&mut self) -> bool {
        let is_due = std::mem::take(&mut self.is_heartbeat_requested)
            || self.last_heartbeat.elapsed() >= HEARTBEAT_INTERVAL;
        if is_due {
            self.last_heartbeat = Instant::now();
        }
        is_due
    }

    /// Skips checks until the next heartbeat, because no group has a timer that may expire.
    pub(crate) fn skip_until_heartbeat(&mut self) {
        self.check.reset_after(HEARTBEAT_INTERVAL.saturating_sub(self.last_heartbeat.elapsed()));
    }
}

//! What operators have decided about a subscription. It is not part of the manifest, so deployments don't undo it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{SubscriptionId, TimestampMs};

/// The controls of a type's subscriptions. A subscription that no operator has changed is missing.
pub type SubscriptionControls = BTreeMap<SubscriptionId, SubscriptionControl>;

/// The result of all changes that operators have made to one subscription.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct SubscriptionControl {
    /// Whether the subscription reads no events at present.
    pub is_paused: bool,
    /// Events that were recorded earlier are skipped. It replaces `since` in the manifest.
    pub since: Option<TimestampMs>,
    /// Each reset increases it. A partition whose position is from an earlier epoch reads its feed from the beginning.
    pub epoch: u32,
}

/// A change that an operator makes to a subscription. A time in the future counts as the time of the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SubscriptionChange {
    /// Read no further events.
    Pause,
    /// Continue after a pause.
    Resume,
    /// Send the events from this time on again. `None` means all stored events.
    Reset(Option<TimestampMs>),
    /// Don't send the events before this time. `None` means the time of the change.
    Skip(Option<TimestampMs>),
}

impl SubscriptionControl {
    /// Makes a change at the time `now`. `declared_since` is the setting in the manifest.
    pub fn change(
        &mut self,
        change: SubscriptionChange,
        declared_since: Option<TimestampMs>,
        now: TimestampMs,
    ) {
        match change {
            SubscriptionChange::Pause => self.is_paused = true,
            SubscriptionChange::Resume => self.is_paused = false,
            SubscriptionChange::Reset(to) => {
                self.since = Some(to.unwrap_or_default().min(now));
                // With the time, the epoch also exceeds epochs that were lost with a quorum of the metadata.
                let seconds = u32::try_from(now.get() / 1_000).unwrap_or_default();
                self.epoch = self.epoch.saturating_add(1).max(seconds);
            }
            SubscriptionChange::Skip(to) => {
                self.since = self.since.or(declared_since).max(Some(to.unwrap_or(now).min(now)))
            }
        }
    }
}

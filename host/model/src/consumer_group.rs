//! Consumer groups: programs outside the cluster that share the events of a type, and acknowledge each event.

use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    Description, Effect, RecordedEvent, SubscriptionId, TimestampMs,
    subscription::{check_events, check_name},
    timestamp,
};

const ACK_TIMEOUT_MS: RangeInclusive<u64> = 100..=3_600_000;

/// A consumer group, as the manifest of the events' type declares it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ConsumerGroup {
    /// The names of the events.
    pub events: BTreeSet<String>,
    /// How long a consumer may take to acknowledge an event. After that, the event is delivered again.
    #[serde(default = "default_ack_timeout_ms")]
    pub ack_timeout_ms: u64,
    /// Events that were recorded earlier are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "timestamp::optional")]
    pub since: Option<TimestampMs>,
}

/// An event that waits for a consumer of a group. Guests can't request this effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupEvent {
    /// The consumer group.
    pub group: SubscriptionId,
    /// The JSON of the CloudEvent.
    pub cloud_event: Arc<str>,
}

impl ConsumerGroup {
    /// Checks the name, the timeout, and that the type has the events.
    pub(crate) fn check(&self, name: &str, description: &Description) -> Result<(), String> {
        check_name(name)?;
        if !ACK_TIMEOUT_MS.contains(&self.ack_timeout_ms) {
            let (min, max) = ACK_TIMEOUT_MS.into_inner();
            return Err(format!("ack-timeout-ms must be from {min} to {max}"));
        }
        check_events(&self.events, description)
    }
}

impl GroupEvent {
    pub(crate) const KIND: &str = "group-event";

    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        let (group, event): (_, &RawValue) = serde_json::from_slice(body)?;
        Ok(Self { group, cloud_event: event.get().into() })
    }

    /// The effect that offers an event to a group.
    pub(crate) fn effect(group: &SubscriptionId, event: &RecordedEvent) -> Effect {
        let body =
            serde_json::to_vec(&(group, event.to_cloud_event())).expect("the keys are texts");
        Effect { kind: Self::KIND.to_owned(), body }
    }
}

fn default_ack_timeout_ms() -> u64 {
    30_000
}

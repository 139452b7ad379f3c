//! Consumer groups: programs outside the cluster that share the events of a type, and acknowledge each event.

use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::{
    Description, Effect, KeyError, Outgoing, Receiver, RecordedEvent, SendPolicy, SubscriptionId,
    Term, TimestampMs,
    subscription::{EventDestination, EventList, Settings, check_events},
    timestamp,
};

const ACK_TIMEOUT_MS: RangeInclusive<u64> = 100..=3_600_000;
/// The most events that a partition offers to a group at the same time: a subscription's whole quota in the outbox.
const OFFERS_MAX: usize = 256;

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

impl EventDestination for ConsumerGroup {
    fn settings(&self) -> Settings<'_> {
        let (receiver, events) = (Some("a consumer group"), EventList::Names(&self.events));
        Settings { kind: "consumer group", receiver, events, since: self.since }
    }

    fn check(&self, description: &Description) -> Result<(), String> {
        if !ACK_TIMEOUT_MS.contains(&self.ack_timeout_ms) {
            let (min, max) = ACK_TIMEOUT_MS.into_inner();
            return Err(format!("ack-timeout-ms must be from {min} to {max}"));
        }
        check_events(&self.events, description)
    }

    fn effect(
        &self,
        id: &SubscriptionId,
        event: &RecordedEvent,
        _: Term,
    ) -> Result<Option<Effect>, KeyError> {
        let body = serde_json::to_vec(&(id, event.to_cloud_event())).expect("the keys are texts");
        Ok(Some(Effect { kind: GroupEvent::KIND.to_owned(), body }))
    }
}

impl GroupEvent {
    pub(crate) const KIND: &str = "group-event";

    pub(crate) fn parse(body: &[u8]) -> Result<Self, serde_json::Error> {
        let (group, event): (_, &RawValue) = serde_json::from_slice(body)?;
        Ok(Self { group, cloud_event: event.get().into() })
    }
}

impl Outgoing for GroupEvent {
    fn receiver(&self, _: bool) -> Receiver {
        Receiver::Service { kind: Self::KIND, name: None }
    }

    fn policy(&self, is_event: bool) -> SendPolicy {
        SendPolicy { sending_max: OFFERS_MAX, keeps_rejected: is_event, ..SendPolicy::COMMAND }
    }

    fn receiver_text(&self) -> String {
        self.group.to_string()
    }

    fn operation(&self) -> &str {
        "receive"
    }

    fn memory_bytes(&self) -> usize {
        256 + self.cloud_event.len()
    }
}

fn default_ack_timeout_ms() -> u64 {
    30_000
}

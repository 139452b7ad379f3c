//! The events that consumers receive from a consumer group, and their acknowledgements.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Serialize};
use stead_model::{EffectId, PartitionId};

/// An event that one consumer has received. No other consumer gets it until the lease expires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedEvent {
    /// Identifies the event in its acknowledgement.
    pub ack_id: AckId,
    /// The JSON of the CloudEvent.
    pub cloud_event: Arc<str>,
}

/// Identifies a leased event. It stays valid after a failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AckId {
    /// The partition of the event.
    pub partition: PartitionId,
    /// The effect that offers the event.
    pub effect: EffectId,
}

/// A consumer's response to an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// The event.
    pub ack_id: AckId,
    /// Set if the consumer can't handle the event: the reason. The event then becomes a dead letter.
    pub rejection: Option<String>,
}

/// The text is not an ack id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an ack id consists of four numbers, as in 7-3-512-0")]
pub struct AckIdError;

impl fmt::Display for AckId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.partition, self.effect)
    }
}

impl FromStr for AckId {
    type Err = AckIdError;

    fn from_str(text: &str) -> Result<Self, AckIdError> {
        let (partition, effect) = text.split_once('-').ok_or(AckIdError)?;
        let partition = PartitionId(partition.parse().map_err(|_| AckIdError)?);
        Ok(Self { partition, effect: effect.parse().map_err(|_| AckIdError)? })
    }
}

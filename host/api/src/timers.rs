//! An entity's timers.

use serde::{Deserialize, Serialize};
use stead_model::TimestampMs;
use utoipa::ToSchema;

/// A timer of an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct EntityTimer {
    /// The name, unique within the entity.
    pub name: String,
    /// When the command is due.
    #[schema(value_type = u64)]
    pub due: TimestampMs,
    /// The interval of a repeating timer, in milliseconds.
    pub every_ms: Option<u64>,
    /// The cron expression of a repeating timer.
    pub cron: Option<String>,
    /// The command that the entity gets.
    pub command: String,
}

/// A timer, and how its due command has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub struct TimerReport {
    /// The timer.
    #[serde(flatten)]
    pub timer: EntityTimer,
    /// How often the partition's leader has sent the command in vain.
    #[serde(default)]
    pub failures: u32,
    /// Why the last attempt failed.
    pub last_error: Option<String>,
}

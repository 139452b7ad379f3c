//! The durations of the commands and queries that this process has received.
//!
//! The updates of a collection count as commands, and its reads as queries.

use std::{fmt, sync::LazyLock, time::Duration};

use http::StatusCode;
use prometheus_client::{
    encoding::{EncodeLabelSet, LabelSetEncoder},
    metrics::{family::Family, histogram::Histogram},
    registry::Registry,
};
use stead_model::EntityType;

const BUCKETS_S: [f64; 13] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

static DURATIONS: LazyLock<Family<RequestLabels, Histogram>> =
    LazyLock::new(|| Family::new_with_constructor(|| Histogram::new(BUCKETS_S)));

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct RequestLabels {
    entity_type: EntityType,
    is_command: bool,
    status: StatusCode,
}

/// Counts a request. The type must be deployed, so that callers can't create any number of series.
pub fn record(entity_type: EntityType, is_command: bool, status: StatusCode, duration: Duration) {
    DURATIONS
        .get_or_create(&RequestLabels { entity_type, is_command, status })
        .observe(duration.as_secs_f64());
}

pub(super) fn register(registry: &mut Registry) {
    registry.register(
        "request_duration_seconds",
        "The time from a request's head to its response",
        DURATIONS.clone(),
    );
}

impl EncodeLabelSet for RequestLabels {
    fn encode(&self, encoder: &mut LabelSetEncoder<'_>) -> fmt::Result {
        let kind = if self.is_command { "command" } else { "query" };
        [("type", self.entity_type.as_str()), ("kind", kind), ("status", self.status.as_str())]
            .encode(encoder)
    }
}

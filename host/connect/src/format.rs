//! The formats of payloads.

use serde::Deserialize;

/// The key `format` of a source or sink. A source defaults to JSON, a sink to CloudEvents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// The data as JSON.
    Json,
    /// A CloudEvent in JSON, with the data in `data`.
    CloudEvents,
    /// The data as it is.
    Bytes,
}

impl Format {
    /// The default of sources, for `#[serde(default = "Format::json")]`.
    pub fn json() -> Self {
        Self::Json
    }

    /// The default of sinks, for `#[serde(default = "Format::cloud_events")]`.
    pub fn cloud_events() -> Self {
        Self::CloudEvents
    }

    /// The media type of a payload.
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::CloudEvents => "application/cloudevents+json",
            Self::Bytes => "application/octet-stream",
        }
    }
}

/// Why a record or event can never be used. It becomes a dead letter with this reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Unusable(pub String);

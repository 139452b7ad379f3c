//! Exports the spans of sampled requests to an OpenTelemetry collector.
//!
//! The id of a command's span is derived from its address and request id. So a message can name its parent, even if another
//! leader sends it after a failover. The SDK of OpenTelemetry generates ids itself, and is not used for that reason.
#![forbid(unsafe_code)]

mod command_span;
mod exporter;
mod request_span;
mod span;
pub mod trace_state;

pub use command_span::{CommandSpan, execute};
pub use exporter::{Exporter, ExporterOptions};
pub use request_span::RequestSpan;

//! Kafka, through librdkafka. Both directions count each record once.
//!
//! The source is a member of a consumer group, and numbers its records by their offsets. The sink writes each page and
//! its cursor in one transaction. librdkafka's calls block, so each connection has a thread of its own.

mod assignment;
mod client_thread;
mod cluster;
mod cursor_topic;
mod diagnostics;
mod group_member;
#[allow(unsafe_code, reason = "the crate rdkafka doesn't wrap these functions of librdkafka")]
mod native;
mod properties;
mod settings;
mod sink;
mod source;
mod topic_admin;
mod writer;

pub use sink::KafkaSink;
pub use source::KafkaSource;

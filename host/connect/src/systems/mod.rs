//! The systems that connectors reach. A system is one module, and one line for each direction.

mod kafka;
mod level_escape;
mod mqtt;
mod nats;
mod parquet;
mod postgres;

use crate::runner::System;

/// The tables `[from.NAME]`.
pub const SOURCES: &[System] = &[
    System::source::<kafka::KafkaSource>("kafka"),
    System::source::<mqtt::MqttSource>("mqtt"),
    System::source::<nats::NatsSource>("nats"),
    System::source::<postgres::PostgresSource>("postgres"),
];

/// The tables `[to.NAME]`.
pub const SINKS: &[System] = &[
    System::sink::<kafka::KafkaSink>("kafka"),
    System::sink::<mqtt::MqttSink>("mqtt"),
    System::sink::<nats::NatsSink>("nats"),
    System::sink::<parquet::ParquetSink>("parquet"),
    System::sink::<postgres::PostgresSink>("postgres"),
];

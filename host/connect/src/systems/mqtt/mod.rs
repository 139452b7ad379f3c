//! MQTT 5.

mod config;
mod connection;
mod decoder;
mod sink;
mod source;

pub use sink::MqttSink;
pub use source::MqttSource;

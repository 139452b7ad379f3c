//! NATS JetStream.

mod connection;
mod position;
mod reader;
mod sink;
mod source;
mod stored_value;
mod subjects;

pub use sink::NatsSink;
pub use source::NatsSource;

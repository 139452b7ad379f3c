//! The tables `[to.stead]` and `[from.stead]`: what becomes of a source's records, and which events a sink gets.

mod argument_check;
mod events;
mod message;
mod records;
#[cfg(test)]
mod tests;

pub use events::{EventMapping, OnGap};
pub use records::{OnFailure, OnRejection, RecordMapping};

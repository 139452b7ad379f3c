//! Writes events and the rows of views as JSON Lines, CSV or TSV.

mod event_rows;
mod output;
mod row_writer;

pub use event_rows::EventRows;
pub use output::Output;
pub use row_writer::{RowWriter, WriteOptions};

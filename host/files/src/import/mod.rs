//! Turns the rows of a file into the arguments of a command.
//!
//! A [`Source`] has bytes, `lines` decodes them, [`Rows`] splits the lines into rows, and a [`Mapping`] makes a
//! [`Message`] of each row. A fault of one row is a reason for [`RejectedRows`]. A fault or a doubt that concerns the
//! whole file is an error, which the [`Survey`] finds before anything is sent.

mod cell;
mod columns;
mod delimited;
mod gzip;
mod lines;
mod mapping;
mod number;
mod options;
mod rejected_rows;
mod rows;
mod source;
mod survey;
#[cfg(test)]
mod tests;

pub use columns::Target;
pub use mapping::{Mapping, Message};
pub use options::{ColumnOptions, DecimalMark, Encoding, ReadOptions};
pub use rejected_rows::RejectedRows;
pub use rows::{Layout, Row, Rows};
pub use source::Source;
pub use survey::{Identity, Survey};

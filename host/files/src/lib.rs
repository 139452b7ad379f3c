//! Reads and writes CSV, TSV and JSON Lines, for `stead import` and `stead export`. It sends no requests.
//!
//! An import starts at [`import::Survey`], an export at [`export::RowWriter`].

#![forbid(unsafe_code)]

pub mod export;
mod format;
mod formula;
pub mod import;
mod json_object;
mod table_row;

pub use format::{Delimiter, Format};
pub use json_object::JsonObject;

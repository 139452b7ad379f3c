//! Converts query strings and path parameters to the JSON arguments that entities take.
//!
//! A URL has only strings. The argument's JSON Schema says which of them are numbers, booleans
//! or arrays. Without a schema a value stays a string.

mod merge;
mod query_string;

pub use merge::merge;
pub use query_string::{QueryArgument, parse_query_string};
pub use stead_schemas::{ArgumentError, Fields};

/// A field of an argument: the name, and the value as JSON.
pub type Field = (String, Vec<u8>);

//! What the user says about a file.

use std::str::FromStr;

use stead_schemas::ValueTypes;

use crate::{Delimiter, Format};

/// How a file is split into rows. What is `None` is detected.
#[derive(Debug, Clone, Default)]
pub struct ReadOptions {
    /// The format.
    pub format: Option<Format>,
    /// The delimiter of a table.
    pub delimiter: Option<Delimiter>,
    /// The encoding of a file without a byte order mark.
    pub encoding: Option<Encoding>,
    /// The number of lines above the header.
    pub skip_lines: u64,
    /// The number of rows below the data.
    pub skip_footer: Option<u8>,
    /// Whether quotes are ordinary characters.
    pub ignores_quotes: bool,
    /// Whether spaces around cells are removed.
    pub trims: bool,
}

/// How columns become the id and the fields of a command.
#[derive(Debug, Clone, Default)]
pub struct ColumnOptions {
    /// The column with the ids. Without one, all rows go to a topic's default key.
    pub id: Option<String>,
    /// Columns, and the fields that they fill.
    pub renamed: Vec<(String, String)>,
    /// Columns, and types that replace those of the schema.
    pub types: Vec<(String, ValueTypes)>,
    /// The columns that aren't sent.
    pub ignored: Vec<String>,
    /// Whether columns without a field are left out. Otherwise the file is refused.
    pub ignores_unknown: bool,
    /// The texts that stand for a missing value.
    pub nulls: Vec<String>,
    /// The decimal mark. If it is `None`, a number that depends on it is refused.
    pub decimal_mark: Option<DecimalMark>,
}

/// The character before the fraction of a number. The other one may separate thousands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// A character encoding.
#[derive(Debug, Clone, Copy)]
pub struct Encoding(pub(super) &'static encoding_rs::Encoding);

impl FromStr for Encoding {
    type Err = &'static str;

    fn from_str(label: &str) -> Result<Self, Self::Err> {
        encoding_rs::Encoding::for_label_no_replacement(label.as_bytes()).map(Self).ok_or(
            "the names are those of web browsers, such as windows-1252, macintosh or shift_jis",
        )
    }
}

//! The formats of files.

use std::{path::Path, str::FromStr};

use stead_terminal::text_file::has_extension;

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A table with a header. Commas or another delimiter separate the cells.
    Csv,
    /// The same, with tabs.
    Tsv,
    /// One JSON object in each line.
    JsonLines,
}

impl Format {
    /// The format that a file's name suggests. `.gz` may follow the extension.
    pub fn of_path(path: &Path) -> Option<Self> {
        let name = if has_extension(path, "gz") { path.file_stem()?.as_ref() } else { path };
        name.extension()?.to_str()?.parse().ok()
    }
}

impl FromStr for Format {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "csv" => Ok(Self::Csv),
            "tsv" => Ok(Self::Tsv),
            "jsonl" | "ndjson" => Ok(Self::JsonLines),
            _ => Err("the formats are csv, tsv and jsonl"),
        }
    }
}

/// The character between the cells of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delimiter(pub(crate) u8);

impl Delimiter {
    pub(crate) const COMMA: Self = Self(b',');
    pub(crate) const SEMICOLON: Self = Self(b';');
    pub(crate) const TAB: Self = Self(b'\t');
    pub(crate) const BAR: Self = Self(b'|');

    pub(crate) fn as_char(self) -> char {
        self.0.into()
    }
}

impl FromStr for Delimiter {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.as_bytes() {
            b"tab" | b"\\t" | b"\t" => Ok(Self::TAB),
            [byte] if byte.is_ascii_punctuation() && *byte != b'"' => Ok(Self(*byte)),
            _ => Err("a delimiter is one punctuation mark such as ';', or `tab`"),
        }
    }
}

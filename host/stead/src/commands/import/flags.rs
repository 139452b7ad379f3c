//! The flags of `stead import` that describe the file.

use stead_files::{
    Delimiter, Format,
    import::{ColumnOptions, DecimalMark, Encoding, ReadOptions},
};
use stead_schemas::ValueTypes;

/// How the file is split into rows.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "File")]
pub struct FileFlags {
    /// csv, tsv or jsonl [default: detected]
    #[arg(long)]
    format: Option<Format>,
    /// The character between cells, or `tab` [default: detected]
    #[arg(long, value_name = "CHARACTER")]
    delimiter: Option<Delimiter>,
    /// The encoding, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Number of lines above the header, such as a title
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    skip_lines: u64,
    /// Number of rows below the data, such as totals
    #[arg(long, value_name = "COUNT")]
    skip_footer: Option<u8>,
    /// Read quotes as ordinary characters
    #[arg(long)]
    no_quotes: bool,
    /// Remove the spaces around all cells
    #[arg(long)]
    trim: bool,
}

/// How columns become fields.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Columns")]
pub struct ColumnFlags {
    /// Fill a field from a column with another name; repeatable
    #[arg(long, value_name = "COLUMN=FIELD", value_parser = renaming)]
    rename: Vec<(String, String)>,
    /// Give a column a type of JSON Schema, as in amount=number; repeatable
    #[arg(long = "type", value_name = "COLUMN=TYPE", value_parser = typing)]
    types: Vec<(String, ValueTypes)>,
    /// Leave these columns out
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    ignore: Vec<String>,
    /// Leave out all columns for which the command has no field
    #[arg(long)]
    ignore_unknown: bool,
    /// A text that stands for a missing value, such as NA; repeatable
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    null: Vec<String>,
    /// Numbers are written as 1.234,5
    #[arg(long, conflicts_with = "decimal_point")]
    decimal_comma: bool,
    /// Numbers are written as 1,234.5
    #[arg(long)]
    decimal_point: bool,
}

impl FileFlags {
    pub fn options(&self) -> ReadOptions {
        ReadOptions {
            format: self.format,
            delimiter: self.delimiter,
            encoding: self.encoding,
            skip_lines: self.skip_lines,
            skip_footer: self.skip_footer,
            ignores_quotes: self.no_quotes,
            trims: self.trim,
        }
    }
}

impl ColumnFlags {
    /// `id` is the column of the ids or keys.
    pub fn options(&self, id: Option<String>) -> ColumnOptions {
        let comma = self.decimal_comma.then_some(DecimalMark::Comma);
        ColumnOptions {
            id,
            renamed: self.rename.clone(),
            types: self.types.clone(),
            ignored: self.ignore.clone(),
            ignores_unknown: self.ignore_unknown,
            nulls: self.null.clone(),
            decimal_mark: comma.or(self.decimal_point.then_some(DecimalMark::Point)),
        }
    }
}

fn renaming(text: &str) -> Result<(String, String), &'static str> {
    let (column, field) = text.rsplit_once('=').ok_or("expected COLUMN=FIELD")?;
    Ok((column.into(), field.into()))
}

fn typing(text: &str) -> Result<(String, ValueTypes), &'static str> {
    let (column, name) = text.rsplit_once('=').ok_or("expected COLUMN=TYPE")?;
    let types = ValueTypes::named(name)
        .ok_or("the types are string, integer, number, boolean, object and array")?;
    Ok((column.into(), types))
}

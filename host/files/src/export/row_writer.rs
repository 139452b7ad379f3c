//! Writes JSON objects as lines of JSON, or as the rows of a table.

use std::borrow::Cow;

use serde_json::value::RawValue;
use stead_terminal::CliError;

use super::output::Output;
use crate::{
    Delimiter, Format, JsonObject, formula,
    json_object::{on_one_line, text_of},
    table_row,
};

/// How an export is written.
#[derive(Debug, Clone, Copy)]
pub struct WriteOptions {
    /// The format.
    pub format: Format,
    /// The delimiter of a table, if it isn't that of the format.
    pub delimiter: Option<Delimiter>,
    /// Whether a table begins with a byte order mark, by which Excel recognizes UTF-8.
    pub has_byte_order_mark: bool,
}

/// Writes the rows of an export, page by page.
pub struct RowWriter {
    output: Output,
    options: WriteOptions,
    /// The columns of a table, once its header is written.
    columns: Option<Vec<String>>,
    count: u64,
}

impl RowWriter {
    /// Writes nothing yet.
    pub fn new(output: Output, options: WriteOptions) -> Self {
        Self { output, options, columns: None, count: 0 }
    }

    /// Whether the format is CSV or TSV.
    pub fn is_table(&self) -> bool {
        self.options.format != Format::JsonLines
    }

    /// The number of rows that were written.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Writes the header of a table. Without this call, the members of the first row are the columns.
    pub fn write_header(&mut self, columns: Vec<String>) -> Result<(), CliError> {
        if !self.is_table() {
            return Ok(());
        }
        if self.options.has_byte_order_mark {
            self.output.write("\u{feff}".as_bytes())?;
        }
        let header = self.table([columns.iter().map(|name| formula::escape(name))]);
        self.columns = Some(columns);
        self.output.write(header.as_bytes())
    }

    /// Writes rows.
    pub fn write(&mut self, rows: &[JsonObject]) -> Result<(), CliError> {
        if let (None, Some(JsonObject(first))) = (&self.columns, rows.first()) {
            self.write_header(first.iter().map(|(name, _)| name.clone()).collect())?;
        }
        let text = match &self.columns {
            None => rows.iter().map(|row| format!("{row}\n")).collect(),
            Some(columns) => {
                self.table(rows.iter().map(|row| columns.iter().map(|name| cell(row.get(name)))))
            }
        };
        self.count += rows.len() as u64;
        self.output.write(text.as_bytes())
    }

    /// Completes the output. A writer that is dropped instead leaves no file.
    pub fn finish(self) -> Result<(), CliError> {
        self.output.finish()
    }

    fn table<'a>(
        &self,
        rows: impl IntoIterator<Item = impl Iterator<Item = Cow<'a, str>>>,
    ) -> String {
        let usual =
            if self.options.format == Format::Tsv { Delimiter::TAB } else { Delimiter::COMMA };
        let mut text = String::new();
        for row in rows {
            table_row::append(&mut text, self.options.delimiter.unwrap_or(usual), row);
        }
        text
    }
}

/// A string becomes its text, and any other value its JSON, which no spreadsheet takes for a formula.
fn cell(value: Option<&RawValue>) -> Cow<'_, str> {
    match value.map(RawValue::get) {
        None | Some("null") => "".into(),
        Some(json) => match text_of(json) {
            Some(text) => formula::escape(&text).into_owned().into(),
            None => on_one_line(json),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, io::Read as _, path::Path};

    use super::*;

    const ROW: &str = r#"{"=z":"=1+1","a":-0.10,"big":12345678901234567890123,"b":null,"c":"x,\"y\"\n","d":[-1]}"#;

    fn writer(path: &Path, may_replace: bool) -> RowWriter {
        let format = Format::of_path(path).unwrap();
        let options = WriteOptions { format, delimiter: None, has_byte_order_mark: false };
        let mut writer = RowWriter::new(Output::file(path, may_replace).unwrap(), options);
        writer.write(&[serde_json::from_str(ROW).unwrap()]).unwrap();
        writer
    }

    #[test]
    fn table_has_exact_numbers_and_no_formula() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.csv");
        writer(&path, false).finish().unwrap();
        let expected =
            "'=z,a,big,b,c,d\n'=1+1,-0.10,12345678901234567890123,,\"x,\"\"y\"\"\n\",[-1]\n";
        assert_eq!(fs::read_to_string(path).unwrap(), expected);
    }

    #[test]
    fn json_lines_are_unchanged_and_can_be_compressed() {
        let directory = tempfile::tempdir().unwrap();
        let (path, mut text) = (directory.path().join("a.jsonl.gz"), String::new());
        writer(&path, false).finish().unwrap();
        flate2::read::GzDecoder::new(&*fs::read(path).unwrap()).read_to_string(&mut text).unwrap();
        assert_eq!(text, format!("{ROW}\n"));
    }

    #[test]
    fn unfinished_export_leaves_the_directory_as_it_was() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.csv");
        fs::write(&path, "old").unwrap();
        assert!(Output::file(&path, false).is_err());
        drop(writer(&path, true));
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}

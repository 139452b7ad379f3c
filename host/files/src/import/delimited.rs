//! Splits the lines of CSV and TSV into cells.
//!
//! The reader of the crate `csv` accepts any quoting. After a stray quote, it would put the following rows into one
//! cell, without an error and without a limit.

use stead_terminal::CliError;

use super::{
    lines::{Line, Lines, ROW_BYTES_MAX},
    options::ReadOptions,
};
use crate::{Delimiter, Format};

/// The most cells in a row. Spreadsheets have as many columns.
const CELLS_MAX: usize = 16_384;

/// How a table is written.
#[derive(Debug, Clone, Copy)]
pub struct Dialect {
    pub delimiter: Delimiter,
    has_quotes: bool,
    /// Whether spaces after a delimiter belong to the delimiter.
    has_padding: bool,
}

impl Dialect {
    /// Detects the dialect from the first line with text. Returns it with the first line of the header.
    pub fn detect(
        first: Line,
        lines: &mut Lines,
        options: &ReadOptions,
    ) -> Result<(Self, Line), CliError> {
        let declared = declared_delimiter(&first.text);
        let header = match declared {
            Some(_) => lines.next_with_text()?.unwrap_or(first),
            None => first,
        };
        let unquoted = header.text.split('"').step_by(2).collect::<Vec<_>>().join("\"");
        let tab = (options.format == Some(Format::Tsv)).then_some(Delimiter::TAB);
        let delimiter = match options.delimiter.or(declared).or(tab) {
            Some(delimiter) => delimiter,
            None => only_delimiter(&unquoted).ok_or_else(|| {
                let fault = "the header has several characters that could separate the columns";
                let hint = "name the delimiter, as in --delimiter ';' or --delimiter tab";
                lines.source.refusal(header.number, fault).hint(hint)
            })?,
        };
        let mut later = unquoted.split(delimiter.as_char()).skip(1).peekable();
        let is_padded = later.peek().is_some() && later.all(|name| name.starts_with(' '));
        let has_padding = is_padded || options.trims;
        Ok((Self { delimiter, has_quotes: !options.ignores_quotes, has_padding }, header))
    }

    /// The cells of the row that begins with `line`. A quoted line break continues in `lines`, and replaces `line`.
    pub fn split(self, line: &mut Line, lines: &mut Lines) -> Result<Vec<String>, CliError> {
        let (number, delimiter) = (line.number, self.delimiter.as_char());
        let (mut cells, mut offset, mut budget) = (Vec::new(), 0, ROW_BYTES_MAX);
        while cells.len() < CELLS_MAX {
            let mut rest = line.text.split_at(offset).1;
            if self.has_padding {
                rest = rest.trim_start_matches(' ');
            }
            if self.has_quotes && rest.starts_with('"') {
                let start = line.text.len() - rest.len() + 1;
                let (cell, end) = read_quoted(line, start, lines, &mut budget)?;
                cells.push(cell);
                rest = line.text.split_at(end).1.trim_start_matches(' ');
                if !rest.is_empty() && !rest.starts_with(delimiter) {
                    let fault = format!("text follows a closing quote in line {}", line.number);
                    return Err(quoting_error(lines, number, &fault));
                }
            } else {
                let (cell, after) = rest.split_at(rest.find(delimiter).unwrap_or(rest.len()));
                cells.push(cell.into());
                rest = after;
            }
            if rest.is_empty() {
                return Ok(cells);
            }
            offset = line.text.len() - rest.len() + 1;
        }
        Err(lines.source.refusal(number, format!("the row has more than {CELLS_MAX} cells")))
    }
}

/// Reads a cell from behind its opening quote. Returns the offset behind the closing quote, in the new `line`.
fn read_quoted(
    line: &mut Line,
    mut offset: usize,
    lines: &mut Lines,
    budget: &mut usize,
) -> Result<(String, usize), CliError> {
    let (number, mut cell) = (line.number, String::new());
    loop {
        let rest = line.text.split_at(offset).1;
        if let Some((text, after)) = rest.split_once('"') {
            cell.push_str(text);
            offset += text.len() + 1;
            if !after.starts_with('"') {
                return Ok((cell, offset));
            }
            cell.push('"');
            offset += 1;
            continue;
        }
        cell.extend([rest, line.ending]);
        *budget = budget.saturating_sub(line.text.len() + line.ending.len());
        let next = lines.next()?.filter(|_| *budget > 0);
        *line = next.ok_or_else(|| quoting_error(lines, number, "a quote is not closed"))?;
        offset = 0;
    }
}

fn quoting_error(lines: &Lines, line: u64, fault: &str) -> CliError {
    let hint =
        "a quote within a quoted cell is written twice; if no cell is quoted, pass --no-quotes";
    lines.source.refusal(line, fault).hint(hint)
}

/// The delimiter in a line such as `sep=;`, which Excel reads.
fn declared_delimiter(line: &str) -> Option<Delimiter> {
    let line = line.trim_matches('"').to_ascii_lowercase();
    line.strip_prefix("sep=")?.get(..1)?.parse().ok()
}

/// `None` if the header has several of the usual delimiters.
fn only_delimiter(header: &str) -> Option<Delimiter> {
    let usual = [Delimiter::COMMA, Delimiter::SEMICOLON, Delimiter::TAB, Delimiter::BAR];
    let mut found = usual.into_iter().filter(|delimiter| header.contains(delimiter.as_char()));
    let first = found.next().unwrap_or(Delimiter::COMMA);
    found.next().is_none().then_some(first)
}

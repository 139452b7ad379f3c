//! Reads the rows of a file of any format.

use std::collections::VecDeque;

use stead_terminal::CliError;

use super::{
    delimited::Dialect,
    lines::{Line, Lines},
    options::ReadOptions,
    source::Source,
};
use crate::{Delimiter, Format, formula};

/// The column of a file of rejected rows that has the line in the original.
pub const LINE_COLUMN: &str = "stead-line";
/// The column of such a file that has the reason.
pub const REASON_COLUMN: &str = "stead-reason";
/// The member of such a file that has a line which is no JSON object.
pub const TEXT_MEMBER: &str = "stead-text";

/// What all rows of a file have in common.
#[derive(Debug, Clone)]
pub enum Layout {
    /// CSV or TSV.
    Table {
        /// The delimiter.
        delimiter: Delimiter,
        /// The names of the columns. A name may be empty.
        header: Vec<String>,
    },
    /// JSON Lines.
    JsonLines,
}

/// A row that isn't empty.
#[derive(Debug)]
pub struct Row {
    /// The line in which the row begins, from 1.
    pub line: u64,
    pub(super) content: RowContent,
}

#[derive(Debug)]
pub enum RowContent {
    Cells(Vec<String>),
    Json(String),
}

impl Row {
    /// About the memory that the row takes.
    pub fn bytes(&self) -> usize {
        match &self.content {
            RowContent::Cells(cells) => {
                cells.iter().map(|cell| size_of::<String>() + cell.len()).sum()
            }
            RowContent::Json(text) => text.len(),
        }
    }
}

/// The rows of a source.
pub struct Rows {
    lines: Lines,
    layout: Layout,
    /// `None` for JSON Lines.
    dialect: Option<Dialect>,
    trims: bool,
    /// Whether the file is a table of rejected rows, whose cells are escaped.
    is_rejected_table: bool,
    /// Whether the header ends with a carriage return alone.
    has_lone_returns: bool,
    /// The line after the latest row that ended so, unlike the header.
    after_stray_return: Option<u64>,
    /// Rows that may turn out to be the footer.
    ahead: VecDeque<Row>,
    footer_rows: usize,
}

impl Rows {
    /// Detects the format, and reads the header.
    pub fn open(source: &Source, options: &ReadOptions) -> Result<Self, CliError> {
        let options = &applicable(source, options)?;
        let mut lines = Lines::open(source, options.encoding)?;
        for _ in 0..options.skip_lines {
            lines.next()?.ok_or_else(|| empty(source))?;
        }
        let first = lines.next_with_text()?.ok_or_else(|| empty(source))?;
        let is_json = is_json(&first.text, source, options);
        let mut rows = Self {
            lines,
            layout: Layout::JsonLines,
            dialect: None,
            trims: options.trims,
            is_rejected_table: false,
            has_lone_returns: false,
            after_stray_return: None,
            ahead: VecDeque::new(),
            footer_rows: options.skip_footer.unwrap_or(0).into(),
        };
        if is_json {
            check_json_lines(&first.text, first.number, source)?;
            rows.ahead.push_back(Row { line: first.number, content: RowContent::Json(first.text) });
        } else {
            let (dialect, mut line) = Dialect::detect(first, &mut rows.lines, options)?;
            let names = dialect.split(&mut line, &mut rows.lines)?;
            rows.has_lone_returns = line.ending == "\r";
            rows.is_rejected_table = names.iter().take(2).eq([LINE_COLUMN, REASON_COLUMN]);
            let header = rows.clean(names).iter().map(|name| name.trim().into()).collect();
            rows.layout = Layout::Table { delimiter: dialect.delimiter, header };
            rows.dialect = Some(dialect);
        }
        Ok(rows)
    }

    /// The format and the columns.
    pub fn layout(&self) -> &Layout {
        &self.layout
    }

    /// Whether a row has a value beyond the columns of the header.
    pub(super) fn exceeds_header(&self, row: &Row) -> bool {
        match (&self.layout, &row.content) {
            (Layout::Table { header, .. }, RowContent::Cells(cells)) => {
                cells.iter().skip(header.len()).any(|cell| !cell.trim().is_empty())
            }
            (Layout::JsonLines, _) | (_, RowContent::Json(_)) => false,
        }
    }

    /// The next row.
    pub fn read(&mut self) -> Result<Option<Row>, CliError> {
        while self.ahead.len() <= self.footer_rows {
            let Some(line) = self.lines.next_with_text()? else { return Ok(None) };
            let number = line.number;
            let content = match self.dialect {
                None => RowContent::Json(line.text),
                Some(dialect) => {
                    let cells = self.cells(dialect, line)?;
                    if cells.iter().all(|cell| cell.trim().is_empty()) {
                        continue;
                    }
                    RowContent::Cells(cells)
                }
            };
            self.ahead.push_back(Row { line: number, content });
        }
        Ok(self.ahead.pop_front())
    }

    /// Fails if a carriage return has probably cut a cell of the previous row short.
    fn cells(&mut self, dialect: Dialect, mut line: Line) -> Result<Vec<String>, CliError> {
        if self.after_stray_return == Some(line.number) {
            let fault = "a carriage return may end the row, or belong to a cell without quotes";
            let hint = "quote the cell, or end all lines like the header";
            return Err(self.lines.source.refusal(line.number - 1, fault).hint(hint));
        }
        let cells = dialect.split(&mut line, &mut self.lines)?;
        let is_stray = line.ending == "\r" && !self.has_lone_returns;
        self.after_stray_return = is_stray.then_some(line.number + 1);
        Ok(self.clean(cells))
    }

    fn clean(&self, mut cells: Vec<String>) -> Vec<String> {
        if self.is_rejected_table {
            cells.drain(..cells.len().min(2));
            cells.iter_mut().for_each(formula::unescape);
        }
        if self.trims {
            cells.iter_mut().for_each(|cell| *cell = cell.trim().into());
        }
        cells
    }
}

/// A file of rejected rows has no title, no footer and regular quotes, but gets the flags of its original.
fn applicable(source: &Source, options: &ReadOptions) -> Result<ReadOptions, CliError> {
    let first = Lines::open(source, options.encoding)?.next()?;
    let has_rejected_rows =
        first.is_some_and(|line| line.text.trim_start_matches(['{', '"']).starts_with(LINE_COLUMN));
    let options = options.clone();
    Ok(match has_rejected_rows {
        true => ReadOptions { skip_lines: 0, skip_footer: None, ignores_quotes: false, ..options },
        false => options,
    })
}

fn empty(source: &Source) -> CliError {
    CliError::usage(format!("{} is empty", source.name()))
}

fn is_json(first_line: &str, source: &Source, options: &ReadOptions) -> bool {
    // A header such as `[id],[name]` is no JSON.
    let start = first_line.trim().trim_start_matches('[').trim_start();
    let is_named_so = source.path().and_then(Format::of_path) == Some(Format::JsonLines);
    let is_detected = is_named_so || start.is_empty() || start.starts_with('{');
    options.format.map_or(is_detected, |format| format == Format::JsonLines)
}

fn check_json_lines(first_line: &str, number: u64, source: &Source) -> Result<(), CliError> {
    let (fault, filter) = match first_line.trim() {
        text if text.starts_with('[') => ("a JSON array begins", ".[]"),
        "{" => ("an object of several lines begins", "."),
        _ => return Ok(()),
    };
    let fault = format!("{fault}, but JSON Lines has one object in each line");
    Err(source.refusal(number, fault).hint(format!("`jq -c '{filter}'` converts such a file")))
}

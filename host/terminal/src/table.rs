//! Tables for people.

use comfy_table::{Cell, CellAlignment, ContentArrangement, presets};

use crate::escape_controls;

/// A table without borders, at most as wide as the terminal.
pub struct Table(comfy_table::Table);

impl Table {
    /// Creates a table with a header.
    pub fn new<const N: usize>(columns: [&str; N]) -> Self {
        let mut table = Self::without_header();
        table.0.set_header(columns.map(|column| Cell::new(column.to_uppercase())));
        table
    }

    /// Creates a table with columns that are not known in advance.
    pub fn with_columns(names: impl Iterator<Item = String>) -> Self {
        let mut table = Self::without_header();
        table.0.set_header(names.map(|name| escape_controls(&name)));
        table
    }

    /// Creates a table without a header, for example for names and values.
    pub fn without_header() -> Self {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING);
        table.set_content_arrangement(ContentArrangement::Dynamic);
        Self(table)
    }

    /// Aligns a column to the right, for numbers.
    pub fn align_right(mut self, column: usize) -> Self {
        if let Some(column) = self.0.column_mut(column) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        self
    }

    /// Adds a row.
    pub fn add_row<const N: usize>(&mut self, cells: [String; N]) {
        self.add_cells(cells.into_iter());
    }

    /// Adds a row with as many cells as the table has columns.
    pub fn add_cells(&mut self, cells: impl Iterator<Item = String>) {
        self.0.add_row(cells.map(|cell| escape_controls(&cell)));
    }

    /// Adds a row with a name and a value.
    pub fn add(&mut self, name: &str, value: impl Into<String>) {
        self.add_row([name.into(), value.into()]);
    }

    /// Formats the table, with a bold header if `color` is set.
    pub fn render(&self, color: bool) -> String {
        let mut table = self.0.clone();
        for column in table.column_iter_mut() {
            column.set_padding((0, 2));
        }
        let text = table.to_string();
        let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
        match lines.split_first() {
            Some((header, rows)) if color && self.0.header().is_some() => {
                format!("\x1b[1m{header}\x1b[0m\n{}", rows.join("\n"))
            }
            _ => lines.join("\n"),
        }
    }
}

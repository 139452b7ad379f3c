//! A statement of a view's file, and the names of a prepared statement.

use std::collections::BTreeSet;

use rusqlite::Statement;

/// One statement of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlStatement {
    /// The text.
    pub sql: String,
    /// The line on which it begins, from 1.
    pub line: usize,
}

impl SqlStatement {
    /// Whether the statement begins as one that changes rows. Others can't run in a transaction.
    pub fn changes_rows(&self) -> bool {
        self.begins_with(&["insert", "replace", "update", "delete", "with"])
    }

    /// Whether the first word is one of these, which are in lower case.
    pub fn begins_with(&self, words: &[&str]) -> bool {
        let word: String = self.sql.chars().take_while(char::is_ascii_alphabetic).collect();
        words.contains(&word.to_ascii_lowercase().as_str())
    }
}

/// The names of a statement's parameters, with their first character. Parameters without a name are listed
/// as `?`.
pub fn parameter_names(statement: &Statement<'_>) -> Vec<String> {
    let names = (1..=statement.parameter_count()).map(|index| statement.parameter_name(index));
    names.map(|name| name.unwrap_or("?").to_owned()).collect()
}

/// The names of a statement's columns.
///
/// # Errors
/// If two columns have the same name: a row is a JSON object.
pub fn column_names(statement: &Statement<'_>) -> Result<Vec<String>, String> {
    let columns: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let mut names = BTreeSet::new();
    match columns.iter().find(|name| !names.insert(name.as_str())) {
        Some(name) => Err(format!("two columns have the name {name:?}; rename one with `as`")),
        None => Ok(columns),
    }
}

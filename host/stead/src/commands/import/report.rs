//! Counts what became of the rows, passes rejected rows on to their file, and prints the result.

use std::path::Path;

use serde_json::json;
use stead_files::import::{Identity, RejectedRows};
use stead_terminal::{CliError, ExitCode, Screen, format_count};

use super::chunks::{Entry, RowState};

/// The most reasons that are printed.
const SHOWN_MAX: usize = 5;

/// The result of an import so far.
pub struct Report {
    screen: Screen,
    producer: String,
    is_dry_run: bool,
    rows: u64,
    imported: u64,
    already_imported: u64,
    rejected: u64,
    first_reasons: Vec<String>,
    file: Option<RejectedRows>,
}

impl Report {
    pub fn new(
        screen: Screen,
        rows: u64,
        identity: &Identity,
        is_dry_run: bool,
        file: Option<RejectedRows>,
    ) -> Self {
        let (producer, first_reasons) = (identity.producer.clone(), Vec::new());
        let (imported, already_imported, rejected) = (0, 0, 0);
        Self {
            screen,
            producer,
            is_dry_run,
            rows,
            imported,
            already_imported,
            rejected,
            first_reasons,
            file,
        }
    }

    pub fn add(&mut self, entries: &[Entry]) -> Result<(), CliError> {
        for Entry { row, state } in entries {
            match state {
                RowState::Unsent => {}
                RowState::Imported => self.imported += 1,
                RowState::AlreadyImported => self.already_imported += 1,
                RowState::Rejected(reason) => {
                    self.rejected += 1;
                    if self.first_reasons.len() < SHOWN_MAX {
                        self.first_reasons.push(format!("line {}: {reason}", row.line));
                    }
                    self.file.as_mut().map_or(Ok(()), |file| file.write(row, reason))?;
                }
            }
        }
        Ok(())
    }

    /// Prints the counts. Fails if `sent` has failed, or if rows were rejected.
    pub fn finish(
        mut self,
        sent: Result<(), CliError>,
        has_begun_before: bool,
    ) -> Result<(), CliError> {
        let path = self.file.take().map_or(Ok(None), RejectedRows::finish)?;
        let printed = self.print(path.as_deref(), sent.is_ok());
        sent.map_err(|error| {
            error.hint("the same command continues the import, and doubles no row")
        })?;
        if self.is_dry_run && has_begun_before {
            self.screen
                .note("this import has run before; it would skip the rows that were handled then");
        } else if self.imported == 0 && self.already_imported > 0 {
            self.screen.detail("--again LABEL imports the same content once more");
        }
        match self.rejected {
            0 => printed,
            _ => Err(self.rejection(path.as_deref())),
        }
    }

    fn print(&self, path: Option<&Path>, is_complete: bool) -> Result<(), CliError> {
        if self.screen.json {
            return self.screen.json(&json!({
                "rows": self.rows,
                "imported": self.imported,
                "already-imported": self.already_imported,
                "rejected": self.rejected,
                "rejected-file": path.map(Path::to_string_lossy),
                "producer": self.producer,
                "dry-run": self.is_dry_run,
                "complete": is_complete,
            }));
        }
        let [imported, already, rejected] =
            [self.imported, self.already_imported, self.rejected].map(format_count);
        let others =
            self.rows.saturating_sub(self.imported + self.already_imported + self.rejected);
        let handled =
            format!("{imported} imported, {already} already imported, {rejected} rejected");
        let counts = match (self.is_dry_run, format_count(others)) {
            (true, valid) => format!("{valid} can be sent, {rejected} can't; nothing was sent"),
            (false, _) if is_complete => handled,
            (false, left) => format!("{handled}, {left} left"),
        };
        self.screen.line(format_args!("{}: {counts}", count_rows(self.rows)))
    }

    fn rejection(&self, path: Option<&Path>) -> CliError {
        let (count, verb) =
            (count_rows(self.rejected), if self.is_dry_run { "can't be sent" } else { "rejected" });
        let mut error = CliError::new(ExitCode::Rejected, format!("{count} {verb}"));
        error.hints.clone_from(&self.first_reasons);
        error.hint(match (path.map(Path::display), self.is_dry_run) {
            (Some(path), false) => format!("correct the rows in {path}, and import that file"),
            (Some(path), true) => format!("{path} has all of them"),
            (None, _) => "--rejected FILE writes all of them to a file".into(),
        })
    }
}

fn count_rows(count: u64) -> String {
    format!("{} {}", format_count(count), if count == 1 { "row" } else { "rows" })
}

//! Prints results and messages.

use std::{
    fmt,
    io::{IsTerminal as _, Write as _},
};

use crate::{Table, error::CliError, escape_controls, format::escape_json_controls};

/// Standard output and standard error, with the formats they support.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    /// Whether results and errors are printed as JSON.
    pub json: bool,
    /// Whether standard error is a terminal.
    pub interactive: bool,
    stdout_color: bool,
    stderr_color: bool,
}

impl Screen {
    /// Detects terminals and honours `NO_COLOR` (<https://no-color.org>).
    pub fn new(json: bool) -> Self {
        let color = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        Self {
            json,
            interactive: std::io::stderr().is_terminal(),
            stdout_color: color && !json && std::io::stdout().is_terminal(),
            stderr_color: color && std::io::stderr().is_terminal(),
        }
    }

    /// Prints a line of the result.
    pub fn line(&self, text: impl fmt::Display) -> Result<(), CliError> {
        self.raw(format!("{}\n", escape_controls(&text.to_string())).as_bytes())
    }

    /// Prints a part of the result, unchanged.
    pub fn raw(&self, bytes: &[u8]) -> Result<(), CliError> {
        let mut stdout = std::io::stdout().lock();
        let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
        written.map_err(|error| match error.kind() {
            std::io::ErrorKind::BrokenPipe => CliError::broken_pipe(),
            _ => CliError::failed(format!("could not write to standard output: {error}")),
        })
    }

    /// Prints the result as one line of JSON.
    pub fn json(&self, value: &impl fmt::Display) -> Result<(), CliError> {
        self.document(value.to_string().as_bytes())
    }

    /// Prints a node's JSON response, unchanged.
    pub fn document(&self, body: &[u8]) -> Result<(), CliError> {
        match std::io::stdout().is_terminal() {
            true => self.raw(escape_json_controls(&String::from_utf8_lossy(body)).as_bytes())?,
            false => self.raw(body)?,
        }
        if body.ends_with(b"\n") { Ok(()) } else { self.raw(b"\n") }
    }

    /// Prints an entity's bytes: unchanged to a file or a program, and as text to a terminal.
    pub fn bytes(&self, bytes: &[u8]) -> Result<(), CliError> {
        match std::io::stdout().is_terminal() {
            true => self.raw(escape_controls(&String::from_utf8_lossy(bytes)).as_bytes()),
            false => self.raw(bytes),
        }
    }

    /// Prints a table of the result.
    pub fn table(&self, table: &Table) -> Result<(), CliError> {
        self.raw(format!("{}\n", table.render(self.stdout_color)).as_bytes())
    }

    /// Prints a message. Errors are ignored: standard error may be closed.
    pub fn note(&self, text: impl fmt::Display) {
        write_stderr(&escape_controls(&text.to_string()));
    }

    /// Prints a less important message, dimmed.
    pub fn detail(&self, text: impl fmt::Display) {
        write_stderr(&self.styled("2", text));
    }

    /// Prints a message in green.
    pub fn success(&self, text: impl fmt::Display) {
        write_stderr(&self.styled("32", text));
    }

    /// Prints a warning.
    pub fn warning(&self, text: impl fmt::Display) {
        self.labelled("33", "warning: ", text);
    }

    /// Prints an error with its hints.
    pub fn error(&self, error: &CliError) {
        if self.json {
            write_stderr(&escape_json_controls(&error.to_json().to_string()));
            return;
        }
        self.labelled("31", "error: ", &error.message);
        for hint in &error.hints {
            self.note(format_args!("  {}", hint.replace('\n', "\n  ")));
        }
    }

    fn labelled(&self, color: &str, label: &str, text: impl fmt::Display) {
        // Further lines are indented, so that none passes for a message of its own.
        let text = escape_controls(&text.to_string()).replace('\n', "\n  ");
        write_stderr(&format!("{}{text}", self.styled(&format!("1;{color}"), label)));
    }

    fn styled(&self, style: &str, text: impl fmt::Display) -> String {
        let text = escape_controls(&text.to_string());
        if self.stderr_color { format!("\x1b[{style}m{text}\x1b[0m") } else { text }
    }
}

/// If standard error is closed, nobody can be told.
fn write_stderr(line: &str) {
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

//! Reads a whole file before anything is sent: checks it, counts its rows, and gives the import its identity.

use std::io;

use sha2::{Digest as _, Sha256};
use stead_terminal::CliError;

use super::{
    cell::shown,
    columns::Target,
    mapping::{Mapping, Message},
    options::{ColumnOptions, ReadOptions},
    rows::{Row, RowContent, Rows},
    source::Source,
};

/// What the first cell of a row of totals says, in small letters.
const TOTALS: [&str; 7] = ["total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt"];
/// The hexadecimal digits of the hashes of content and messages. With the longest names, a producer's name has 187 bytes.
const CONTENT_DIGITS: usize = 32;
const MESSAGES_DIGITS: usize = 16;

/// What an import would send.
#[derive(Debug)]
pub struct Survey {
    /// The number of rows.
    pub rows: u64,
    /// The number of rows that have a message.
    pub messages: u64,
    /// The line and the reason of the first row without a message.
    pub first_rejection: Option<(u64, String)>,
    content: Sha256,
    sent: Sha256,
}

/// The name of an import's producer, in parts.
///
/// Imports that have been interrupted depend on this name. It must stay the same in later versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The start of the name for all imports to the same command.
    pub target_prefix: String,
    /// The start of the name for all imports of the same content to that command.
    pub content_prefix: String,
    /// The whole name, which also depends on each message.
    pub producer: String,
}

impl Survey {
    /// Reads and converts all rows. Fails if the file is damaged or ambiguous, or doesn't fit the command.
    pub fn take(
        source: &Source,
        read: &ReadOptions,
        target: &Target,
        columns: &ColumnOptions,
    ) -> Result<Self, CliError> {
        let mut rows = Rows::open(source, read)?;
        let mut mapping = Mapping::new(source, rows.layout(), target, columns)?;
        let mut content = Sha256::new();
        io::copy(&mut source.bytes()?, &mut content).map_err(|error| source.read_error(&error))?;
        let sent = Sha256::new();
        let mut survey = Self { rows: 0, messages: 0, first_rejection: None, content, sent };
        let mut last = None;
        while let Some(row) = rows.read()? {
            survey.add(row.line, mapping.convert(&row)?);
            last = Some(row);
        }
        if let (Some(row), None) = (last, read.skip_footer) {
            check_last_row(source, &row)?;
        }
        Ok(survey)
    }

    fn add(&mut self, line: u64, message: Result<Message, String>) {
        self.rows += 1;
        match message {
            Ok(Message { id, body }) => {
                self.messages += 1;
                self.sent.update(line.to_be_bytes());
                // Neither has a line break.
                for part in [id.as_str(), "\n", body.as_deref().unwrap_or_default(), "\n"] {
                    self.sent.update(part);
                }
            }
            Err(reason) => drop(self.first_rejection.get_or_insert((line, reason))),
        }
    }

    /// The identity of the import to a command. Each `label` makes it another import.
    pub fn identity(&self, entity_type: &str, command: &str, label: Option<&str>) -> Identity {
        let mut content = self.content.clone().finalize();
        if let Some(label) = label {
            content = Sha256::new().chain_update(content).chain_update(label).finalize();
        }
        let (content, sent) =
            (format!("{content:x}"), format!("{:x}", self.sent.clone().finalize()));
        let target_prefix = format!("import:{entity_type}:{command}:");
        let content_prefix = format!("{target_prefix}{content:.CONTENT_DIGITS$}:");
        let producer = format!("{content_prefix}{sent:.MESSAGES_DIGITS$}");
        Identity { target_prefix, content_prefix, producer }
    }
}

fn check_last_row(source: &Source, row: &Row) -> Result<(), CliError> {
    let RowContent::Cells(cells) = &row.content else { return Ok(()) };
    let first =
        cells.iter().map(|cell| cell.trim()).find(|cell| !cell.is_empty()).unwrap_or_default();
    if !TOTALS.contains(&first.trim_end_matches(':').to_lowercase().as_str()) {
        return Ok(());
    }
    let fault = format!("the last row begins with {}, as a row of totals does", shown(first));
    Err(source
        .refusal(row.line, fault)
        .hint("--skip-footer 1 leaves it out; --skip-footer 0 imports it"))
}

//! Reads a whole file before anything is sent: checks it, counts its rows, and gives the import its identity.

use std::{collections::HashSet, io};

use sha2::{Digest as _, Sha256};
use stead_terminal::CliError;

use super::{
    cell::shown,
    columns::{TITLE_HINT, Target},
    mapping::{Mapping, Message},
    options::{ColumnOptions, ReadOptions},
    rows::{Row, RowContent, Rows},
    source::Source,
};

/// What the first cell of a row of totals says, in small letters.
const TOTALS: [&str; 7] = ["total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt"];
/// The hexadecimal digits of the content's hash. With the longest names, a producer's name has 187 bytes.
const CONTENT_DIGITS: usize = 32;

/// What an import would send.
#[derive(Debug)]
pub struct Survey {
    /// The number of rows.
    pub rows: u64,
    /// The number of rows that have a message.
    pub messages: u64,
    /// The line and the reason of the first row without a message.
    pub first_rejection: Option<(u64, String)>,
    /// The line of a row, if the rows up to that one give exactly the messages of an earlier import.
    pub repeated_until: Option<u64>,
    content: Sha256,
    sent: Sha256,
    /// The hashes of the messages of earlier imports.
    earlier: HashSet<u64>,
}

/// The name of an import's producer, in parts.
///
/// Imports that have been interrupted depend on this name. It must stay the same in later versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The start of the name for all imports of the same content to the same command.
    pub content_prefix: String,
    /// The whole name, which also depends on each message.
    pub producer: String,
}

impl Identity {
    /// The start of the name for all imports to a command.
    pub fn target_prefix(entity_type: &str, command: &str) -> String {
        format!("import:{entity_type}:{command}:")
    }
}

impl Survey {
    /// Reads and converts all rows. Fails if the file is damaged or ambiguous, or doesn't fit the command.
    ///
    /// `earlier` has the producers of the earlier imports to the command.
    pub fn take(
        source: &Source,
        read: &ReadOptions,
        target: &Target,
        columns: &ColumnOptions,
        earlier: &[String],
    ) -> Result<Self, CliError> {
        let mut rows = Rows::open(source, read)?;
        let mut mapping = Mapping::new(source, rows.layout(), target, columns)?;
        let mut content = Sha256::new();
        io::copy(&mut source.bytes()?, &mut content).map_err(|error| source.read_error(&error))?;
        let mut survey = Self {
            rows: 0,
            messages: 0,
            first_rejection: None,
            repeated_until: None,
            content,
            sent: Sha256::new(),
            earlier: earlier.iter().filter_map(|name| messages_hash_in(name)).collect(),
        };
        let (mut last, mut wide_rows) = (None, 0);
        while let Some(row) = rows.read()? {
            survey.add(row.line, mapping.convert(&row)?);
            wide_rows += u64::from(rows.exceeds_header(&row));
            last = Some(row);
        }
        // Without a column of keys, any line passes for the header of a topic.
        if columns.id.is_none() && wide_rows * 2 > survey.rows {
            let message = format!("most rows of {} have more cells than its header", source.name());
            return Err(CliError::usage(message).hint(TITLE_HINT));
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
                if !self.earlier.is_empty() && self.earlier.contains(&self.messages_hash()) {
                    self.repeated_until = Some(line);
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
        let (target, content) =
            (Identity::target_prefix(entity_type, command), format!("{content:x}"));
        let content_prefix = format!("{target}{content:.CONTENT_DIGITS$}:");
        let producer = format!("{content_prefix}{:016x}", self.messages_hash());
        Identity { content_prefix, producer }
    }

    /// The hash of the messages so far.
    fn messages_hash(&self) -> u64 {
        let hash = self.sent.clone().finalize();
        u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"))
    }
}

/// The hash at the end of a producer's name. A node may have appended `@` and the caller.
fn messages_hash_in(producer: &str) -> Option<u64> {
    let (_, hash) = producer.split('@').next()?.rsplit_once(':')?;
    u64::from_str_radix(hash, 16).ok()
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

//! The definition of a view: an SQL file with tables, statements for events, and queries.
//!
//! ```sql
//! create table items (cart text, sku text, quantity integer, primary key (cart, sku));
//!
//! -- on: cart/item-added
//! insert into items values (@id, :sku, :quantity)
//!     on conflict do update set quantity = quantity + excluded.quantity;
//!
//! -- query: carts-with(sku text, least integer = 1)
//! select cart, quantity from items where sku = :sku and quantity >= :least;
//! ```

mod checks;
mod sections;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use stead_api::{SourceField, ViewError};
use stead_model::EntityType;

use crate::{named_query::NamedQuery, rules::ViewRules, sql_text, statement::SqlStatement};

/// The largest SQL file.
const FILE_BYTES_MAX: usize = 256 << 10;
/// How long a statement that creates tables may take.
pub const SCHEMA_TIMEOUT: Duration = Duration::from_secs(5);
/// The most warnings that a view shows.
const WARNINGS_MAX: usize = 20;
/// The warning for all views with the first rules.
const FIRST_RULES_WARNING: &str = "the view was deployed below format level 4: it rounds long numbers, fails at events \
    without data, and ignores the aliases of events. Once all nodes are upgraded, change a comment and deploy it again";

/// A view, parsed and checked.
#[derive(Debug, Default)]
pub struct ViewDefinition {
    /// The statements that create the tables.
    pub schema: Vec<SqlStatement>,
    /// The statements that apply an event, by the entity's type and the event's name.
    pub handlers: HashMap<EntityType, HashMap<String, Vec<SqlStatement>>>,
    /// The queries, by name.
    pub queries: BTreeMap<String, NamedQuery>,
    /// The rules by which events are applied.
    pub rules: ViewRules,
    /// Whether foreign keys have actions, such as `on delete cascade`, and SQLite carries them out.
    pub has_key_actions: bool,
    /// The fields that the statements for events read.
    pub source_fields: Vec<SourceField>,
    /// Each statement for events once, with its events as `TYPE/EVENT`.
    event_statements: Vec<(Vec<String>, SqlStatement)>,
    /// The warnings, each with its line.
    warnings: BTreeSet<(usize, String)>,
}

/// Checks a definition: the content of a view's file, [marked](ViewRules::mark) with its rules.
///
/// # Errors
/// [`ViewError::Definition`] or [`ViewError::FileTooLarge`].
pub fn check(sql: &str) -> Result<(), ViewError> {
    ViewDefinition::parse(sql).map(drop)
}

impl ViewDefinition {
    /// Parses a definition, and checks all statements.
    ///
    /// # Errors
    /// As [`check`].
    pub fn parse(stored: &str) -> Result<Self, ViewError> {
        let (rules, text) = ViewRules::split(stored);
        if text.len() > FILE_BYTES_MAX {
            let size = text.len();
            return Err(ViewError::FileTooLarge(format!(
                "the file has {size} bytes; the maximum is {FILE_BYTES_MAX}"
            )));
        }
        let parts =
            sql_text::split(text).map_err(|(line, reason)| definition_error(line, reason))?;
        // A misplaced header may be a remark, in a file that is valid without it. This choice doesn't depend on SQLite,
        // so all nodes make the same.
        let with_misplaced = match rules {
            ViewRules::First => None,
            ViewRules::Second => Self::read(&parts, rules, true).ok().filter(Self::is_plausible),
        };
        let mut definition = with_misplaced.map_or_else(|| Self::read(&parts, rules, false), Ok)?;
        definition.check_statements()?;
        Ok(definition)
    }

    /// What the view does otherwise than its author probably expects.
    pub fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.iter().take(WARNINGS_MAX);
        let warnings = warnings.map(|(line, warning)| format!("line {line}: {warning}"));
        warnings
            .chain((self.rules == ViewRules::First).then(|| FIRST_RULES_WARNING.into()))
            .collect()
    }
}

fn definition_error(line: usize, reason: impl Into<String>) -> ViewError {
    ViewError::Definition { line: line as u64, reason: reason.into() }
}

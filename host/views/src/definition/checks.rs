//! Checks the statements of a view in an empty database.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::{Connection, ErrorCode, Statement};
use stead_api::{SourceField, ViewError};

use super::{SCHEMA_TIMEOUT, ViewDefinition, definition_error};
use crate::{
    authorizer::{self, Access},
    declarations,
    event_parameters::{EventParameter, data_paths},
    named_query::NamedQuery,
    refusals,
    rules::ViewRules,
    statement::{SqlStatement, column_names, parameter_names},
    statement_size,
    time_limit::TimeLimit,
};

/// How large the tables may be before any event. `create table … as select` can fill them.
const EMPTY_PAGES_MAX: i64 = 10_000;
/// The most pairs of a field and an event that are checked against the schemas.
const FIELD_USES_MAX: usize = 10_000;

impl ViewDefinition {
    /// Prepares each statement in an empty database, with the rights that it will have.
    pub(super) fn check_statements(&mut self) -> Result<(), ViewError> {
        if self.handlers.is_empty() {
            let reason =
                "the view reads no events: add a section that begins with `-- on: TYPE/EVENT`";
            return Err(definition_error(1, reason));
        }
        let mut database = Connection::open_in_memory().map_err(storage_error)?;
        authorizer::limit(&database).map_err(storage_error)?;
        database.pragma_update(None, "max_page_count", EMPTY_PAGES_MAX).map_err(storage_error)?;
        database.pragma_update(None, "foreign_keys", false).map_err(storage_error)?;
        let time_limit =
            TimeLimit::install(&mut database, Default::default()).map_err(storage_error)?;
        authorizer::restrict(&mut database, Access::Schema).map_err(storage_error)?;
        // The line of each statement, by the last row of `sqlite_schema` before it.
        let mut lines = BTreeMap::new();
        for statement in &self.schema {
            let prepared = prepare_write(&database, statement, Access::Schema)?;
            if prepared.column_count() > 0 && prepared.readonly() {
                let warning = "this statement has no effect; a query follows `-- query: NAME`";
                self.warnings.insert((statement.line, warning.into()));
            }
            if prepared.parameter_count() > 0 {
                let reason = "only statements after `-- on: TYPE/EVENT` have parameters";
                return Err(definition_error(statement.line, reason));
            }
            drop(prepared);
            let last_row = last_schema_row(&database).map_err(storage_error)?;
            lines.insert(last_row, statement.line);
            let created = time_limit.run(SCHEMA_TIMEOUT, || database.execute_batch(&statement.sql));
            created.map_err(|error| statement.error(&error, Access::Schema))?;
            if has_index_without_content(&database, last_row).map_err(storage_error)? {
                let reason =
                    "a full-text index has to store its own text: remove the option `content`";
                return Err(definition_error(statement.line, reason));
            }
        }
        authorizer::restrict(&mut database, Access::Handler).map_err(storage_error)?;
        let mut field_uses = 0;
        for (events, statement) in &self.event_statements {
            let prepared = prepare_write(&database, statement, Access::Handler)?;
            if prepared.column_count() > 0 || prepared.readonly() || !statement.changes_rows() {
                let reason =
                    "a statement for events has to insert, update or delete, without `returning`";
                return Err(definition_error(statement.line, reason));
            }
            let mut paths: BTreeSet<String> = data_paths(&statement.sql).map(Into::into).collect();
            for name in parameter_names(&prepared) {
                let parameter = EventParameter::parse(&name)
                    .map_err(|reason| definition_error(statement.line, reason))?;
                if let EventParameter::Field(name) = parameter {
                    paths.insert(name);
                }
            }
            let line = statement.line as u64;
            let fields =
                paths.into_iter().map(|path| SourceField { events: events.clone(), path, line });
            let count_max = (FIELD_USES_MAX - field_uses) / events.len().max(1);
            for field in fields.take(count_max) {
                field_uses += field.events.len();
                self.source_fields.push(field);
            }
        }
        authorizer::restrict(&mut database, Access::Query).map_err(storage_error)?;
        for query in self.queries.values() {
            query.check(&prepare(&database, &query.statement, Access::Query)?)?;
        }
        authorizer::lift(&mut database).map_err(storage_error)?;
        self.check_declarations(&database, &lines).map_err(storage_error)
    }

    /// Warns of what SQLite takes otherwise than an SQL user expects. `lines` has the line of each statement that
    /// creates tables, by the last row of `sqlite_schema` before it.
    fn check_declarations(
        &mut self,
        database: &Connection,
        lines: &BTreeMap<i64, usize>,
    ) -> rusqlite::Result<()> {
        let line_of = |row: i64| lines.range(..row).next_back().map_or(1, |(_, line)| *line);
        let for_events = || self.event_statements.iter().map(|(_, statement)| statement);
        let mut warnings = Vec::new();
        for statement in self.schema.iter().chain(for_events()) {
            warnings.push((statement.line, declarations::volatile_value(statement)));
        }
        for statement in for_events().chain(self.queries.values().map(|query| &query.statement)) {
            warnings.push((statement.line, declarations::quoted_name(database, statement)?));
        }
        for column in declarations::columns(database)? {
            warnings.push((line_of(column.schema_row), column.warning()));
        }
        let keys = declarations::foreign_keys(database)?;
        // Replacing a row would delete the rows that refer to it.
        let replaces = self.schema.iter().chain(for_events()).any(declarations::replaces_rows);
        self.has_key_actions = self.rules == ViewRules::Second
            && !replaces
            && keys.iter().any(|keys| keys.has_action)
            && self.compiles_with_key_actions(database)?;
        for keys in keys {
            warnings.push((line_of(keys.schema_row), Some(keys.warning(self.has_key_actions))));
        }
        self.warnings.extend(warnings.into_iter().filter_map(|(line, found)| Some((line, found?))));
        Ok(())
    }

    /// The actions need a unique parent key, and count towards the size of a statement.
    fn compiles_with_key_actions(&self, database: &Connection) -> rusqlite::Result<bool> {
        database.pragma_update(None, "foreign_keys", true)?;
        let compiled =
            self.event_statements.iter().try_for_each(|(_, SqlStatement { sql, .. })| {
                statement_size::check(database, &database.prepare(sql)?, sql)
            });
        match compiled {
            // Other nodes may have the memory.
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::OutOfMemory) => Err(error),
            compiled => Ok(compiled.is_ok()),
        }
    }
}

impl SqlStatement {
    fn error(&self, error: &rusqlite::Error, access: Access) -> ViewError {
        match error.sqlite_error_code() {
            Some(ErrorCode::OutOfMemory) => definition_error(
                self.line,
                "the statement needs too much memory; simplify it, or see memory.views-max",
            ),
            Some(ErrorCode::AuthorizationForStatementDenied) => {
                definition_error(self.line, refusals::explain(&self.sql, access))
            }
            _ => definition_error(self.line, error.to_string()),
        }
    }
}

impl NamedQuery {
    fn check(&self, prepared: &Statement<'_>) -> Result<(), ViewError> {
        let line = self.statement.line;
        if prepared.column_count() == 0 {
            return Err(definition_error(line, "a query has to return columns"));
        }
        column_names(prepared).map_err(|reason| definition_error(line, reason))?;
        let declared: BTreeSet<String> =
            self.parameters.iter().map(|parameter| format!(":{}", parameter.name)).collect();
        let used: BTreeSet<String> = parameter_names(prepared).into_iter().collect();
        if let Some(name) = used.difference(&declared).next() {
            let reason = format!("{name} is not declared in `-- query: NAME(PARAMETER TYPE, …)`");
            return Err(definition_error(line, reason));
        }
        if let Some(name) = declared.difference(&used).next() {
            return Err(definition_error(line, format!("the query doesn't use {name}")));
        }
        Ok(())
    }
}

fn prepare<'a>(
    database: &'a Connection,
    statement: &SqlStatement,
    access: Access,
) -> Result<Statement<'a>, ViewError> {
    database.prepare(&statement.sql).map_err(|error| statement.error(&error, access))
}

/// Prepares a statement that creates tables or changes rows. Unlike a query, it will run in the node's own process.
fn prepare_write<'a>(
    database: &'a Connection,
    statement: &SqlStatement,
    access: Access,
) -> Result<Statement<'a>, ViewError> {
    let prepared = prepare(database, statement, access)?;
    statement_size::check(database, &prepared, &statement.sql)
        .map_err(|error| statement.error(&error, access))?;
    Ok(prepared)
}

fn last_schema_row(database: &Connection) -> rusqlite::Result<i64> {
    database.query_row("select coalesce(max(rowid), 0) from sqlite_schema", [], |row| row.get(0))
}

/// Whether a full-text index was created after this row of the schema, without a table for its text.
///
/// Such an index reads its text from another table, with statements that no limit applies to. A long chain of such indexes
/// overflows the stack.
fn has_index_without_content(database: &Connection, after_row: i64) -> rusqlite::Result<bool> {
    // Only virtual tables have no root page.
    let sql = "
        select exists (
            select 1 from sqlite_schema as virtual_table
            where rowid > ?1 and type = 'table' and rootpage = 0 and not exists (
                select 1 from sqlite_schema where rowid > ?1 and name = virtual_table.name || '_content'
            )
        )";
    database.query_row(sql, [after_row], |row| row.get(0))
}

fn storage_error(error: rusqlite::Error) -> ViewError {
    ViewError::Unavailable(format!("SQLite failed: {error}"))
}

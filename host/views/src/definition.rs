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

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use rusqlite::{Connection, ErrorCode, Statement};
use stead_api::{SourceField, ViewError, ViewParameter, exact_real, whole_number};
use stead_model::EntityType;

use crate::{
    authorizer::{self, Access},
    declarations,
    event_parameters::{EventParameter, data_paths},
    headers::{self, CommentKind, Header, Keyword},
    refusals,
    rules::ViewRules,
    sql_text::{self, Comment, Part},
    statement_size,
    time_limit::TimeLimit,
};

/// The largest SQL file.
const FILE_BYTES_MAX: usize = 256 << 10;
/// How long a statement that creates tables may take.
pub const SCHEMA_TIMEOUT: Duration = Duration::from_secs(5);
/// How large the tables may be before any event. `create table … as select` can fill them.
const EMPTY_PAGES_MAX: i64 = 10_000;
/// The tables in which a copy stores its own state begin with this prefix.
pub const SYSTEM_PREFIX: &str = "stead_";
/// The most warnings that a view shows.
const WARNINGS_MAX: usize = 20;
/// The most pairs of a field and an event that are checked against the schemas.
const FIELD_USES_MAX: usize = 10_000;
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

/// One statement of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlStatement {
    /// The text.
    pub sql: String,
    /// The line on which it begins, from 1.
    pub line: usize,
}

/// A query that the view defines.
#[derive(Debug, PartialEq)]
pub struct NamedQuery {
    /// The parameters, in order.
    pub parameters: Vec<QueryParameter>,
    /// The statement.
    pub statement: SqlStatement,
}

/// A parameter of a query.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryParameter {
    /// The name.
    pub name: String,
    /// The type of the values.
    pub kind: ParameterKind,
    /// The value if the caller gives none. `None` if the caller has to.
    pub default: Option<ViewParameter>,
}

/// The type of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParameterKind {
    /// `text`.
    Text,
    /// `integer`.
    Integer,
    /// `real`.
    Real,
    /// `boolean`.
    Boolean,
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

    /// Divides a file into its sections. `takes_misplaced` is whether misplaced headers begin sections, too.
    fn read(
        parts: &[Part<'_>],
        rules: ViewRules,
        takes_misplaced: bool,
    ) -> Result<Self, ViewError> {
        let mut definition = Self { rules, ..Self::default() };
        let mut section = Section::Schema;
        for part in parts {
            match part {
                Part::Comment(comment) => {
                    if let Some(header) = definition.header(comment, takes_misplaced)? {
                        section.finish()?;
                        section = Section::begin(header, comment.line, rules)?;
                    }
                }
                &Part::Statement { sql, line } => {
                    definition.add(&mut section, SqlStatement { sql: sql.into(), line })?;
                }
            }
        }
        section.finish()?;
        Ok(definition)
    }

    /// The header that a comment is. Warns of comments that resemble one.
    fn header<'a>(
        &mut self,
        comment: &Comment<'a>,
        takes_misplaced: bool,
    ) -> Result<Option<Header<'a>>, ViewError> {
        let mut warn = |what: &str| {
            let advice = "write `-- on: TYPE/EVENT` or `-- query: NAME` on a line of its own, before the statements";
            self.warnings.insert((comment.line, format!("this comment {what}; {advice}")));
        };
        match (headers::classify(comment, self.rules), comment.within) {
            (CommentKind::Header(_), Some(line)) => Err(definition_error(
                line,
                "the statement has no semicolon before the next section",
            )),
            (CommentKind::Header(header), None) => Ok(Some(header)),
            (CommentKind::Misplaced(header), None) if takes_misplaced => {
                warn("is read as the header of the statements that follow it");
                Ok(Some(header))
            }
            (CommentKind::Misplaced(_) | CommentKind::Doubtful, _) => {
                warn("looks like a header, but begins no section");
                Ok(None)
            }
            (CommentKind::Malformed(reason), _) => Err(definition_error(comment.line, reason)),
            (CommentKind::Prose, _) => Ok(None),
        }
    }

    /// Whether each statement begins as its section requires.
    fn is_plausible(&self) -> bool {
        self.event_statements.iter().all(|(_, statement)| statement.changes_rows())
            && self
                .queries
                .values()
                .all(|query| query.statement.begins_with(&["select", "values", "with"]))
    }

    fn add(&mut self, section: &mut Section, statement: SqlStatement) -> Result<(), ViewError> {
        match section {
            Section::Schema => self.schema.push(statement),
            Section::Handler { events, is_empty, .. } => {
                *is_empty = false;
                let names =
                    events.iter().map(|(entity_type, event)| format!("{entity_type}/{event}"));
                self.event_statements.push((names.collect(), statement.clone()));
                for (entity_type, event) in events {
                    let handlers = self.handlers.entry(entity_type.clone()).or_default();
                    handlers.entry(event.clone()).or_default().push(statement.clone());
                }
            }
            Section::Query { name, parameters, line } => {
                let Some(parameters) = parameters.take() else {
                    return Err(definition_error(
                        statement.line,
                        format!("the query {name} has more than one statement"),
                    ));
                };
                let query = NamedQuery { parameters, statement };
                if self.queries.insert(name.clone(), query).is_some() {
                    let reason = format!("there are two queries with the name {name}");
                    return Err(definition_error(*line, reason));
                }
            }
        }
        Ok(())
    }

    /// Prepares each statement in an empty database, with the rights that it will have.
    fn check_statements(&mut self) -> Result<(), ViewError> {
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
    /// Whether the statement begins as one that changes rows. Others can't run in a transaction.
    fn changes_rows(&self) -> bool {
        self.begins_with(&["insert", "replace", "update", "delete", "with"])
    }

    fn begins_with(&self, words: &[&str]) -> bool {
        let word: String = self.sql.chars().take_while(char::is_ascii_alphabetic).collect();
        words.contains(&word.to_ascii_lowercase().as_str())
    }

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

/// The section of the file to which the next statement belongs.
enum Section {
    Schema,
    Handler {
        events: Vec<(EntityType, String)>,
        is_empty: bool,
        line: usize,
    },
    /// `parameters` is `None` once the query has its statement.
    Query {
        name: String,
        parameters: Option<Vec<QueryParameter>>,
        line: usize,
    },
}

impl Section {
    fn begin(header: Header<'_>, line: usize, rules: ViewRules) -> Result<Self, ViewError> {
        let section = match header.keyword {
            Keyword::On => parse_events(header.content).map(|mut events| {
                // An event that is listed twice still happens once.
                let mut listed = BTreeSet::new();
                events.retain(|event| listed.insert(event.clone()) || rules == ViewRules::First);
                Self::Handler { events, is_empty: true, line }
            }),
            Keyword::Query => parse_query(header.content, rules)
                .map(|(name, parameters)| Self::Query { name, parameters: Some(parameters), line }),
        };
        section.map_err(|reason| definition_error(line, reason))
    }

    fn finish(&self) -> Result<(), ViewError> {
        match self {
            Self::Handler { is_empty: true, line, .. }
            | Self::Query { parameters: Some(_), line, .. } => {
                Err(definition_error(*line, "this section has no statement"))
            }
            Self::Schema | Self::Handler { .. } | Self::Query { .. } => Ok(()),
        }
    }
}

/// Parses `TYPE/EVENT, …`.
fn parse_events(content: &str) -> Result<Vec<(EntityType, String)>, String> {
    let events = content.split(',').map(|text| {
        let text = text.trim();
        let parsed = text.split_once('/').filter(|(_, event)| !event.is_empty());
        let (entity_type, event) = parsed.ok_or_else(|| {
            format!("{text:?} is not an event: write TYPE/EVENT, as in cart/item-added")
        })?;
        let entity_type = entity_type.parse().map_err(|error| format!("{text:?}: {error}"))?;
        Ok((entity_type, event.to_owned()))
    });
    events.collect()
}

/// Parses `NAME(PARAMETER TYPE = DEFAULT, …)`.
fn parse_query(content: &str, rules: ViewRules) -> Result<(String, Vec<QueryParameter>), String> {
    let usage = || format!("{content:?} is not a query: write NAME or NAME(PARAMETER TYPE, …)");
    let (name, list) = match content.split_once('(') {
        Some((name, list)) => (name, list.trim_end().strip_suffix(')').ok_or_else(usage)?),
        None => (content, ""),
    };
    let name = name.trim();
    let is_valid = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if name.is_empty() || !name.chars().all(is_valid) {
        return Err(format!(
            "{name:?} can't name a query: use lower-case letters, digits and hyphens"
        ));
    }
    let list = list.trim();
    let parameters = match list {
        "" => Vec::new(),
        list => {
            list.split(',').map(|text| parse_parameter(text, rules)).collect::<Result<_, _>>()?
        }
    };
    Ok((name.into(), parameters))
}

fn parse_parameter(text: &str, rules: ViewRules) -> Result<QueryParameter, String> {
    // The words of SQL have no case.
    let fold = |word: &str| match rules {
        ViewRules::First => word.to_owned(),
        ViewRules::Second => word.to_ascii_lowercase(),
    };
    let (declaration, default) = match text.split_once('=') {
        Some((declaration, default)) => (declaration, Some(default.trim())),
        None => (text, None),
    };
    let mut words = declaration.split_whitespace();
    let (Some(name), Some(kind), None) = (words.next(), words.next(), words.next()) else {
        return Err(format!("{text:?} is not a parameter: write NAME TYPE, as in `sku text`"));
    };
    let kind = match fold(kind).as_str() {
        "text" => ParameterKind::Text,
        "integer" => ParameterKind::Integer,
        "real" => ParameterKind::Real,
        "boolean" => ParameterKind::Boolean,
        _ => {
            return Err(format!(
                "{kind:?} is not a type of parameters; they are text, integer, real and boolean"
            ));
        }
    };
    let default = default.map(|default| match default {
        default if fold(default) == "null" => Ok(ViewParameter::Null),
        default if default.starts_with(['\'', '"']) => {
            Err(format!("{name}: write the default without quotes"))
        }
        default => {
            let parsed = match (kind, rules) {
                (ParameterKind::Text, _) => kind.parse(default),
                // Stored definitions may have defaults that arguments can't have, such as `nan`.
                (ParameterKind::Real, _) => {
                    default.parse().map(ViewParameter::Real).or_else(|_| kind.parse(default))
                }
                // Nodes with only the first rules can't read `1e3`.
                (ParameterKind::Integer, ViewRules::First) if default.parse::<i64>().is_err() => {
                    Err(format!("{default:?} is not a whole number in digits"))
                }
                _ => kind.parse(&fold(default)),
            };
            parsed.map_err(|error| format!("{name}: {error}"))
        }
    });
    Ok(QueryParameter { name: name.into(), kind, default: default.transpose()? })
}

impl ParameterKind {
    /// Parses an argument.
    ///
    /// # Errors
    /// What is expected.
    pub fn parse(self, text: &str) -> Result<ViewParameter, String> {
        let parsed = match self {
            Self::Text => Some(ViewParameter::Text(text.into())),
            Self::Integer => whole_number(text).map(ViewParameter::Integer),
            Self::Real => parse_real(text),
            Self::Boolean => text.parse().ok().map(ViewParameter::Boolean),
        };
        parsed.ok_or_else(|| match self {
            Self::Boolean => format!("{text:?} is neither true nor false"),
            Self::Text | Self::Integer => {
                format!("{text:?} is not a whole number of at most 64 bits")
            }
            Self::Real => format!("{text:?} is not a number, or can't keep its digits"),
        })
    }
}

/// A fraction is approximate, as the type `real` declares. A whole number keeps its digits or is refused.
fn parse_real(text: &str) -> Option<ViewParameter> {
    if let Some(real) = exact_real(text) {
        return Some(ViewParameter::Real(real));
    }
    let real: f64 = text.parse().ok()?;
    let is_infinity = real.is_infinite() && !text.contains(|c: char| c.is_ascii_digit());
    let is_fraction = real.is_finite() && real.fract() != 0.0;
    match is_infinity || is_fraction {
        true => Some(ViewParameter::Real(real)),
        false => whole_number(text).map(ViewParameter::Integer),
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

fn definition_error(line: usize, reason: impl Into<String>) -> ViewError {
    ViewError::Definition { line: line as u64, reason: reason.into() }
}

fn storage_error(error: rusqlite::Error) -> ViewError {
    ViewError::Unavailable(format!("SQLite failed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "create table t (id text primary key, n integer);\n";
    const HANDLER: &str = "-- on: a/b\ninsert into t values (@id, :n);\n";

    fn parse(text: &str) -> Result<ViewDefinition, ViewError> {
        ViewDefinition::parse(&ViewRules::Second.mark(text)?)
    }

    #[track_caller]
    fn check_error(text: &str, line: u64, expected: &str) {
        match parse(text) {
            Err(ViewError::Definition { line: found, reason }) => {
                assert!(reason.contains(expected), "{reason}");
                assert_eq!(found, line, "{reason}");
            }
            other => panic!("{text}\n{other:?}"),
        }
    }

    /// SQLite checks the time limit only between rows. One row with thousands of calls of `like` took minutes.
    #[test]
    fn hostile_handler_with_many_calls_is_refused() {
        // Each subquery doubles the expression in the compiled statement.
        let doubled = |expression: &str, times| {
            let innermost = format!("select {expression} as a from t");
            let select =
                (0..times).fold(innermost, |inner, _| format!("select a + a as a from ({inner})"));
            format!("{TABLE}-- on: a/b\ninsert into t (n) {select};")
        };
        for (expression, times, expected) in [
            ("n like '%1'", 5, "32 calls of `like`"),
            ("n glob '*1'", 5, "32 calls of `like`"),
            ("hex(n)", 9, "512 function calls"),
            ("n || n", 13, "instructions"),
        ] {
            check(&doubled(expression, times - 1)).expect("within the limit");
            check_error(&doubled(expression, times), 3, expected);
        }
    }

    /// A search can't be interrupted within a row, and only queries run in a process that can be killed.
    #[test]
    fn hostile_search_outside_a_query_is_refused() {
        let tables = format!("{TABLE}create virtual table f using fts5(text);\n");
        for search in ["f where f match 'a'", "f where text match 'a'", "f where f = 'a'", "f('a')"]
        {
            let select = format!("select rank from {search};\n");
            check_error(&format!("{tables}create table u as {select}{HANDLER}"), 3, "only queries");
            check_error(
                &format!("{tables}-- on: a/b\ninsert into t (n) {select}"),
                4,
                "only queries",
            );
            check(&format!("{tables}{HANDLER}-- query: q\n{select}")).expect("a query can search");
        }
        check(&format!("{tables}-- on: a/b\ndelete from f where rowid = :n;")).expect("no search");
    }

    /// A chain of 2,500 indexes, each with the previous one as its content, crashed all nodes at the first event.
    #[test]
    fn hostile_index_with_external_content_is_refused() {
        for before in ["", "create table f_content (id);"] {
            for option in ["content = t", "CONTENT='t'", "c = t"] {
                let index = format!("create virtual table f using fts5(id, {option});");
                check_error(&format!("{TABLE}{before}{index}\n{HANDLER}"), 2, "its own text");
            }
        }
    }

    #[test]
    fn hostile_write_behind_an_index_is_refused() {
        let tables = "create virtual table f using fts5(text);";
        check_error(
            &format!("{tables}\n-- on: a/b\ndelete from f_data;"),
            3,
            "may not be modified",
        );
    }

    #[test]
    fn hostile_arguments_of_quadratic_functions_are_refused() {
        let long = |length| format!("printf('%.*c', {length}, 'a')");
        for function in ["instr", "ltrim", "unhex", "json_patch"] {
            let call = format!("{function}({}, {} || 'b')", long(1_000_000), long(50_000));
            check_error(
                &format!("create table u as select {call};\n{TABLE}{HANDLER}"),
                1,
                "too long",
            );
        }
    }

    #[test]
    fn limited_functions_have_their_usual_results() {
        let calls =
            "instr('äb', 'b'), replace('ab', 'a', 1), trim(null, 'a'), json_patch('{}', '[]')";
        let table = r#"create table u (a check (a is '[2,"1b",null,[]]'));"#;
        check(&format!("{table}insert into u values (json_array({calls}));\n{TABLE}{HANDLER}"))
            .expect("equal");
    }

    #[test]
    fn definition_has_tables_handlers_and_queries() {
        let text = format!(
            "{TABLE}-- on: a/b, c/d\ndelete from t;\ninsert into t values (@id, :n);\n\
             -- query: all\nselect * from t;\n\
             -- query: some(least integer = 3, id text)\nselect * from t where n > :least and id = :id"
        );
        let definition = ViewDefinition::parse(&text).expect("valid");
        assert_eq!(definition.schema.len(), 1);
        for (entity_type, event) in [("a", "b"), ("c", "d")] {
            let handlers = &definition.handlers[&entity_type.parse().expect("a type")];
            assert_eq!(handlers[event].len(), 2);
        }
        let parameters = &definition.queries["some"].parameters;
        assert_eq!(parameters[0].default, Some(ViewParameter::Integer(3)));
        assert_eq!((parameters[1].kind, &parameters[1].default), (ParameterKind::Text, &None));
        assert_eq!(definition.queries["all"].parameters, []);
    }

    #[test]
    fn errors_name_the_line() {
        check_error(TABLE, 1, "reads no events");
        check_error(&format!("{TABLE}-- on: a\nselect 1;"), 2, "TYPE/EVENT");
        check_error(&format!("{TABLE}{HANDLER}-- on: a/c"), 4, "no statement");
        check_error(&format!("{TABLE}-- on: a/b\ninsert into u values (1)"), 3, "no such table");
        check_error(&format!("{TABLE}-- on: a/b\nselect * from t"), 3, "insert, update or delete");
        check_error(&format!("{TABLE}-- on: a/b\ninsert into t values (@no, 1)"), 3, "@no");
        let query = |header: &str, sql: &str| format!("{TABLE}{HANDLER}-- query: {header}\n{sql}");
        check_error(&query("q", "select :a"), 5, "not declared");
        check_error(&query("q(a text)", "select 1"), 5, "doesn't use");
        check_error(&query("q(a number)", "select :a"), 4, "not a type");
        check_error(&query("q(a integer = x)", "select :a"), 4, "whole number");
        check_error(&query("q(a text = 'x')", "select :a"), 4, "without quotes");
        check_error(&format!("{TABLE}-- on a/b\n{HANDLER}"), 2, "colon");
        check_error(&format!("{TABLE}-- On: a\n{HANDLER}"), 2, "TYPE/EVENT");
        check_error(&format!("\n\nselect 1\n{HANDLER}"), 3, "no semicolon");
        check_error(&ViewRules::Second.mark(TABLE).expect("a file"), 1, "chooses the rules");
        check_error("insert into sqlite_schema values (@id)", 1, "");
        check_error(&format!("{TABLE}insert into t values (@id, 1);\n{HANDLER}"), 2, "parameters");
        check_error(&query("Q", "select 1"), 4, "can't name");
        check_error(&query("q", "select 1; select 2"), 5, "more than one statement");
        check_error(&query("q", "delete from t"), 5, "can only read");
        check_error(&query("q", "select a.id, b.id from t a, t b"), 5, "two columns");
    }

    #[test]
    fn refusal_names_its_cause() {
        for (sql, cause) in [
            ("PRAGMA foreign_keys = on", "`pragma`"),
            ("begin", "transactions"),
            ("create trigger x after insert on t begin delete from t; end", "triggers"),
            ("create temp table x (a)", "temporary"),
            ("alter table t add column m", "alter or drop"),
            ("create virtual table x using rtree(a, b, c)", "fts5"),
            ("create table stead_x (a)", "`stead_`"),
        ] {
            check_error(&format!("{TABLE}{sql};\n{HANDLER}"), 2, cause);
        }
        check_error(&format!("{TABLE}{HANDLER}create index i on t (n);"), 4, "before the first");
    }

    /// `expected` has the number of statements for `a/b`, and a part of the only warning about a line.
    #[track_caller]
    fn check_reading(rules: ViewRules, text: &str, expected: (usize, &str)) {
        let definition = ViewDefinition::parse(&rules.mark(text).expect("a file")).expect("valid");
        let mut warnings = definition.warnings();
        warnings.retain(|warning| warning != FIRST_RULES_WARNING);
        assert_eq!(warnings.len(), usize::from(!expected.1.is_empty()), "{text}: {warnings:?}");
        assert!(warnings.concat().contains(expected.1), "{text}: {warnings:?}");
        assert_eq!(
            definition.handlers[&"a".parse::<EntityType>().expect("a type")]["b"].len(),
            expected.0,
            "{text}"
        );
    }

    #[test]
    fn misplaced_header_works_or_gets_a_warning() {
        const IGNORED: &str = "line 4: this comment looks like a header";
        for (rest, first, second) in [
            ("/* on: a/c */\ndelete from t;", (2, IGNORED), (1, "is read as the header")),
            (
                "delete from t; -- on: a/c\ndelete from t;",
                (3, IGNORED),
                (2, "is read as the header"),
            ),
            ("delete from t; -- on: a/b", (2, IGNORED), (2, IGNORED)),
            ("delete from t /* on: a/c */;", (2, IGNORED), (2, IGNORED)),
            ("/* query: slow */ delete from t;", (2, IGNORED), (2, IGNORED)),
            ("-- on: a/b, a/b\ndelete from t;", (3, ""), (2, "")),
        ] {
            let text = format!("{TABLE}{HANDLER}{rest}");
            check_reading(ViewRules::First, &text, first);
            check_reading(ViewRules::Second, &text, second);
        }
    }

    #[test]
    fn declaration_with_another_meaning_gets_a_warning() {
        for (sql, warning) in [
            ("create table u (a string);", "line 2: SQLite has no type `string`, so u.a"),
            ("create table u (a varchar(9), b decimal(9, 2), c datetime, d boolean, e);", ""),
            (
                "create table u (a serial primary key);",
                "line 2: SQLite doesn't number the rows in u.a",
            ),
            ("create virtual table u using fts5(a);", ""),
            (
                "create table u (a default CURRENT_TIMESTAMP);",
                "line 2: `current_timestamp` has another",
            ),
            ("create table u (a references t);", "line 2: the foreign keys of u aren't checked"),
            (
                "create table u (a references t (n) on delete cascade); \n-- on: a/c\ndelete from t;",
                "no effect",
            ),
            ("select * from t;", "line 2: this statement has no effect"),
            ("-- query: q\nselect \"nn\" from t;", "line 3: a name in double quotes"),
            ("-- query: q\nselect \"n\", date('now') from t;", ""),
        ] {
            check_reading(ViewRules::Second, &format!("{TABLE}{sql}\n{HANDLER}"), (1, warning));
        }
    }

    #[test]
    fn words_in_a_header_may_be_capitals() {
        let query = "-- QUERY: q(a TEXT = NULL, b Boolean = TRUE, c text = Ann)\nselect :a, :b, :c";
        let definition = parse(&format!("{TABLE}{HANDLER}{query}")).expect("valid");
        let defaults = definition.queries["q"].parameters.iter().map(|one| one.default.clone());
        let expected =
            [ViewParameter::Null, ViewParameter::Boolean(true), ViewParameter::Text("Ann".into())];
        assert_eq!(defaults.collect::<Vec<_>>(), expected.map(Some));
    }

    #[test]
    fn argument_keeps_its_digits_or_is_refused() {
        use ParameterKind::{Integer, Real};
        for (kind, text, expected) in [
            (Integer, "1e3", Some(ViewParameter::Integer(1_000))),
            (Integer, "18446744073709551615", None),
            (Real, "2", Some(ViewParameter::Real(2.0))),
            (Real, "0.50000000000000000001", Some(ViewParameter::Real(0.5))),
            (Real, "9007199254740993", Some(ViewParameter::Integer(9_007_199_254_740_993))),
            (Real, "18446744073709551615", None),
            (Real, "1e999", None),
            (Real, "NaN", None),
        ] {
            assert_eq!(kind.parse(text).ok(), expected, "{text}");
        }
    }

    /// A view must reach nothing but its own tables.
    #[test]
    fn statements_outside_the_view_are_refused() {
        for sql in [
            "attach 'x' as x",
            "pragma journal_mode = delete",
            "create table stead_positions (a)",
            "create temp table x (a)",
            "create trigger x after insert on t begin delete from t; end",
            "begin",
            "vacuum into 'x'",
            "create virtual table x using fts3tokenize(simple)",
        ] {
            let text = format!("{TABLE}{sql};\n{HANDLER}");
            assert!(ViewDefinition::parse(&text).is_err(), "{sql}");
        }
        check_error(&format!("{TABLE}-- on: a/b\ndrop table t"), 3, "alter or drop");
        check_error(&format!("{TABLE}-- on: a/b\nvacuum"), 3, "insert, update or delete");
    }

    /// Such statements would occupy every node.
    #[test]
    fn tables_without_end_are_refused() {
        let numbers = "with recursive n(i) as (select 1 union all select i + 1 from n)";
        for select in
            ["select i from n", "select zeroblob(1000000) as b from n", "select max(i) from n"]
        {
            check_error(&format!("create table x as {numbers} {select};\n{TABLE}{HANDLER}"), 1, "");
        }
    }
}

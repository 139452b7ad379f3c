//! Restricts what the statements of a view may do.

use rusqlite::{
    Connection,
    config::DbConfig,
    hooks::{AuthAction, AuthContext, Authorization},
    limits::Limit,
};

use crate::options::APPLY_BYTES_MAX;

/// The tables in which a copy stores its own state begin with this prefix.
pub const SYSTEM_PREFIX: &str = "stead_";
/// The largest text, blob or row.
const VALUE_BYTES_MAX: i32 = 1 << 20;
/// The longest statement.
const STATEMENT_BYTES_MAX: i32 = 64 << 10;
/// The most columns of a table or result. The time limit isn't checked within a row.
const COLUMNS_MAX: i32 = 100;
/// The longest pattern of `like` and `glob`, which take quadratic time.
const PATTERN_BYTES_MAX: i32 = 200;
/// The module of virtual tables that views can have.
const FULL_TEXT_MODULE: &str = "fts5";
/// Functions that load code or take pointers.
const UNSAFE_FUNCTIONS: [&str; 2] = ["load_extension", "fts3_tokenizer"];

/// The rights of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Create tables and indexes.
    Schema,
    /// Change rows for an event.
    Handler,
    /// Read rows.
    Query,
}

/// Sets the limits of a connection.
pub fn limit(database: &Connection) -> rusqlite::Result<()> {
    for (limit, value) in [
        (Limit::SQLITE_LIMIT_LENGTH, VALUE_BYTES_MAX),
        (Limit::SQLITE_LIMIT_SQL_LENGTH, STATEMENT_BYTES_MAX),
        (Limit::SQLITE_LIMIT_LIKE_PATTERN_LENGTH, PATTERN_BYTES_MAX),
        (Limit::SQLITE_LIMIT_COLUMN, COLUMNS_MAX),
        (Limit::SQLITE_LIMIT_ATTACHED, 0),
        (Limit::SQLITE_LIMIT_WORKER_THREADS, 0),
    ] {
        database.set_limit(limit, value)?;
    }
    // Statements can't write to the tables behind a full-text index.
    database.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    limit_memory(database, APPLY_BYTES_MAX)
}

/// Lowers the limit on SQLite's memory, for all connections of the process. Later calls can't raise it.
pub fn limit_process_memory(bytes_max: u64) -> rusqlite::Result<()> {
    limit_memory(&Connection::open_in_memory()?, bytes_max)
}

/// From a quarter of the limit on, SQLite's caches stop growing.
fn limit_memory(database: &Connection, bytes_max: u64) -> rusqlite::Result<()> {
    let sql = format!("pragma hard_heap_limit = {bytes_max}");
    let bytes_max: i64 = database.query_row(&sql, [], |row| row.get(0))?;
    database.pragma_update(None, "soft_heap_limit", bytes_max / 4)
}

/// Refuses all statements beyond the rights, when they are prepared.
pub fn restrict(database: &mut Connection, access: Access) -> rusqlite::Result<()> {
    database.authorizer(Some(move |context: AuthContext<'_>| {
        match is_allowed(access, &context.action) {
            true => Authorization::Allow,
            false => Authorization::Deny,
        }
    }))
}

/// Allows all statements again.
pub fn lift(database: &mut Connection) -> rusqlite::Result<()> {
    database.authorizer(None::<fn(AuthContext<'_>) -> Authorization>)
}

fn is_allowed(access: Access, action: &AuthAction<'_>) -> bool {
    match action {
        AuthAction::Select | AuthAction::Recursive | AuthAction::Read { .. } => true,
        AuthAction::Function { function_name } => {
            !UNSAFE_FUNCTIONS.iter().any(|name| name.eq_ignore_ascii_case(function_name))
        }
        AuthAction::Insert { table_name }
        | AuthAction::Delete { table_name }
        | AuthAction::Update { table_name, .. } => match access {
            // Creating a table inserts into SQLite's own tables.
            Access::Schema => !is_system_table(table_name),
            Access::Handler => !is_system_table(table_name) && !is_sqlite_table(table_name),
            Access::Query => false,
        },
        AuthAction::CreateTable { table_name } | AuthAction::CreateIndex { table_name, .. } => {
            access == Access::Schema && !is_system_table(table_name)
        }
        AuthAction::CreateView { view_name } => {
            access == Access::Schema && !is_system_table(view_name)
        }
        AuthAction::CreateVtable { module_name, .. } => {
            access == Access::Schema && module_name.eq_ignore_ascii_case(FULL_TEXT_MODULE)
        }
        // Full-text indexes read it.
        AuthAction::Pragma { pragma_name: "data_version", pragma_value: None } => true,
        // Creating an index builds it.
        AuthAction::Reindex { .. } => access == Access::Schema,
        // Attach, detach, pragma, transactions, triggers, temporary and dropped tables, and what is unknown.
        _ => false,
    }
}

fn is_system_table(name: &str) -> bool {
    name.get(..SYSTEM_PREFIX.len()).is_some_and(|prefix| prefix.eq_ignore_ascii_case(SYSTEM_PREFIX))
}

fn is_sqlite_table(name: &str) -> bool {
    name.get(..7).is_some_and(|prefix| prefix.eq_ignore_ascii_case("sqlite_"))
}

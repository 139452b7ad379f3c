//! Queries of a view's database, within limits.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rusqlite::{
    Connection, ErrorCode, OpenFlags, Row, Statement, StatementStatus, types::ValueRef,
};
use stead_api::{ViewError, ViewParameter};

use crate::{
    authorizer::{self, Access},
    definition::{NamedQuery, column_names, parameter_names},
    sql_text::{self, Part},
    statement_size,
    time_limit::TimeLimit,
};

/// How long a query may take.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest result.
const ROWS_MAX: usize = 10_000;
const RESULT_BYTES_MAX: usize = 8 << 20;
/// How many idle connections a view keeps.
const IDLE_CONNECTIONS_MAX: usize = 4;

/// Runs queries of one database, each on a connection of its own.
pub struct QueryRunner {
    path: PathBuf,
    idle: Mutex<Vec<QueryConnection>>,
}

struct QueryConnection {
    connection: Connection,
    time_limit: TimeLimit,
}

impl QueryRunner {
    /// Creates a runner. The database must exist when the first query runs.
    #[must_use]
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), idle: Mutex::default() }
    }

    /// Runs a statement that only reads. Returns the rows as a JSON array of objects. Blocks.
    ///
    /// # Errors
    /// If the statement is refused or fails, or reaches a limit.
    pub fn run(
        &self,
        sql: &str,
        parameters: &[(String, ViewParameter)],
    ) -> Result<Vec<u8>, ViewError> {
        let idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let connection = match idle {
            Some(connection) => connection,
            None => QueryConnection::open(&self.path).map_err(|error| query_error(&error))?,
        };
        let result = connection.run(sql, parameters);
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        // The cached statement of a failed query may hold much memory.
        if idle.len() < IDLE_CONNECTIONS_MAX && result.is_ok() {
            idle.push(connection);
        }
        result
    }
}

impl QueryConnection {
    fn open(path: &Path) -> rusqlite::Result<Self> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let mut connection = Connection::open_with_flags(path, flags)?;
        authorizer::limit(&connection)?;
        authorizer::restrict(&mut connection, Access::Query)?;
        let time_limit = TimeLimit::install(&mut connection, Default::default())?;
        Ok(Self { connection, time_limit })
    }

    fn run(&self, sql: &str, parameters: &[(String, ViewParameter)]) -> Result<Vec<u8>, ViewError> {
        // rusqlite would parse all statements in a recursion.
        let parts = sql_text::split(sql, &[]);
        let parts =
            parts.map_err(|(line, reason)| ViewError::Query(format!("line {line}: {reason}")))?;
        let [Part::Statement { sql, .. }] = parts.as_slice() else {
            return Err(ViewError::Query("a query is a single statement".into()));
        };
        self.time_limit.run(QUERY_TIMEOUT, || {
            let prepared = self.connection.prepare_cached(sql);
            let mut statement = prepared.map_err(|error| query_error(&error))?;
            if statement.column_count() == 0 {
                return Err(ViewError::Query("the statement returns no rows; use `select`".into()));
            }
            // A cached statement was checked before its first run.
            if statement.get_status(StatementStatus::Run) == 0 {
                statement_size::check(&self.connection, &statement, sql)
                    .map_err(|error| query_error(&error))?;
            }
            bind(&mut statement, parameters)?;
            read_rows(&mut statement)
        })
    }
}

fn bind(
    statement: &mut Statement<'_>,
    parameters: &[(String, ViewParameter)],
) -> Result<(), ViewError> {
    let names = parameter_names(statement);
    if let Some((unknown, _)) =
        parameters.iter().find(|(name, _)| !names.iter().any(|used| used.get(1..) == Some(name)))
    {
        return Err(ViewError::Query(format!("the statement has no parameter :{unknown}")));
    }
    for (index, name) in names.iter().enumerate() {
        let given = parameters.iter().find(|(given, _)| name.get(1..) == Some(given));
        let Some((_, value)) = given else {
            return Err(ViewError::Query(format!("the parameter {name} has no value")));
        };
        let index = index + 1;
        let bound = match value {
            ViewParameter::Null => statement.raw_bind_parameter(index, rusqlite::types::Null),
            ViewParameter::Boolean(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Integer(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Real(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Text(value) => statement.raw_bind_parameter(index, value),
        };
        bound.map_err(|error| query_error(&error))?;
    }
    Ok(())
}

fn read_rows(statement: &mut Statement<'_>) -> Result<Vec<u8>, ViewError> {
    let columns = column_names(statement).map_err(ViewError::Query)?;
    let keys: Vec<Vec<u8>> = columns.iter().map(json).collect();
    let (mut result, mut count) = (vec![b'['], 0);
    let mut rows = statement.raw_query();
    while let Some(row) = rows.next().map_err(|error| query_error(&error))? {
        count += 1;
        if count > 1 {
            result.push(b',');
        }
        write_row(row, &keys, &mut result)?;
        if count > ROWS_MAX {
            return Err(too_large());
        }
    }
    result.push(b']');
    Ok(result)
}

fn too_large() -> ViewError {
    ViewError::ResultTooLarge(format!(
        "the result has more than {ROWS_MAX} rows or {RESULT_BYTES_MAX} bytes; select less, for example \
         with `limit`"
    ))
}

fn write_row(row: &Row<'_>, keys: &[Vec<u8>], result: &mut Vec<u8>) -> Result<(), ViewError> {
    result.push(b'{');
    for (index, key) in keys.iter().enumerate() {
        if index > 0 {
            result.push(b',');
        }
        result.extend_from_slice(key);
        result.push(b':');
        let value = row.get_ref(index).map_err(|error| query_error(&error))?;
        result.extend(match value {
            ValueRef::Null => b"null".to_vec(),
            ValueRef::Integer(value) => json(&value),
            // JSON has no infinite numbers; they become null.
            ValueRef::Real(value) => json(&value),
            ValueRef::Text(text) => json(&String::from_utf8_lossy(text)),
            ValueRef::Blob(bytes) => json(&BASE64_STANDARD.encode(bytes)),
        });
        if result.len() > RESULT_BYTES_MAX {
            return Err(too_large());
        }
    }
    result.push(b'}');
    Ok(())
}

fn json(value: &(impl serde::Serialize + ?Sized)) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts and numbers can be written")
}

fn query_error(error: &rusqlite::Error) -> ViewError {
    let text = error.to_string();
    match error.sqlite_error_code() {
        Some(ErrorCode::OperationInterrupted) => {
            ViewError::TimeLimit(u64::try_from(QUERY_TIMEOUT.as_millis()).unwrap_or(u64::MAX))
        }
        Some(ErrorCode::OutOfMemory) => ViewError::Unavailable(format!(
            "the queries of this node need more than {} MiB of memory",
            authorizer::MEMORY_BYTES_MAX >> 20
        )),
        Some(
            ErrorCode::Unknown
            | ErrorCode::TooBig
            | ErrorCode::TypeMismatch
            | ErrorCode::ParameterOutOfRange
            | ErrorCode::AuthorizationForStatementDenied,
        )
        | None => ViewError::Query(text),
        Some(_) => ViewError::Unavailable(format!("the view can't be read: {text}")),
    }
}

impl NamedQuery {
    /// Converts the caller's arguments to the values of the parameters.
    ///
    /// # Errors
    /// If an argument is missing, unknown or malformed.
    pub fn parameters(
        &self,
        arguments: &[(String, String)],
    ) -> Result<Vec<(String, ViewParameter)>, ViewError> {
        let is_known = |name: &str| self.parameters.iter().any(|parameter| parameter.name == name);
        if let Some((name, _)) = arguments.iter().find(|(name, _)| !is_known(name)) {
            let known: Vec<&str> =
                self.parameters.iter().map(|known| known.name.as_str()).collect();
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            let reason = format!("the query has no parameter {name:?}; it has {known}");
            return Err(ViewError::Query(reason));
        }
        let values = self.parameters.iter().map(|parameter| {
            let name = &parameter.name;
            let given = arguments.iter().find(|(given, _)| given == name);
            let value = match (given, &parameter.default) {
                (Some((_, text)), _) => parameter
                    .kind
                    .parse(text)
                    .map_err(|reason| ViewError::Query(format!("{name}: {reason}"))),
                (None, Some(default)) => Ok(default.clone()),
                (None, None) => Err(ViewError::Query(format!("the parameter {name} is missing"))),
            };
            Ok((name.clone(), value?))
        });
        values.collect()
    }
}

//! Queries of a view's database. They run in a [query process](crate::query_worker).

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rusqlite::{Connection, ErrorCode, OpenFlags, Row, Statement, types::ValueRef};
use serde::{Deserialize, Serialize};
use stead_api::{ViewError, ViewParameter};

use crate::{
    authorizer::{self, Access},
    options::ProcessLimits,
    sql_text::{self, Part},
    statement::{column_names, parameter_names},
};

/// The largest result.
const ROWS_MAX: usize = 10_000;

/// A connection that can only read.
pub struct QueryConnection(Connection);

/// Why a query failed.
#[derive(Debug, Serialize, Deserialize)]
pub enum QueryError {
    /// The database is damaged or missing, and has to be built again.
    Damaged(String),
    /// Any other reason.
    Other(ViewError),
}

impl From<ViewError> for QueryError {
    fn from(error: ViewError) -> Self {
        Self::Other(error)
    }
}

impl From<QueryError> for ViewError {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::Damaged(reason) => Self::Unavailable(format!(
                "this node's copy of the view is damaged, and is being built again: {reason}"
            )),
            QueryError::Other(error) => error,
        }
    }
}

impl QueryConnection {
    /// Opens a database.
    ///
    /// # Errors
    /// If the file can't be read.
    pub fn open(path: &Path, limits: ProcessLimits) -> Result<Self, QueryError> {
        let open = || {
            let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
            let mut connection = Connection::open_with_flags(path, flags)?;
            authorizer::limit(&connection)?;
            authorizer::restrict(&mut connection, Access::Query)?;
            Ok(Self(connection))
        };
        open().map_err(|error| match path.try_exists() {
            Ok(false) => QueryError::Damaged("its file is missing".into()),
            Ok(true) | Err(_) => query_error(&error, limits),
        })
    }

    /// Runs a statement without a time limit. Returns the rows as a JSON array of objects.
    ///
    /// # Errors
    /// If the statement is refused or fails, or needs too much memory, or its result is too large.
    pub fn run(
        &self,
        sql: &str,
        parameters: &[(String, ViewParameter)],
        limits: ProcessLimits,
    ) -> Result<Vec<u8>, QueryError> {
        // rusqlite would parse all statements in a recursion.
        let parts = sql_text::split(sql);
        let mut parts =
            parts.map_err(|(line, reason)| refusal(format!("line {line}: {reason}")))?;
        parts.retain(|part| !matches!(part, Part::Comment(_)));
        let [Part::Statement { sql, .. }] = parts.as_slice() else {
            return Err(refusal("a query is a single statement"));
        };
        let mut statement =
            self.0.prepare_cached(sql).map_err(|error| query_error(&error, limits))?;
        if statement.column_count() == 0 {
            return Err(refusal("the statement returns no rows; use `select`"));
        }
        bind(&mut statement, parameters, limits)?;
        read_rows(&mut statement, limits)
    }
}

fn bind(
    statement: &mut Statement<'_>,
    parameters: &[(String, ViewParameter)],
    limits: ProcessLimits,
) -> Result<(), QueryError> {
    let names = parameter_names(statement);
    if let Some((unknown, _)) =
        parameters.iter().find(|(name, _)| !names.iter().any(|used| used.get(1..) == Some(name)))
    {
        return Err(refusal(format!("the statement has no parameter :{unknown}")));
    }
    for (index, name) in names.iter().enumerate() {
        let given = parameters.iter().find(|(given, _)| name.get(1..) == Some(given));
        let Some((_, value)) = given else {
            return Err(refusal(format!("the parameter {name} has no value")));
        };
        let index = index + 1;
        let bound = match value {
            ViewParameter::Null => statement.raw_bind_parameter(index, rusqlite::types::Null),
            ViewParameter::Boolean(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Integer(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Real(value) => statement.raw_bind_parameter(index, value),
            ViewParameter::Text(value) => statement.raw_bind_parameter(index, value),
        };
        bound.map_err(|error| query_error(&error, limits))?;
    }
    Ok(())
}

fn read_rows(statement: &mut Statement<'_>, limits: ProcessLimits) -> Result<Vec<u8>, QueryError> {
    let columns = column_names(statement).map_err(refusal)?;
    let keys: Vec<Vec<u8>> = columns.iter().map(json).collect();
    let (mut result, mut count) = (vec![b'['], 0);
    let mut rows = statement.raw_query();
    while let Some(row) = rows.next().map_err(|error| query_error(&error, limits))? {
        count += 1;
        if count > 1 {
            result.push(b',');
        }
        write_row(row, &keys, &mut result, limits)?;
        if count > ROWS_MAX {
            return Err(too_large(limits));
        }
    }
    result.push(b']');
    Ok(result)
}

fn refusal(reason: impl Into<String>) -> QueryError {
    ViewError::Query(reason.into()).into()
}

fn too_large(limits: ProcessLimits) -> QueryError {
    let reason = format!(
        "the result has more than {ROWS_MAX} rows or {} MiB; select less, for example with `limit`{}",
        limits.result_bytes_max >> 20,
        limits.advice()
    );
    ViewError::ResultTooLarge(reason).into()
}

fn write_row(
    row: &Row<'_>,
    keys: &[Vec<u8>],
    result: &mut Vec<u8>,
    limits: ProcessLimits,
) -> Result<(), QueryError> {
    result.push(b'{');
    for (index, key) in keys.iter().enumerate() {
        if index > 0 {
            result.push(b',');
        }
        result.extend_from_slice(key);
        result.push(b':');
        let value = row.get_ref(index).map_err(|error| query_error(&error, limits))?;
        result.extend(match value {
            ValueRef::Null => b"null".to_vec(),
            ValueRef::Integer(value) => json(&value),
            ValueRef::Real(value) if value.is_infinite() => {
                let column = String::from_utf8_lossy(key);
                return Err(refusal(format!(
                    "the column {column} has an infinite number, which JSON lacks; select it with `cast(… as text)`"
                )));
            }
            ValueRef::Real(value) => json(&value),
            ValueRef::Text(text) => json(&String::from_utf8_lossy(text)),
            ValueRef::Blob(bytes) => json(&BASE64_STANDARD.encode(bytes)),
        });
        if result.len() as u64 > limits.result_bytes_max {
            return Err(too_large(limits));
        }
    }
    result.push(b'}');
    Ok(())
}

fn json(value: &(impl serde::Serialize + ?Sized)) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts and numbers can be written")
}

fn query_error(error: &rusqlite::Error, limits: ProcessLimits) -> QueryError {
    let text = error.to_string();
    match error.sqlite_error_code() {
        Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => QueryError::Damaged(text),
        Some(ErrorCode::OutOfMemory) => refusal(format!(
            "the query needs more than {} MiB of memory; use fewer or smaller values{}",
            limits.sqlite_bytes_max >> 20,
            limits.advice()
        )),
        Some(ErrorCode::AuthorizationForStatementDenied) => {
            refusal(format!("{text}: a query can only read the tables of its view"))
        }
        Some(
            ErrorCode::Unknown
            | ErrorCode::TooBig
            | ErrorCode::TypeMismatch
            | ErrorCode::ParameterOutOfRange,
        )
        | None => refusal(text),
        Some(ErrorCode::DiskFull) => {
            ViewError::Unavailable("the disk for the query's temporary files is full".into()).into()
        }
        Some(_) => ViewError::Unavailable(format!("the view can't be read: {text}")).into(),
    }
}

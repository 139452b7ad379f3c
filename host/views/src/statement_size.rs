//! Limits the work that a statement does for one row, because SQLite checks the [time limit](crate::time_limit) only between rows.
//!
//! Instructions and function calls are counted in the compiled statement. SQLite copies the expressions of subqueries and generated columns, so a
//! short text can have many calls.

use rusqlite::{Connection, Error, Statement, ffi};

/// The most instructions. Operators such as `||` are instructions, and take long with large values.
const INSTRUCTIONS_MAX: usize = 25_000;
/// The most calls of all functions.
const CALLS_MAX: usize = 500;
/// The most calls of `like` and `glob`, which take quadratic time. The other
/// [quadratic functions](crate::quadratic_functions) are replaced by wrappers. A wrapper of `like` or `glob` could use no index.
const PATTERN_CALLS_MAX: usize = 20;

/// Fails if a statement is too large, or searches a full-text index. `sql` is the statement's text.
pub fn check(
    connection: &Connection,
    statement: &Statement<'_>,
    sql: &str,
) -> rusqlite::Result<()> {
    // A statement that begins with `explain` is only compiled. A second `explain` would be a syntax error.
    if statement.is_explain() != 0 {
        return Ok(());
    }
    let mut program = connection.prepare(&format!("explain {sql}"))?;
    let mut instructions = program.raw_query();
    let (mut count, mut calls, mut pattern_calls) = (0, 0, 0);
    while let Some(instruction) = instructions.next()? {
        count += 1;
        let operand = instruction.get_ref("p4")?.as_str().unwrap_or_default();
        match instruction.get_ref("opcode")?.as_str()? {
            "Function" | "PureFunc" | "AggStep" => {
                calls += 1;
                pattern_calls +=
                    usize::from(operand.starts_with("like(") || operand.starts_with("glob("));
            }
            // The plan of a full-text index has an `M` for each `match`. Matching and ranking one row can take hours.
            "VFilter" if operand.contains('M') => {
                return Err(refusal(
                    "only queries can search a full-text index; find its rows by `rowid`".into(),
                ));
            }
            _ => {}
        }
    }
    check_count("calls of `like` and `glob`", pattern_calls, PATTERN_CALLS_MAX)?;
    check_count("function calls", calls, CALLS_MAX)?;
    check_count("instructions", count, INSTRUCTIONS_MAX)
}

fn check_count(what: &str, count: usize, count_max: usize) -> rusqlite::Result<()> {
    if count <= count_max {
        return Ok(());
    }
    Err(refusal(format!(
        "the compiled statement has {count} {what}, and may have {count_max}; simplify it"
    )))
}

fn refusal(reason: String) -> Error {
    Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_TOOBIG), Some(reason))
}

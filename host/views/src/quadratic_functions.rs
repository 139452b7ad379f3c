//! Limits the SQL functions whose time grows with the product of the sizes of two arguments.
//!
//! SQLite can't interrupt a function, and one such call could take minutes. So each function is replaced by a wrapper. The
//! wrapper checks the sizes and the time limit, and calls the original on a second connection.

use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::{
    Connection, Error, ffi,
    functions::{Context, FunctionFlags, SubType},
    params_from_iter,
    types::Value,
};

use crate::authorizer;

/// The largest product of the sizes of the first two arguments, in bytes.
const SIZE_PRODUCT_MAX: usize = 200 << 20;
/// Marks a text as JSON, so that other JSON functions don't quote it.
const JSON: SubType = Some(b'J' as _);
/// The functions, each with the number of its arguments and the subtype of its result.
const FUNCTIONS: [(&str, u8, SubType); 8] = [
    ("instr", 2, None),
    ("replace", 3, None),
    ("trim", 2, None),
    ("ltrim", 2, None),
    ("rtrim", 2, None),
    ("unhex", 2, None),
    ("json_patch", 2, JSON),
    ("jsonb_patch", 2, None),
];

/// Replaces the functions of a connection. They fail when `is_over` says that the statement's time is up.
pub fn limit(
    connection: &Connection,
    is_over: impl Fn() -> bool + Clone + Send + 'static,
) -> rusqlite::Result<()> {
    let originals = Connection::open_in_memory()?;
    authorizer::limit(&originals)?;
    let originals = Arc::new(Mutex::new(originals));
    for (name, count, subtype) in FUNCTIONS {
        let sql = format!("select {name}({})", vec!["?"; count.into()].join(", "));
        let (originals, is_over) = (Arc::clone(&originals), is_over.clone());
        let mut flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
        flags.set(FunctionFlags::SQLITE_RESULT_SUBTYPE, subtype.is_some());
        connection.create_scalar_function(name, count.into(), flags, move |call| {
            if is_over() {
                return Err(Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_INTERRUPT), None));
            }
            check_sizes(name, call)?;
            let arguments = (0..call.len()).map(|nth| call.get_raw(nth));
            let originals = originals.lock();
            let result: Value = originals
                .prepare_cached(&sql)?
                .query_row(params_from_iter(arguments), |row| row.get(0))?;
            Ok((result, subtype))
        })?;
    }
    Ok(())
}

fn check_sizes(name: &str, call: &Context<'_>) -> rusqlite::Result<()> {
    let [first, second] = [0, 1].map(|nth| call.get_raw(nth).as_bytes().map_or(0, <[u8]>::len));
    if first.saturating_mul(second) <= SIZE_PRODUCT_MAX {
        return Ok(());
    }
    let reason = format!("{name}: arguments of {first} and {second} bytes would take too long");
    Err(Error::UserFunctionError(reason.into()))
}

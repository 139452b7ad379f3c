//! Refuses an event if SQLite rounds one of its numbers on the way into a column.
//!
//! A number that fits no type of SQLite is bound as a text. An `integer` column, arithmetic and the JSON functions
//! still convert that text to a real number. So triggers show the guard each value that is stored for such an event. A
//! `real` column is approximate by its declaration, and isn't checked.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;
use rusqlite::{Connection, Error, functions::FunctionFlags, types::ValueRef};
use stead_api::ViewParameter;

use crate::declarations::{self, Affinity, Column};

const FUNCTION: &str = "stead_check_digits";
/// An integer overflows to a real number of at least this size: 2^63.
const OVERFLOW_MIN: f64 = 9_223_372_036_854_775_808.0;
/// SQLite stores a rounded fraction as an integer if the fraction is that large. Smaller integers are too common to tell.
const ROUNDED_INTEGER_MIN: u64 = 1_000_000_000_000_000;

/// The triggers of a connection. They exist in its temporary schema, and cost time for each row.
pub struct NumberGuard(Arc<Mutex<Option<EventNumbers>>>);

/// The numbers of the event that is being applied.
#[derive(Default)]
struct EventNumbers {
    /// The text of the numbers that fit no type, and their [leading digits](leading_digits).
    texts: HashSet<String>,
    rounded: HashSet<String>,
    /// The other numbers.
    integers: HashSet<i64>,
    real_bits: HashSet<u64>,
}

impl NumberGuard {
    /// Creates the triggers. No transaction may be open, because a rollback would remove them.
    pub fn install(connection: &mut Connection) -> rusqlite::Result<Self> {
        let current = Arc::<Mutex<Option<EventNumbers>>>::default();
        let mut columns = declarations::columns(connection)?;
        columns.retain(|column| column.affinity() != Affinity::Real);
        let triggers = triggers(&columns);
        let numbers = Arc::clone(&current);
        connection.create_scalar_function(
            FUNCTION,
            2,
            FunctionFlags::SQLITE_UTF8,
            move |call| {
                let numbers = numbers.lock();
                let column = columns.get(call.get::<u32>(0)? as usize);
                match numbers.as_ref().zip(column) {
                    Some((numbers, column)) if numbers.is_rounded(call.get_raw(1), column) => {
                        Err(refusal(column))
                    }
                    _ => Ok(true),
                }
            },
        )?;
        let transaction = connection.transaction()?;
        triggers.iter().try_for_each(|sql| transaction.execute_batch(sql))?;
        transaction.commit()?;
        Ok(Self(current))
    }

    /// Runs the statements for an event with these numbers.
    pub fn run<T>(&self, numbers: &[&str], statements: impl FnOnce() -> T) -> T {
        let set = |numbers| *self.0.lock() = numbers;
        set(Some(EventNumbers::new(numbers)));
        let result = statements();
        set(None);
        result
    }
}

fn triggers(columns: &[Column]) -> Vec<String> {
    let quoted = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let triggers = columns.iter().enumerate().map(|(index, column)| {
        let (table, name) = (quoted(&column.table), quoted(&column.name));
        let check = format!("begin select {FUNCTION}({index}, new.{name}); end");
        format!(
            "create temp trigger stead_insert_{index} after insert on main.{table} {check};
            create temp trigger stead_update_{index} after update on main.{table}
                when new.{name} is not old.{name} {check};"
        )
    });
    triggers.collect()
}

fn refusal(Column { table, name, .. }: &Column) -> Error {
    let reason = format!(
        "a number would lose digits in {table}.{name}; store `:FIELD` unchanged in a `text` column, or declare the \
         column as `real` to allow rounding"
    );
    Error::UserFunctionError(reason.into())
}

impl EventNumbers {
    fn new(texts: &[&str]) -> Self {
        let mut numbers = Self::default();
        for text in texts {
            match ViewParameter::of_number(text) {
                ViewParameter::Integer(integer) => {
                    // SQLite's JSON functions read such an integer as a real number.
                    if text.contains(['.', 'e', 'E']) {
                        numbers.rounded.extend(text.parse().map(leading_digits));
                    }
                    numbers.integers.insert(integer)
                }
                ViewParameter::Real(real) => numbers.real_bits.insert(real.to_bits()),
                _ => {
                    numbers.rounded.extend(text.parse().map(leading_digits));
                    numbers.texts.insert((*text).to_owned())
                }
            };
        }
        numbers
    }

    fn is_rounded(&self, value: ValueRef<'_>, column: &Column) -> bool {
        let has_texts = !self.rounded.is_empty();
        let is_rounded = |real: f64, may_overflow: bool| {
            !self.real_bits.contains(&real.to_bits())
                && (may_overflow && real.abs() >= OVERFLOW_MIN
                    || self.rounded.contains(&leading_digits(real)))
        };
        match value {
            ValueRef::Real(real) => {
                is_rounded(real, has_texts || column.affinity() == Affinity::Integer)
            }
            ValueRef::Integer(integer) => {
                // `cast` returns the limits for all larger numbers.
                let is_limit = integer == i64::MAX || integer == i64::MIN;
                has_texts
                    && integer.unsigned_abs() >= ROUNDED_INTEGER_MIN
                    && !self.integers.contains(&integer)
                    && (is_limit || is_rounded(integer as f64, false))
            }
            // SQLite prints each real number with a point.
            ValueRef::Text(text) => std::str::from_utf8(text).is_ok_and(|text| {
                has_texts
                    && text.contains('.')
                    && !self.texts.contains(text)
                    && text.parse().is_ok_and(|real| is_rounded(real, true))
            }),
            ValueRef::Null | ValueRef::Blob(_) => false,
        }
    }
}

/// The first 15 digits of a number. They survive each conversion in SQLite.
fn leading_digits(real: f64) -> String {
    format!("{:.14e}", real.abs())
}

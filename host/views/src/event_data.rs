//! The data of an event, as the statements of a view see it.

use std::collections::BTreeMap;

use rusqlite::{Statement, types::ValueRef};
use serde_json::{Value, value::RawValue};
use stead_api::ViewParameter;

use crate::rules::ViewRules;

/// A real number keeps all digits of a shorter number.
const LONG_NUMBER_DIGITS_MIN: usize = 16;

/// The parsed data of an event.
pub struct EventData<'a> {
    body: &'a [u8],
    /// `None` if the data is not JSON.
    json: Option<Value>,
    /// The text of the fields, if the data has a long number.
    raw_fields: BTreeMap<String, &'a RawValue>,
    /// All numbers in the data, if one is long.
    numbers: Vec<&'a str>,
}

impl<'a> EventData<'a> {
    pub fn parse(body: &'a [u8], rules: ViewRules) -> Self {
        let is_second = rules == ViewRules::Second;
        // An event without fields may have no data at all.
        let body = if is_second && body.is_empty() { b"{}" } else { body };
        let json: Option<Value> = serde_json::from_slice(body).ok();
        let mut data = Self { body, json, raw_fields: BTreeMap::new(), numbers: Vec::new() };
        if is_second && data.json.is_some() && numbers(body).any(is_long) {
            data.raw_fields = serde_json::from_slice(body).unwrap_or_default();
            data.numbers = numbers(body).collect();
        }
        data
    }

    pub fn is_json(&self) -> bool {
        self.json.is_some()
    }

    /// The numbers in the data, if SQLite could round one of them. Otherwise the list is empty.
    pub fn numbers_at_risk(&self) -> &[&'a str] {
        &self.numbers
    }

    /// The whole data. JSON is text.
    pub fn whole(&self) -> ValueRef<'_> {
        if self.is_json() { ValueRef::Text(self.body) } else { ValueRef::Blob(self.body) }
    }

    /// Binds a field, converted as SQLite's JSON functions do. But a number that SQLite would round is its text.
    pub fn bind_field(
        &self,
        statement: &mut Statement<'_>,
        index: usize,
        name: &str,
    ) -> rusqlite::Result<()> {
        let raw = self.raw_fields.get(name).map(|raw| raw.get());
        let long = raw.filter(|raw| numbers(raw.as_bytes()).any(is_long));
        let value = self.json.as_ref().and_then(|json| json.get(name)).unwrap_or(&Value::Null);
        let nested;
        let value = match (value, long) {
            (Value::Number(_), Some(text)) => match ViewParameter::of_number(text) {
                ViewParameter::Integer(number) => ValueRef::Integer(number),
                ViewParameter::Real(number) => ValueRef::Real(number),
                _ => ValueRef::Text(text.as_bytes()),
            },
            (_, Some(text)) => ValueRef::Text(text.as_bytes()),
            (Value::Null, None) => ValueRef::Null,
            (Value::Bool(value), None) => ValueRef::Integer((*value).into()),
            (Value::Number(number), None) => match number.as_i64() {
                Some(number) => ValueRef::Integer(number),
                None => number.as_f64().map_or(ValueRef::Null, ValueRef::Real),
            },
            (Value::String(text), None) => ValueRef::Text(text.as_bytes()),
            (Value::Array(_) | Value::Object(_), None) => {
                nested = value.to_string();
                ValueRef::Text(nested.as_bytes())
            }
        };
        statement.raw_bind_parameter(index, value)
    }
}

/// Whether a number has many digits, or is so small that it may become zero.
fn is_long(number: &str) -> bool {
    let exponent = number.split_once(['e', 'E']).map_or("", |(_, exponent)| exponent);
    number.bytes().filter(u8::is_ascii_digit).count() >= LONG_NUMBER_DIGITS_MIN
        || exponent.starts_with('-') && exponent.len() > 3
}

/// The numbers in valid JSON.
fn numbers(mut json: &[u8]) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            let start = json.iter().position(|byte| matches!(byte, b'"' | b'-' | b'0'..=b'9'))?;
            let rest = json.get(start..)?;
            if let Some(string) = rest.strip_prefix(b"\"") {
                let mut is_escaped = false;
                let end = string.iter().position(|byte| {
                    let is_end = *byte == b'"' && !is_escaped;
                    is_escaped = *byte == b'\\' && !is_escaped;
                    is_end
                })?;
                json = string.get(end + 1..)?;
                continue;
            }
            let is_part =
                |byte: &&u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E');
            let number;
            (number, json) = rest.split_at(rest.iter().take_while(is_part).count());
            return std::str::from_utf8(number).ok();
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digits_in_strings_are_no_numbers() {
        let json = br#"{"a1": "\\", "b\"2": [-1.5e+3, true, "3"], "c":4}"#;
        assert_eq!(numbers(json).collect::<Vec<_>>(), ["-1.5e+3", "4"]);
    }
}

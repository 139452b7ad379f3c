//! The canonical text of a JSON value, by which collections compare values.

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde_json::{Error, value::RawValue};

/// The deepest nesting of a value. Readers have limits of their own, and get it inside other objects.
const DEPTH_MAX: usize = 64;

/// The value without whitespace and optional escapes, and with sorted members. Numbers keep their digits.
pub(crate) fn canonical(value: &RawValue) -> Result<String, Error> {
    let mut text = String::with_capacity(value.get().len());
    write(value, 0, &mut text)?;
    Ok(text)
}

fn write(value: &RawValue, depth: usize, text: &mut String) -> Result<(), Error> {
    let json = value.get();
    match json.as_bytes().first() {
        Some(b'[' | b'{') if depth >= DEPTH_MAX => {
            return Err(Error::custom(format!("a value may have {DEPTH_MAX} levels of nesting")));
        }
        Some(b'[') => {
            text.push('[');
            for (nth, item) in serde_json::from_str::<Vec<&RawValue>>(json)?.iter().enumerate() {
                text.extend((nth > 0).then_some(','));
                write(item, depth + 1, text)?;
            }
            text.push(']');
        }
        Some(b'{') => {
            text.push('{');
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(json)?;
            for (nth, (name, member)) in members.iter().enumerate() {
                text.extend((nth > 0).then_some(','));
                text.push_str(&serde_json::to_string(name)?);
                text.push(':');
                write(member, depth + 1, text)?;
            }
            text.push('}');
        }
        Some(b'"') => {
            text.push_str(&serde_json::to_string(&serde_json::from_str::<String>(json)?)?)
        }
        _ => text.push_str(json),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &str) -> Result<String, Error> {
        canonical(serde_json::from_str(json)?)
    }

    #[test]
    fn spellings_of_a_value_have_one_text() {
        let text = check("{ \"b\": [1 ,\n\"\\u00e9\"], \"a\": 9007199254740993 }").expect("valid");
        assert_eq!(text, r#"{"a":9007199254740993,"b":[1,"é"]}"#);
    }

    #[test]
    fn json_that_readers_cannot_parse_is_refused() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(check(&nested(64)).is_ok());
        for json in [r#""\ud83d""#, &nested(65), &nested(5_000)] {
            assert!(check(json).is_err(), "{json}");
        }
    }
}

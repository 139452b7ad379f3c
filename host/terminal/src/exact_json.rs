//! JSON whose numbers keep their digits. `serde_json::Value` rounds them to 64 bits.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, value::RawValue};

/// Deeper arrays and objects stay text, which bounds the recursion.
const DEPTH_MAX: usize = 128;

/// A JSON value with users' data. It can be read only from JSON text.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(untagged)]
pub enum ExactJson {
    /// `null`.
    #[default]
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<ExactJson>),
    /// An object, sorted by name.
    Object(BTreeMap<String, ExactJson>),
    /// A number, as it was written. Also what Rust can't hold: deep nesting, and half a surrogate pair.
    Text(Box<RawValue>),
}

impl ExactJson {
    /// Parses one JSON value.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// Creates an object.
    pub fn object<const N: usize>(members: [(&str, Self); N]) -> Self {
        Self::Object(members.map(|(name, value)| (name.to_owned(), value)).into())
    }

    /// The text, if the value is a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// The number, if the value is an integer that fits.
    pub fn as_u64(&self) -> Option<u64> {
        if let Self::Text(text) = self { text.get().parse().ok() } else { None }
    }

    fn from_raw(raw: &RawValue, depth: usize) -> Self {
        let text = raw.get();
        let nested = |raw: &RawValue| Self::from_raw(raw, depth + 1);
        let parsed = match text.bytes().next() {
            Some(b'[') if depth < DEPTH_MAX => serde_json::from_str::<Vec<&RawValue>>(text)
                .map(|items| Self::Array(items.into_iter().map(nested).collect())),
            Some(b'{') if depth < DEPTH_MAX => {
                serde_json::from_str::<BTreeMap<String, &RawValue>>(text).map(|members| {
                    Self::Object(
                        members.into_iter().map(|(name, raw)| (name, nested(raw))).collect(),
                    )
                })
            }
            Some(b'"') => serde_json::from_str(text).map(Self::String),
            Some(b't' | b'f') => serde_json::from_str(text).map(Self::Bool),
            Some(b'n') => Ok(Self::Null),
            _ => return Self::Text(raw.to_owned()),
        };
        parsed.unwrap_or_else(|_| Self::Text(raw.to_owned()))
    }
}

impl<'de> Deserialize<'de> for ExactJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_raw(&Box::<RawValue>::deserialize(deserializer)?, 0))
    }
}

impl From<Value> for ExactJson {
    fn from(value: Value) -> Self {
        Self::parse(value.to_string().as_bytes()).unwrap_or_default()
    }
}

/// `{:#}` indents.
impl fmt::Display for ExactJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let write =
            if f.alternate() { serde_json::to_string_pretty } else { serde_json::to_string };
        f.write_str(&write(self).map_err(|_| fmt::Error)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_written_as_it_was_read() {
        let deep = format!("{}1.10{}", "[".repeat(5_000), "]".repeat(5_000));
        for text in [
            r#"{"a":[12345678901234567.89,340282366920938463463374607431768211455,1e999,-0]}"#,
            r#"[null,true,"é\n","\ud800",{}]"#,
            &deep,
        ] {
            assert_eq!(ExactJson::parse(text.as_bytes()).expect("JSON").to_string(), text);
        }
        let indented = format!("{:#}", ExactJson::parse(b" [ 1.50 ] ").expect("JSON"));
        assert_eq!(indented, "[\n  1.50\n]");
    }
}

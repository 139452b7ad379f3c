//! Builds JSON text from parts. Entities' bodies are inserted unchanged, so that large numbers
//! and the order of fields survive.

use std::fmt;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::value::RawValue;
use stead_model::text_encoding::{is_utf16, without_byte_order_mark};

/// Writes one JSON object, field by field.
#[derive(Debug)]
pub struct ObjectWriter {
    text: Vec<u8>,
    is_empty: bool,
}

impl ObjectWriter {
    /// An object without fields.
    pub fn new() -> Self {
        Self { text: vec![b'{'], is_empty: true }
    }

    /// Continues an object, given as valid JSON text. `is_empty` says whether it has no fields.
    /// Returns `None` if the text is not an object.
    pub fn append_to(object: &[u8], is_empty: bool) -> Option<Self> {
        let inner = object.trim_ascii().strip_suffix(b"}")?;
        inner.starts_with(b"{").then(|| Self { text: inner.to_vec(), is_empty })
    }

    /// Adds a field.
    pub fn field(&mut self, name: &str, value: &(impl Serialize + ?Sized)) -> &mut Self {
        self.name(name);
        append(&mut self.text, value);
        self
    }

    /// Adds a field whose value is valid JSON text.
    pub fn raw(&mut self, name: &str, value: &[u8]) -> &mut Self {
        self.name(name);
        self.text.extend_from_slice(value);
        self
    }

    fn name(&mut self, name: &str) {
        if !std::mem::replace(&mut self.is_empty, false) {
            self.text.push(b',');
        }
        append(&mut self.text, name);
        self.text.push(b':');
    }

    /// The text.
    pub fn finish(mut self) -> Vec<u8> {
        self.text.push(b'}');
        self.text
    }
}

/// An entity's bytes: as JSON on one line if `prefer_json` and they are valid JSON, else in base64.
pub fn json_or_base64(bytes: &[u8], prefer_json: bool) -> (Option<Box<RawValue>>, Option<String>) {
    if !prefer_json || check(bytes).is_err() {
        return (None, Some(BASE64_STANDARD.encode(bytes)));
    }
    // Valid JSON has line breaks only between tokens, where a space is equivalent.
    let one_line = String::from_utf8_lossy(bytes).replace(['\n', '\r'], " ");
    (Some(RawValue::from_string(one_line).expect("it was checked")), None)
}

/// Serializes a value.
pub fn to_vec(value: &(impl Serialize + ?Sized)) -> Vec<u8> {
    let mut text = Vec::with_capacity(128);
    append(&mut text, value);
    text
}

fn append(text: &mut Vec<u8>, value: &(impl Serialize + ?Sized)) {
    serde_json::to_writer(text, value).expect("the keys are strings and a vector can always grow");
}

/// Why and where text is not valid JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JsonError {
    /// The reason.
    pub reason: String,
    /// The line, from 1.
    pub line: usize,
    /// The column in bytes.
    pub column: usize,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at line {} column {}", self.reason, self.line, self.column)
    }
}

impl From<serde_json::Error> for JsonError {
    fn from(error: serde_json::Error) -> Self {
        let (line, column) = (error.line(), error.column());
        let mut reason = error.to_string();
        // The position has fields of its own.
        if let Some(end) = reason.rfind(" at line ") {
            reason.truncate(end);
        }
        Self { reason, line, column }
    }
}

/// Parses a request's body, which may begin with a byte order mark.
pub fn parse<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, JsonError> {
    check_not_utf16(bytes)?;
    Ok(serde_json::from_slice(without_byte_order_mark(bytes))?)
}

/// The parser would only report an unexpected character.
fn check_not_utf16(bytes: &[u8]) -> Result<(), JsonError> {
    match is_utf16(bytes) {
        true => Err(JsonError { reason: "it is UTF-16, not UTF-8".into(), line: 1, column: 1 }),
        false => Ok(()),
    }
}

/// Checks that bytes are one JSON value.
pub fn check(bytes: &[u8]) -> Result<(), JsonError> {
    check_not_utf16(bytes)?;
    // serde_json doesn't check that ignored strings are UTF-8.
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let before = bytes.get(..error.valid_up_to()).unwrap_or_default();
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        let column = before.iter().rev().take_while(|byte| **byte != b'\n').count() + 1;
        JsonError { reason: "it is not UTF-8".into(), line, column }
    })?;
    Ok(serde_json::from_str::<IgnoredAny>(text).map(|_| ())?)
}

/// Whether valid JSON has more than `depth_max` levels of arrays and objects.
pub fn is_deeper_than(json: &[u8], depth_max: usize) -> bool {
    if json.len() <= 2 * depth_max {
        return false;
    }
    let (mut bytes, mut depth, mut is_in_string) = (json.iter(), 0_usize, false);
    while depth <= depth_max
        && let Some(byte) = bytes.next()
    {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_in_string = !is_in_string,
            b'[' | b'{' if !is_in_string => depth += 1,
            b']' | b'}' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    depth > depth_max
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_mark_is_ignored_and_utf16_is_named() {
        assert_eq!(parse::<Vec<u8>>(b"\xef\xbb\xbf[1]"), Ok(vec![1]));
        for error in [parse::<IgnoredAny>(b"\xff\xfe1\0").map(drop), check(b"1\0")] {
            assert!(error.expect_err("not UTF-8").reason.contains("UTF-16"));
        }
    }

    #[test]
    fn fields_are_appended_to_an_object() {
        let mut object = ObjectWriter::append_to(b" {\"a\": 1e400 } ", false).expect("an object");
        object.field("b", "\"").raw("c", b"[0]");
        assert_eq!(object.finish(), br#"{"a": 1e400 ,"b":"\"","c":[0]}"#);
        assert!(ObjectWriter::append_to(b"[]", true).is_none());
        assert!(ObjectWriter::append_to(b"", true).is_none());
        assert!(ObjectWriter::append_to(b"}", true).is_none());
        let mut object = ObjectWriter::append_to(b"{ }", true).expect("an object");
        object.field("b", &1);
        assert_eq!(object.finish(), br#"{ "b":1}"#);
    }

    #[test]
    fn json_body_is_written_on_one_line() {
        let json = json_or_base64(b"{\n\t\"x\\n\": 1\r\n}", true);
        assert_eq!(to_vec(&json), b"[{ \t\"x\\n\": 1  },null]");
        assert_eq!(to_vec(&json_or_base64(b"1", false)), b"[null,\"MQ==\"]");
    }

    #[test]
    fn json_error_has_reason_and_position() {
        let fault = |bytes: &[u8]| check(bytes).expect_err("no JSON").to_string();
        assert_eq!(fault(b"{\"a\":\n tru}"), "expected ident at line 2 column 5");
        assert_eq!(fault(b"[\n\"\xff\"]"), "it is not UTF-8 at line 2 column 2");
        assert_eq!(fault(b"\xff"), "it is not UTF-8 at line 1 column 1");
    }
}

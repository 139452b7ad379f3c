//! Access to the fields of JSON text. Values stay text, so numbers keep their digits.

use std::{borrow::Cow, fmt, str::FromStr};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

use crate::format::Unusable;

/// A valid JSON value. If it is an object, its members are indexed.
#[derive(Debug)]
pub struct Document<'a> {
    text: &'a str,
    members: Vec<(Cow<'a, str>, &'a RawValue)>,
}

impl<'a> Document<'a> {
    /// Checks and indexes a payload. A byte order mark is ignored.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Unusable> {
        let invalid = |cause: &dyn fmt::Display| Unusable(format!("the data is not JSON: {cause}"));
        let text = std::str::from_utf8(bytes).map_err(|error| invalid(&error))?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let members = match text.trim_ascii_start().starts_with('{') {
            true => serde_json::from_str(text).map(|Members(members)| members),
            false => serde_json::from_str::<&RawValue>(text).map(|_| Vec::new()),
        };
        Ok(Self { text, members: members.map_err(|error| invalid(&error))? })
    }

    /// The whole value.
    pub fn text(&self) -> &'a str {
        self.text
    }

    /// A member. Of two members with one name the last counts, as in most parsers.
    pub fn member(&self, name: &str) -> Option<&'a RawValue> {
        self.members.iter().rev().find(|(member, _)| member == name).map(|(_, value)| *value)
    }

    /// The value at a path.
    pub fn get(&self, path: &Path) -> Option<&'a RawValue> {
        let (first, rest) = path.steps.split_first()?;
        let start = match self.members.is_empty() {
            true => child(self.text.trim_ascii_start(), first),
            false => self.member(first),
        };
        rest.iter().try_fold(start?, |value, step| child(value.get(), step))
    }
}

fn child<'a>(text: &'a str, step: &str) -> Option<&'a RawValue> {
    match text.starts_with('[') {
        true => {
            let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
            items.get(step.parse::<usize>().ok()?).copied()
        }
        false => Document::parse(text.as_bytes()).ok()?.member(step),
    }
}

/// The content of a string, or the text of a number or boolean. Other values have none.
pub fn text(value: &RawValue) -> Option<Cow<'_, str>> {
    match value.get().as_bytes().first()? {
        b'"' => serde_json::from_str(value.get()).ok().map(|Text(text)| text),
        b'{' | b'[' | b'n' => None,
        _ => Some(value.get().into()),
    }
}

/// The JSON of a string.
pub fn quote(text: &str) -> String {
    serde_json::to_string(text).expect("a string is JSON")
}

/// A string that is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

struct Members<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::with_capacity(16)))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((Text(name), value)) = map.next_entry()? {
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// Names of members and indexes of arrays: `items.0.price`. A backslash makes the next character part of a name.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Path {
    text: String,
    steps: Vec<String>,
}

impl Path {
    /// The name of the outermost member.
    pub fn first_step(&self) -> Option<&str> {
        self.steps.first().map(String::as_str)
    }
}

/// The text is not a [`Path`].
#[derive(Debug, thiserror::Error)]
#[error("invalid path {0:?}: expected names with dots between them, as in items.0.price")]
pub struct InvalidPath(String);

impl FromStr for Path {
    type Err = InvalidPath;

    fn from_str(text: &str) -> Result<Self, InvalidPath> {
        let invalid = || InvalidPath(text.into());
        let (mut steps, mut step, mut characters) = (Vec::new(), String::new(), text.chars());
        while let Some(character) = characters.next() {
            match character {
                '.' => steps.push(std::mem::take(&mut step)),
                '\\' => step.push(characters.next().ok_or_else(invalid)?),
                _ => step.push(character),
            }
        }
        steps.push(step);
        match steps.iter().any(String::is_empty) {
            true => Err(invalid()),
            false => Ok(Self { text: text.into(), steps }),
        }
    }
}

impl TryFrom<String> for Path {
    type Error = InvalidPath;

    fn try_from(text: String) -> Result<Self, InvalidPath> {
        text.parse()
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(json: &str, path: &str) -> Option<String> {
        let document = Document::parse(json.as_bytes()).expect("JSON");
        text(document.get(&path.parse().expect("a path"))?).map(Cow::into_owned)
    }

    #[test]
    fn paths_reach_exact_values() {
        for (json, path, value) in [
            (r#"{"n": 98765432109876543210.10}"#, "n", Some("98765432109876543210.10")),
            (r#"{"a": {"b": [1, {"c": "x\ny"}]}}"#, "a.b.1.c", Some("x\ny")),
            (r#"{"a.b": true, "a": {"b": false}}"#, r"a\.b", Some("true")),
            (r#"{"\u0061": 1, "a": 2}"#, "a", Some("2")),
            ("\u{feff} [7]", "0", Some("7")),
            (r#"{"a": null}"#, "a", None),
            (r#"{"a": 1}"#, "a.b", None),
        ] {
            assert_eq!(get(json, path).as_deref(), value, "{json}");
        }
    }

    #[test]
    fn only_one_valid_value_is_a_document() {
        for bytes in [&b""[..], b"{", b"{} {}", b"1}", b"{\"a\":\"\xff\"}", b"{\"a\":\"\n\"}"] {
            assert!(Document::parse(bytes).is_err(), "{bytes:?}");
        }
    }
}

//! Reads the connector's file. Its errors have a line and a column, but don't quote the line, which may have a secret.

use std::{collections::BTreeMap, fmt, path::Path};

use serde::{Deserialize, de::DeserializeOwned};
use stead_terminal::text_file;

use super::settings::Settings;
use crate::error::{Error, Result};

const FILE_BYTES_MAX: u64 = 1 << 20;

/// A file whose common keys are valid.
pub struct ConnectorFile {
    /// The common keys.
    pub settings: Settings,
    path: String,
    text: String,
}

#[derive(Deserialize)]
struct Tables<F, T> {
    from: BTreeMap<String, F>,
    to: BTreeMap<String, T>,
}

impl ConnectorFile {
    /// Reads a file.
    pub fn read(path: &Path) -> Result<Self> {
        Self::parse(path.display().to_string(), text_file::read_text(path, FILE_BYTES_MAX)?)
    }

    fn parse(path: String, text: String) -> Result<Self> {
        Ok(Self { settings: deserialize(&path, &text)?, path, text })
    }

    /// The names in `[from.NAME]` and `[to.NAME]`.
    pub fn ends(&self) -> Result<(&str, &str)> {
        let Settings { from, to, .. } = &self.settings;
        match (from.first_key_value(), to.first_key_value()) {
            (Some((origin, _)), Some((destination, _))) if from.len() + to.len() == 2 => {
                Ok((origin, destination))
            }
            _ => Err(self.invalid("expected one table [from.NAME] and one table [to.NAME]")),
        }
    }

    /// The tables `[from.NAME]` and `[to.NAME]`.
    pub fn tables<F: DeserializeOwned, T: DeserializeOwned>(&self) -> Result<(F, T)> {
        let Tables { from, to } = deserialize(&self.path, &self.text)?;
        let tables = from.into_values().zip(to.into_values()).next();
        tables.ok_or_else(|| self.invalid("a table is missing"))
    }

    /// The error for a mistake that has no single place.
    pub fn invalid(&self, reason: impl fmt::Display) -> Error {
        Error::config(format!("{}: {reason}", self.path))
    }
}

fn deserialize<T: DeserializeOwned>(path: &str, text: &str) -> Result<T> {
    toml::from_str(text).map_err(|error: toml::de::Error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
        Error::config(format!("{path}:{line}:{column}: {}", without_value(error.message())))
    })
}

/// A text in the place of a table may be a password.
fn without_value(message: &str) -> String {
    let rest = message.strip_prefix("invalid type: string \"");
    match rest.and_then(|rest| rest.rsplit_once("\", expected ")) {
        Some((_, expected)) => format!("invalid type: string, expected {expected}"),
        None => message.trim_end().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_have_a_place_and_no_secret() {
        for (text, expected) in [
            ("name = 'A'", "c.toml:1:8: a name has"),
            ("name = 'a'\ntimeout = '0s'", "c.toml:2:11: the timeout must be"),
            ("name = 'a'\nnmae = 'b'", "c.toml:2:1: unknown field `nmae`"),
            ("name = 'a'\n[stead]\ntoken = hunter2", "c.toml:3:9: "),
            ("name = 'a'\nstead = 'hunter2'", "c.toml:2:9: invalid type: string, expected"),
            ("name = 'a'\nstead.url = 'http://me:hunter2@host'", "c.toml:2:13: expected http"),
            ("name = 'a'\nstead.url = []", "c.toml:2:13: the list is empty"),
        ] {
            let error =
                ConnectorFile::parse("c.toml".into(), text.into()).err().expect(text).message;
            assert!(error.starts_with(expected) && !error.contains("hunter2"), "{error}");
        }
    }
}

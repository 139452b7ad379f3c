//! Passwords and tokens in the connector's file.

use std::{fmt, path::PathBuf};

use serde::Deserialize;
use stead_terminal::text_file;

use crate::error::{Error, Result};

/// Bounds a file with a secret.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// `"text"`, `{ file = "PATH" }` or `{ env = "VARIABLE" }`.
#[derive(Clone, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = r#"expected "text", { file = "PATH" } or { env = "VARIABLE" }"#
)]
pub enum Secret {
    /// The secret itself.
    Literal(String),
    /// The content of a file, without line breaks at its end.
    File {
        /// The file's path.
        file: PathBuf,
    },
    /// The value of an environment variable.
    Environment {
        /// The variable's name.
        env: String,
    },
}

impl Secret {
    /// Reads the secret. Call this for each connection, so that a replaced file takes effect.
    pub fn read(&self) -> Result<String> {
        match self {
            Self::Literal(text) => Ok(text.clone()),
            Self::File { file } => match text_file::read_text(file, FILE_BYTES_MAX) {
                Ok(text) => Ok(text.trim_end_matches(['\r', '\n']).to_owned()),
                Err(error) => Err(Error::config(error.message)),
            },
            Self::Environment { env } => std::env::var(env).map_err(|_| {
                Error::config(format!("the environment variable {env} is not set, or not UTF-8"))
            }),
        }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

//! Where a setting's value comes from.

use std::{fmt, path::PathBuf};

use serde_json::{Value, json};

/// Where a setting's value comes from. Later variants override earlier ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The default of the setting.
    Default,
    /// The configuration file.
    File {
        /// The path of the file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
    },
    /// The environment variable of this name.
    Environment(String),
    /// The flag, as the user wrote it.
    Flag(String),
}

impl Source {
    /// The source for JSON output.
    pub fn to_json(&self) -> Value {
        match self {
            Self::Default => json!({"kind": "default"}),
            Self::File { path, line } => {
                json!({"kind": "file", "path": path.display().to_string(), "line": line})
            }
            Self::Environment(name) => json!({"kind": "environment", "name": name}),
            Self::Flag(flag) => json!({"kind": "flag", "flag": flag}),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Environment(name) => f.write_str(name),
            Self::Flag(flag) => f.write_str(flag),
        }
    }
}

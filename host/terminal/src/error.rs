//! The error of a command: a message, hints, and an exit code.

use std::collections::BTreeMap;

use serde_json::json;

use crate::{exact_json::ExactJson, exit_code::ExitCode};

/// Why a command failed.
#[derive(Debug)]
pub struct CliError {
    /// The exit code of the process.
    pub exit_code: ExitCode,
    /// What happened, and where.
    pub message: String,
    /// What the user can do, one hint per line.
    pub hints: Vec<String>,
    /// The members of the node's `application/problem+json` response, if there was one.
    pub problem: Option<BTreeMap<String, ExactJson>>,
    /// Standard output was closed by its reader. That is not reported as an error.
    pub broken_pipe: bool,
}

impl CliError {
    /// Creates an error without hints.
    pub fn new(exit_code: ExitCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { exit_code, message, hints: Vec::new(), problem: None, broken_pipe: false }
    }

    /// An invalid command line, configuration or manifest.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(ExitCode::Usage, message)
    }

    /// A failure without an exit code of its own.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(ExitCode::Failed, message)
    }

    /// An I/O error. `action` is a verb: `could not ACTION PATH`.
    pub fn file(action: &str, path: &std::path::Path, error: &std::io::Error) -> Self {
        let exit_code = match error.kind() {
            std::io::ErrorKind::NotFound => ExitCode::NotFound,
            _ => ExitCode::Failed,
        };
        Self::new(exit_code, format!("could not {action} {}: {error}", path.display()))
    }

    /// Tokio's runtime could not be built.
    pub fn no_runtime(error: std::io::Error) -> Self {
        Self::failed(format!("could not start the async runtime: {error}"))
    }

    /// The reader of standard output has closed it, as in `stead ls | head -1`.
    pub fn broken_pipe() -> Self {
        Self { broken_pipe: true, ..Self::new(ExitCode::Failed, "standard output was closed") }
    }

    /// Adds a hint.
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// The `code` of the node's error response.
    pub fn problem_code(&self) -> Option<&str> {
        self.problem.as_ref()?.get("code")?.as_str()
    }

    /// The form in which every error is printed with `--json`.
    pub fn to_json(&self) -> ExactJson {
        let mut error = ExactJson::from(json!({
            "kind": self.exit_code.name(),
            "exit": self.exit_code as u8,
            "message": self.message,
            "hints": self.hints,
        }));
        if let (Some(problem), ExactJson::Object(error)) = (&self.problem, &mut error) {
            error.insert("problem".into(), ExactJson::Object(problem.clone()));
        }
        ExactJson::object([("error", error)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_error_has_kind_exit_message_and_hints() {
        let error = CliError::usage("no").hint("yes").to_json();
        let error = json!(error);
        assert_eq!(
            error,
            json!({"error": {"kind": "usage", "exit": 2, "message": "no", "hints": ["yes"]}})
        );
    }
}

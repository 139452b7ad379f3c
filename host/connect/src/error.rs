//! The error of a connector. Its kind decides whether the connector tries again.

use std::fmt;

use stead_terminal::{CliError, ExitCode};

/// The result of a connector's operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What the connector does after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The connector opens the source or sink again after a delay.
    Transient,
    /// Another instance of the connector has taken over. This instance stands by.
    Fenced,
    /// The program ends with this code. An operator has to act.
    Fatal(ExitCode),
}

/// Why an operation failed. The message names the server and the cause, and never a secret.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// What the connector does next.
    pub kind: ErrorKind,
    /// What happened, and where.
    pub message: String,
    /// What the operator can do.
    pub hints: Vec<String>,
}

impl Error {
    fn new(kind: ErrorKind, message: impl fmt::Display) -> Self {
        Self { kind, message: message.to_string(), hints: Vec::new() }
    }

    /// A server is down, slow or busy.
    pub fn transient(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Transient, message)
    }

    /// Another instance of the connector has taken over.
    pub fn fenced(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fenced, message)
    }

    /// Going on would lose or corrupt data, or cannot succeed.
    pub fn fatal(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fatal(ExitCode::Failed), message)
    }

    /// The connector's file is invalid.
    pub fn config(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fatal(ExitCode::Usage), message)
    }

    /// A topic, stream, table or type does not exist.
    pub fn not_found(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fatal(ExitCode::NotFound), message)
    }

    /// A server refuses the login, or a permission is missing.
    pub fn unauthorized(message: impl fmt::Display) -> Self {
        Self::new(ErrorKind::Fatal(ExitCode::Unauthorized), message)
    }

    /// Whether the program must end.
    pub fn is_fatal(&self) -> bool {
        matches!(self.kind, ErrorKind::Fatal(_))
    }

    /// Adds what the operator can do.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        let exit_code = match error.kind {
            ErrorKind::Transient => ExitCode::Unreachable,
            ErrorKind::Fenced => ExitCode::Unavailable,
            ErrorKind::Fatal(exit_code) => exit_code,
        };
        Self { hints: error.hints, ..Self::new(exit_code, error.message) }
    }
}

impl From<CliError> for Error {
    fn from(error: CliError) -> Self {
        if error.problem_code() == Some("unknown-route") {
            // The problem lists all routes.
            return Self::not_found(error.message)
                .hint("in [stead], `url` is the ingress (port 8080), and `admin-url` the admin API (port 8081)");
        }
        match error.exit_code {
            // The hints of these errors are about the flags of `stead`.
            ExitCode::Unreachable | ExitCode::Unavailable | ExitCode::OutcomeUnknown => {
                Self::transient(error.message)
            }
            ExitCode::Unauthorized => Self::unauthorized(error.message)
                .hint("`token` and `admin-token` in [stead] set the tokens of caller and operator"),
            exit_code => {
                Self { hints: error.hints, ..Self::new(ErrorKind::Fatal(exit_code), error.message) }
            }
        }
    }
}

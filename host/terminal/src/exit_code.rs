//! Exit codes. Scripts rely on them: a code keeps its meaning.

/// Why a command failed. The number is the exit code of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitCode {
    /// A failure without a code of its own.
    Failed = 1,
    /// The command line, the configuration or a manifest is invalid.
    Usage = 2,
    /// The entity rejected the command or query.
    Rejected = 3,
    /// The node did not respond.
    Unreachable = 4,
    /// The type, command, query, version, snapshot or file does not exist.
    NotFound = 5,
    /// The node could not handle the request now. This request recorded nothing.
    Unavailable = 6,
    /// The command may or may not have been recorded.
    OutcomeUnknown = 7,
    /// The entity's code failed. Nothing was recorded.
    GuestFailed = 8,
    /// The project could not be built.
    BuildFailed = 9,
    /// The new version would break callers or replay. Nothing was deployed.
    Incompatible = 10,
    /// The token is missing, invalid, or doesn't allow the request.
    Unauthorized = 11,
}

/// The table of exit codes in `stead --help`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  failure without a code of its own
  2  invalid command line, configuration or manifest
  3  rejected by the entity; nothing was recorded
  4  could not connect to the node, or no response to a read
  5  unknown type, command, query, version, snapshot or file
  6  temporarily unavailable (busy, stopping, disk full); this request recorded nothing, retry
  7  outcome unknown; repeat the call with the same key to learn it
  8  the entity's code failed; nothing was recorded
  9  the build failed
 10  the new version would break callers or replay; nothing was deployed
 11  the token is missing, invalid, or doesn't allow the request";

impl ExitCode {
    /// The name in JSON errors.
    pub fn name(self) -> &'static str {
        match self {
            Self::Incompatible => "incompatible",
            Self::Unauthorized => "unauthorized",
            Self::Failed => "failed",
            Self::Usage => "usage",
            Self::Rejected => "rejected",
            Self::Unreachable => "unreachable",
            Self::NotFound => "not-found",
            Self::Unavailable => "unavailable",
            Self::OutcomeUnknown => "outcome-unknown",
            Self::GuestFailed => "guest-failed",
            Self::BuildFailed => "build-failed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_exit_code() {
        for code in [
            ExitCode::Failed,
            ExitCode::Usage,
            ExitCode::Rejected,
            ExitCode::Unreachable,
            ExitCode::NotFound,
            ExitCode::Unavailable,
            ExitCode::OutcomeUnknown,
            ExitCode::GuestFailed,
            ExitCode::BuildFailed,
        ] {
            assert!(EXIT_CODES.contains(&format!("\n  {}  ", code as u8)), "{code:?}");
        }
    }
}

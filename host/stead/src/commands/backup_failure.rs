//! The exit codes of failed backups and restores.

use stead_backup::BackupError;
use stead_server::RestoreError;
use stead_terminal::{CliError, ExitCode};

/// A [`CliError`] to which the errors of backups convert. The crate of `CliError` doesn't know them.
pub struct BackupFailure(pub CliError);

impl From<BackupError> for BackupFailure {
    fn from(error: BackupError) -> Self {
        use BackupError::{Key, Location, NoRestorePoint, OtherCluster};
        let exit_code = match error {
            Location(_) | Key(..) | OtherCluster(_) => ExitCode::Usage,
            NoRestorePoint => ExitCode::NotFound,
            _ => ExitCode::Failed,
        };
        Self(CliError::new(exit_code, error.to_string()))
    }
}

impl From<RestoreError> for BackupFailure {
    fn from(error: RestoreError) -> Self {
        Self(CliError::failed(error.to_string()))
    }
}

impl From<CliError> for BackupFailure {
    fn from(error: CliError) -> Self {
        Self(error)
    }
}

impl From<BackupFailure> for CliError {
    fn from(BackupFailure(error): BackupFailure) -> Self {
        error
    }
}

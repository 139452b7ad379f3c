//! Why a backup can't be written or read.

use stead_storage::LocationError;

/// Why a backup can't be written or read. Earlier restore points are unchanged.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The location is invalid.
    #[error(transparent)]
    Location(LocationError),
    /// The directory or the object storage has failed.
    #[error(transparent)]
    Storage(#[from] object_store::Error),
    /// An object is not as it was written.
    #[error(
        "the object {0} is damaged, or was written by a newer program; `stead restore --at` uses an earlier point, and after deleting the object, `stead backup` makes a new copy"
    )]
    Damaged(String),
    /// An object was written with another key, or only one side has a key.
    #[error("the object {0} doesn't fit the setting backup.key: {1}")]
    Key(String, &'static str),
    /// There is nothing to restore.
    #[error("there is no restore point at this location, or none that is old enough")]
    NoRestorePoint,
    /// Part of a log is missing.
    #[error("an object in {0} is missing; try an earlier restore point")]
    LogGap(String),
    /// Retention would eventually delete the other cluster's backups.
    #[error("this location has the backups of another cluster, {0}; choose a new location")]
    OtherCluster(String),
    /// The node's response doesn't fit the request.
    #[error("the node didn't return {0}")]
    UnexpectedResponse(&'static str),
    /// With a time in the future, retention would delete all earlier points.
    #[error("the clocks of this machine and of the node differ by minutes; correct them")]
    ClockSkew,
    /// The copy of the collections was interrupted again and again.
    #[error(
        "the nodes interrupted the copy of the collections several times; try again when no node is joining"
    )]
    CollectionsInterrupted,
    /// A full copy took too long.
    #[error(
        "the nodes deleted their log while the stores were copied; raise journal.log-retention-size and journal.log-retention-age"
    )]
    LogPurged,
}

impl From<LocationError> for BackupError {
    fn from(error: LocationError) -> Self {
        match error {
            LocationError::Storage(error) => Self::Storage(error),
            LocationError::Invalid(_) | LocationError::Directory(_) => Self::Location(error),
        }
    }
}

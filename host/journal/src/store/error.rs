//! Why an operation on a store failed.

use std::{any::Any, fmt::Display, io::ErrorKind};

use stead_model::{LogIndex, PartitionId};

use crate::{JournalError, format::DecodeError};

#[derive(Debug)]
pub(crate) enum StoreError {
    Redb(redb::Error),
    Decode {
        table: &'static str,
        key: String,
        error: DecodeError,
    },
    Corrupted {
        location: String,
        reason: String,
    },
    InconsistentEntry {
        index: LogIndex,
        reason: String,
    },
    /// The disk is full; the transaction can be retried.
    DiskFull,
}

impl<E: Into<redb::Error>> From<E> for StoreError {
    fn from(error: E) -> Self {
        Self::Redb(error.into())
    }
}

impl StoreError {
    /// Converts the error of a row that can't be decoded. The key is formatted only on an error.
    pub(super) fn decode(table: &'static str, key: impl Display) -> impl Fn(DecodeError) -> Self {
        move |error| Self::Decode { table, key: key.to_string(), error }
    }

    /// Converts the error for callers of the journal. `file` is the store's path.
    pub(super) fn into_journal_error(self, partition: PartitionId, file: &str) -> JournalError {
        use redb::Error;
        match self {
            Self::Redb(Error::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                JournalError::corrupted(file, "the header", error.to_string())
            }
            Self::Redb(Error::Io(error)) => JournalError::io("use", file, &error),
            Self::Redb(
                error @ (Error::Corrupted(_)
                | Error::UpgradeRequired(_)
                | Error::LockPoisoned(_)
                | Error::TableDoesNotExist(_)
                | Error::TableTypeMismatch { .. }
                | Error::TypeDefinitionChanged { .. }
                | Error::TableIsMultimap(_)
                | Error::TableIsNotMultimap(_)),
            ) => JournalError::corrupted(file, "a page", error.to_string()),
            Self::Redb(error) => JournalError::Io {
                file: file.to_owned(),
                operation: "use",
                cause: error.to_string(),
            },
            Self::Decode { table, key, error } => JournalError::corrupted(
                file,
                format!("table {table}, key {key}"),
                error.to_string(),
            ),
            Self::Corrupted { location, reason } => JournalError::corrupted(file, location, reason),
            Self::InconsistentEntry { index, reason } => {
                JournalError::InconsistentEntry { partition, index, reason }
            }
            Self::DiskFull => JournalError::io("grow", file, &ErrorKind::StorageFull.into()),
        }
    }
}

/// The message of a panic.
pub(super) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("without a message")
}

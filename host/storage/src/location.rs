//! Where objects are stored.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    str::FromStr,
    time::Duration,
};

use object_store::{ObjectStore, local::LocalFileSystem, prefix::PrefixStore};

use crate::s3;

/// A directory, or `s3://BUCKET/PREFIX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// A directory of this machine.
    Directory(PathBuf),
    /// A prefix in a bucket. The variables `AWS_…` name the server and the credentials.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// The start of all keys. It may be empty.
        prefix: String,
    },
}

/// Why a location can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum LocationError {
    /// The text is no location.
    #[error("expected a directory or s3://BUCKET/PREFIX: {0}")]
    Invalid(&'static str),
    /// The directory can't be created.
    #[error("expected a directory or s3://BUCKET/PREFIX: {0}")]
    Directory(#[from] io::Error),
    /// The settings of the storage are invalid.
    #[error(transparent)]
    Storage(#[from] object_store::Error),
}

impl FromStr for Location {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        match text.split_once("://") {
            Some(("s3", rest)) => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
                if bucket.is_empty() || !bucket.bytes().all(is_allowed) {
                    return Err(LocationError::Invalid("the bucket's name is invalid"));
                }
                Ok(Self::S3 { bucket: bucket.into(), prefix: prefix.into() })
            }
            Some(_) => Err(LocationError::Invalid("the scheme is unknown")),
            None if text.starts_with("s3:") => Err(LocationError::Invalid("a slash is missing")),
            None => Ok(Self::Directory(text.into())),
        }
    }
}

impl Location {
    /// Opens the location, and creates a missing directory. A write is durable when it returns.
    ///
    /// A failed request to S3 is repeated for `retry_timeout`. A repetition has the first attempt's signature and
    /// credentials, which may expire after five minutes.
    pub fn open(&self, retry_timeout: Duration) -> Result<Box<dyn ObjectStore>, LocationError> {
        Ok(match self {
            Self::Directory(path) => {
                create_durably(&std::path::absolute(path)?)?;
                let directory = LocalFileSystem::new_with_prefix(path)?;
                Box::new(directory.with_fsync(true).with_automatic_cleanup(true))
            }
            Self::S3 { bucket, prefix } => {
                Box::new(PrefixStore::new(s3::open(bucket, retry_timeout)?, prefix.as_str()))
            }
        })
    }

    /// What the user should know about the settings.
    pub fn warnings(&self) -> Vec<String> {
        let ignored = match self {
            Self::Directory(_) => Vec::new(),
            Self::S3 { .. } => s3::ignored_variables(),
        };
        ignored.iter().map(|name| format!("{name} is not supported, and has no effect")).collect()
    }
}

/// A new directory survives a power loss only after an fsync of its parent.
fn create_durably(directory: &Path) -> io::Result<()> {
    let missing: Vec<_> = directory.ancestors().take_while(|path| !path.exists()).collect();
    std::fs::create_dir_all(directory)?;
    let mut parents = missing.iter().filter_map(|path| path.parent());
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

//! Opens a directory, or a prefix in S3-compatible object storage. Backups and the Parquet sink write there.
#![forbid(unsafe_code)]

mod location;
mod s3;

pub use location::{Location, LocationError};
pub use s3::OBJECT_BYTES_MAX;

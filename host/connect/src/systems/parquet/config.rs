//! The table `[to.parquet]`.

use std::time::Duration;

use serde::{Deserialize, Deserializer, de::Error as _};
use stead_config::ByteSize;

use super::schema::Schema;
use crate::config::duration;

/// No row group is larger than this setting, and a file has at most 32,767 row groups.
const FILE_SIZE_MIN: ByteSize = ByteSize::kib(32);
/// A file is built in memory, and uploaded with one request.
const FILE_SIZE_MAX: ByteSize = ByteSize::gib(1);
const FILE_AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// The settings of the Parquet sink.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct ParquetConfig {
    /// A directory, or `s3://BUCKET/PREFIX`.
    #[serde(deserialize_with = "location")]
    pub location: String,
    /// A file is committed when it has this many bytes.
    #[serde(default = "default_file_size", deserialize_with = "file_size")]
    pub file_size: usize,
    /// The longest time that the sink holds a page before it commits.
    #[serde(default = "default_file_age", deserialize_with = "file_age")]
    pub file_age: Duration,
    /// The typed columns for fields of the data.
    #[serde(default)]
    pub columns: Schema,
}

fn default_file_size() -> usize {
    ByteSize::mib(32).as_usize()
}

fn default_file_age() -> Duration {
    Duration::from_secs(60)
}

fn location<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty() {
        return Err(D::Error::custom("expected a directory or s3://BUCKET/PREFIX"));
    }
    text.parse::<stead_storage::Location>().map_err(D::Error::custom)?;
    Ok(text)
}

fn file_size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<usize, D::Error> {
    let size = ByteSize::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)?;
    if !(FILE_SIZE_MIN..=FILE_SIZE_MAX).contains(&size) {
        let message = format!("expected a size from {FILE_SIZE_MIN} to {FILE_SIZE_MAX}");
        return Err(D::Error::custom(message));
    }
    Ok(size.as_usize())
}

fn file_age<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    Some(duration(deserializer)?)
        .filter(|age| *age <= FILE_AGE_MAX)
        .ok_or_else(|| D::Error::custom("expected at most 24h"))
}

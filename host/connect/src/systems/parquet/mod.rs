//! The sink for Parquet files in a directory or in S3.
//!
//! | object | content |
//! |---|---|
//! | `_staging/NUMBER-INSTANCE` | a file that is not committed, or not published yet |
//! | `_manifests/NUMBER.json` | a commit: the file, and the cursor after it |
//! | `data/NUMBER.parquet` | a committed file |
//!
//! Only one instance can create the manifest with a given number. A file moves to `data` after its manifest exists, so
//! readers need not know about manifests.

mod column_type;
mod config;
mod dataset;
mod file_writer;
mod manifest;
mod number;
mod schema;
mod sink;
mod storage;
#[cfg(test)]
mod tests;

pub use sink::ParquetSink;

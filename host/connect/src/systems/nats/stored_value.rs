//! A connector's value in a key-value bucket, replaced by compare-and-set.

use async_nats::jetstream::{
    kv::{Operation, Store, UpdateErrorKind},
    stream::{self, DiscardPolicy, Stream},
};
use bytes::Bytes;

use super::connection::Connection;
use crate::error::{Error, Result};

/// Bounds the attempts to replace a value that another instance replaces too.
pub const ATTEMPTS_MAX: usize = 8;
/// Bounds the bucket. Some accounts require a limit.
const BUCKET_BYTES_MAX: i64 = 16 << 20;

/// One key of a bucket, with the revision that this instance has seen last.
pub struct StoredValue {
    store: Store,
    key: String,
    revision: u64,
}

impl StoredValue {
    /// Returns `None` if the bucket does not exist.
    pub async fn find(connection: &Connection, bucket: &str, key: &str) -> Result<Option<Self>> {
        if bucket.is_empty()
            || !bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        {
            return Err(Error::config("nats: `bucket` must consist of letters, digits, - and _"));
        }
        let Some(stream) = connection.find_stream(&format!("KV_{bucket}")).await? else {
            return Ok(None);
        };
        if !stream.cached_info().config.max_age.is_zero() {
            let message = format!("{connection}: the values of the bucket {bucket} expire");
            return Err(Error::config(message).hint("set `bucket` to a bucket without a TTL"));
        }
        Self::of_existing_bucket(connection, bucket, key).await.map(Some)
    }

    /// Reads the value, and creates nothing.
    pub async fn peek(connection: &Connection, bucket: &str, key: &str) -> Result<Option<Bytes>> {
        match Self::find(connection, bucket, key).await? {
            Some(mut value) => value.load(connection).await,
            None => Ok(None),
        }
    }

    /// Creates the bucket if it is missing, with as many replicas as `stream` has.
    pub async fn open(
        connection: &Connection,
        bucket: &str,
        key: &str,
        stream: &Stream,
    ) -> Result<Self> {
        if let Some(value) = Self::find(connection, bucket, key).await? {
            return Ok(value);
        }
        let settings = bucket_settings(bucket, stream.cached_info().config.num_replicas);
        let creation = connection.jetstream.create_stream(settings);
        connection.call(&format!("create the bucket {bucket}"), creation).await?;
        Self::of_existing_bucket(connection, bucket, key).await
    }

    async fn of_existing_bucket(connection: &Connection, bucket: &str, key: &str) -> Result<Self> {
        let action = format!("open the bucket {bucket}");
        let store = connection.call(&action, connection.jetstream.get_key_value(bucket)).await?;
        Ok(Self { store, key: key.into(), revision: 0 })
    }

    /// Reads the value, and remembers its revision.
    pub async fn load(&mut self, connection: &Connection) -> Result<Option<Bytes>> {
        let entry = connection.call(&format!("read {self}"), self.store.entry(&self.key)).await?;
        self.revision = entry.as_ref().map_or(0, |entry| entry.revision);
        Ok(entry.filter(|entry| entry.operation == Operation::Put).map(|entry| entry.value))
    }

    /// Returns false, and changes nothing, if somebody else has changed the value since this instance saw it.
    pub async fn replace(&mut self, connection: &Connection, value: Bytes) -> Result<bool> {
        match connection.watch(self.store.update(&self.key, value, self.revision)).await? {
            Ok(revision) => {
                self.revision = revision;
                Ok(true)
            }
            Err(error) if error.kind() == UpdateErrorKind::WrongLastRevision => Ok(false),
            Err(error) => Err(connection.error(format!("write {self}"), error)),
        }
    }

    /// The command that deletes the value.
    pub fn delete_command(bucket: &str, key: &str) -> String {
        format!("`nats kv del {bucket} {key}`")
    }
}

impl std::fmt::Display for StoredValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the key {} of the bucket {}", self.key, self.store.name)
    }
}

/// The stream of a bucket. The library's `create_key_value` can't read the account's state in NATS 2.9.
fn bucket_settings(bucket: &str, num_replicas: usize) -> stream::Config {
    stream::Config {
        name: format!("KV_{bucket}"),
        description: Some("The positions of Stead's connectors".into()),
        subjects: vec![format!("$KV.{bucket}.>")],
        max_messages_per_subject: 1,
        max_bytes: BUCKET_BYTES_MAX,
        discard: DiscardPolicy::New,
        allow_direct: true,
        allow_rollup: true,
        deny_delete: true,
        num_replicas,
        ..Default::default()
    }
}

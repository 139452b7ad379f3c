//! The objects at a backup's location.
//!
//! An object has a byte for its format, a checksum, and a value in postcard that is compressed with LZ4 and perhaps
//! encrypted. Checksum and encryption include the path, so that objects can't be swapped.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt as _, TryStreamExt as _};
use object_store::{ObjectStore, ObjectStoreExt as _};
use serde::{Serialize, de::DeserializeOwned};
use stead_auth::{Cipher, KeyPurpose, Secret};
use stead_storage::{Location, OBJECT_BYTES_MAX};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::error::BackupError;

/// How long a request is repeated, for example while S3 throttles a new prefix.
const RETRY_TIMEOUT: Duration = Duration::from_secs(270);
const CONCURRENT_READS: usize = 8;
const PLAIN: u8 = 1;
const ENCRYPTED: u8 = 2;

/// The location of one cluster's backups. All methods fail if the storage fails.
pub struct Repository {
    store: Box<dyn ObjectStore>,
    cipher: Option<Cipher>,
    /// A hash of the key that encrypts new objects.
    pub(crate) key_id: Option<u64>,
    transferred_bytes: Cell<u64>,
    /// What the user should know about the settings.
    pub warnings: Vec<String>,
}

impl Repository {
    /// Opens a directory, or `s3://BUCKET/PREFIX`.
    pub fn open(location: &str, key: Option<&Secret>) -> Result<Self, BackupError> {
        let location: Location = location.parse()?;
        Ok(Self {
            store: location.open(RETRY_TIMEOUT)?,
            cipher: key.map(|key| Cipher::new(key, KeyPurpose::Backup)),
            key_id: key.map(|key| xxh3_64(&key.primary_key(KeyPurpose::Backup))),
            transferred_bytes: Cell::new(0),
            warnings: location.warnings(),
        })
    }

    /// Whether there is a key.
    pub fn is_encrypted(&self) -> bool {
        self.cipher.is_some()
    }

    /// The size of all objects that were written or read so far.
    pub fn transferred_bytes(&self) -> u64 {
        self.transferred_bytes.get()
    }

    /// Reads and verifies an object.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, BackupError> {
        let object = self.store.get(&path.into()).await?.bytes().await?;
        self.transferred_bytes.update(|bytes| bytes + object.len() as u64);
        let (damaged, wrong_key) =
            (|| BackupError::Damaged(path.into()), |reason| BackupError::Key(path.into(), reason));
        let ([format, sum @ ..], body) = object.split_first_chunk::<9>().ok_or_else(damaged)?;
        let compressed = match (*format, &self.cipher) {
            _ if *sum != checksum(path, body) => return Err(damaged()),
            (PLAIN, None) => body,
            (ENCRYPTED, Some(cipher)) => {
                &cipher.decrypt(path, body).ok_or_else(|| wrong_key("it has another key"))?
            }
            (ENCRYPTED, None) => return Err(wrong_key("it is encrypted; set STEAD_BACKUP_KEY")),
            (PLAIN, Some(_)) => return Err(wrong_key("it is not encrypted")),
            _ => return Err(damaged()),
        };
        decode(compressed).ok_or_else(damaged)
    }

    /// Reads several objects at a time, and returns them in order.
    pub fn get_all<T: DeserializeOwned>(
        &self,
        paths: Vec<String>,
    ) -> impl futures::Stream<Item = Result<T, BackupError>> + Unpin {
        futures::stream::iter(paths)
            .map(move |path| async move { self.get(&path).await })
            .buffered(CONCURRENT_READS)
    }

    /// Writes an object, and returns its size.
    pub(crate) async fn put(&self, path: &str, value: &impl Serialize) -> Result<u64, BackupError> {
        let compressed = lz4_flex::block::compress_prepend_size(
            &postcard::to_stdvec(value).expect("plain data can be encoded"),
        );
        let (format, body) = match &self.cipher {
            Some(cipher) => (ENCRYPTED, cipher.encrypt(path, compressed)),
            None => (PLAIN, compressed),
        };
        let object = [&[format], checksum(path, &body).as_slice(), &body].concat();
        let size = object.len() as u64;
        self.store.put(&path.into(), object.into()).await?;
        self.transferred_bytes.update(|bytes| bytes + size);
        Ok(size)
    }

    /// The names of the objects and directories in a directory.
    pub(crate) async fn list(&self, directory: &str) -> Result<BTreeSet<String>, BackupError> {
        let listed = self.store.list_with_delimiter(Some(&directory.into())).await?;
        let paths =
            listed.objects.iter().map(|object| &object.location).chain(&listed.common_prefixes);
        Ok(paths.filter_map(|path| Some(path.filename()?.to_owned())).collect())
    }

    /// The paths of the objects `NAME-PREVIOUS` after one name, up to another. Follows the chain backwards, to skip
    /// objects of interrupted backups.
    pub(crate) async fn chain(
        &self,
        directory: &str,
        after: &str,
        through: &str,
    ) -> Result<Vec<String>, BackupError> {
        let names = self.list(directory).await?;
        let mut predecessors: BTreeMap<_, _> =
            names.iter().filter_map(|name| name.split_once('-')).collect();
        let (mut paths, mut last) = (Vec::new(), through);
        while last != after {
            let previous =
                predecessors.remove(last).ok_or_else(|| BackupError::LogGap(directory.into()))?;
            paths.push(format!("{directory}/{last}-{previous}"));
            last = previous;
        }
        paths.reverse();
        Ok(paths)
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), BackupError> {
        Ok(self.store.delete(&path.into()).await?)
    }

    pub(crate) async fn delete_directory(&self, directory: &str) -> Result<(), BackupError> {
        let paths = self.store.list(Some(&directory.into())).map_ok(|object| object.location);
        Ok(self.store.delete_stream(paths.boxed()).map_ok(drop).try_collect().await?)
    }
}

fn checksum(path: &str, body: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(body, xxh3_64(path.as_bytes())).to_be_bytes()
}

fn decode<T: DeserializeOwned>(compressed: &[u8]) -> Option<T> {
    let (size, block) = lz4_flex::block::uncompressed_size(compressed)
        .ok()
        .filter(|(size, _)| *size <= OBJECT_BYTES_MAX)?;
    postcard::from_bytes(&lz4_flex::block::decompress(block, size).ok()?).ok()
}

//! The protocol of commits: stage the file, create the manifest, publish the file.
//!
//! An instance creates a manifest only after the previous commit's file is published. So only the newest commit can be
//! unfinished, and the next instance finishes it.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{
    file_writer::ParquetFile,
    manifest::{CommitNumber, DATA, FORMAT, MANIFESTS, Manifest},
    schema::Schema,
    storage::Storage,
};
use crate::error::{Error, Result};

/// The files at one location, opened for writing. After an error, it must be opened again.
pub struct Dataset {
    storage: Storage,
    /// This instance's last commit.
    newest: Manifest,
}

impl Dataset {
    /// Finishes the newest commit, and fences all other instances with an empty one.
    pub async fn open(storage: Storage, connector: &str, schema: &Schema) -> Result<Self> {
        let previous = inspect(&storage, connector, schema).await?.unwrap_or_default();
        publish(&storage, &previous).await?;
        let claim = Manifest {
            format: FORMAT,
            number: previous.number.next(),
            connector: connector.into(),
            instance: format!("{:016x}", rand::random::<u64>()),
            cursor: previous.cursor,
            file: None,
            rows: 0,
            columns: previous.columns.into_iter().chain(schema.types()).collect(),
        };
        create(&storage, &claim).await?;
        require_conditional_writes(&storage, &claim).await?;
        // These numbers have their manifests, and those files are published. No other file can get one of the numbers.
        storage.delete_staged(claim.number).await?;
        Ok(Self { storage, newest: claim })
    }

    /// The stored cursor.
    pub fn cursor(&self) -> Option<&str> {
        self.newest.cursor.as_deref()
    }

    /// Stores a file and the cursor after its rows, atomically.
    pub async fn commit(&mut self, file: Option<ParquetFile>, cursor: String) -> Result<()> {
        let number = self.newest.number.next();
        let manifest = Manifest {
            number,
            cursor: Some(cursor),
            file: file.as_ref().map(|_| number.data_path().into()),
            rows: file.as_ref().map_or(0, |file| file.rows),
            ..self.newest.clone()
        };
        if let Some(file) = file {
            self.storage.put(&manifest.staged_path(), file.contents).await?;
        }
        create(&self.storage, &manifest).await?;
        publish(&self.storage, &manifest).await?;
        self.newest = manifest;
        Ok(())
    }
}

/// Reads the newest manifest.
pub async fn newest_manifest(storage: &Storage) -> Result<Option<Manifest>> {
    let number = storage.newest_commit().await?;
    if number == CommitNumber(0) {
        return Ok(None);
    }
    read(storage, number).await.map(Some)
}

/// Reads the newest manifest, and checks that this connector may continue it.
pub async fn inspect(
    storage: &Storage,
    connector: &str,
    schema: &Schema,
) -> Result<Option<Manifest>> {
    let name = &storage.name;
    // Asked first, because another instance may make its first commit meanwhile.
    let has_data = storage.has_data().await?;
    let Some(manifest) = newest_manifest(storage).await? else {
        let error = Error::config(format!("{name} has files in {DATA}, but none in {MANIFESTS}"));
        return if has_data { Err(error.hint("choose an empty location")) } else { Ok(None) };
    };
    if manifest.connector != connector {
        let message = format!("{name} belongs to the connector {:?}", manifest.connector);
        return Err(Error::config(message).hint("give each connector its own location"));
    }
    // Many readers ignore the case of names.
    let types: BTreeMap<_, _> =
        manifest.columns.iter().map(|(column, stored)| (column.to_lowercase(), stored)).collect();
    for (column, declared) in schema.types() {
        if let Some(stored) = types.get(&column.to_lowercase()).filter(|one| ***one != declared) {
            let message = format!("the column {column:?} is {stored} in {name}, not {declared}");
            return Err(Error::config(message)
                .hint("readers need one type in all files; choose another name or location"));
        }
    }
    Ok(Some(manifest))
}

async fn read(storage: &Storage, number: CommitNumber) -> Result<Manifest> {
    let path = number.manifest_path();
    let name = format!("{}/{path}", storage.name);
    let missing = || Error::transient(format!("{name} is in conflict with another request"));
    let contents = storage.get(&path).await?.ok_or_else(missing)?;
    let manifest = serde_json::from_slice::<Manifest>(&contents).ok();
    manifest.filter(|manifest| manifest.format == FORMAT && manifest.number == number).ok_or_else(
        || {
            Error::fatal(format!("{name} is damaged, or was written by a newer program")).hint(
                "run the newer program, restore the manifest, or start again at a new location",
            )
        },
    )
}

/// Makes the commit, unless another instance has made one with this number.
async fn create(storage: &Storage, manifest: &Manifest) -> Result<()> {
    let is_created = storage.create(&manifest.number.manifest_path(), encode(manifest)).await?;
    // A repeated request finds the object of its first attempt. And S3 may report a conflict although no object exists.
    if is_created || read(storage, manifest.number).await? == *manifest {
        return Ok(());
    }
    if manifest.file.is_some() {
        storage.delete(&manifest.staged_path()).await?;
    }
    Err(Error::fenced(format!("another instance has committed to {}", storage.name)))
}

/// Moves a committed file to where readers find it. Several instances may do that at once.
async fn publish(storage: &Storage, manifest: &Manifest) -> Result<()> {
    let path = manifest.number.data_path();
    if manifest.file.is_some()
        && !storage.rename(&manifest.staged_path(), &path).await?
        && !storage.exists(&path).await?
    {
        // Users may move or delete published files, so this is no error.
        tracing::warn!("someone has removed {}/{path}, with {} rows", storage.name, manifest.rows);
    }
    Ok(())
}

/// Some servers ignore `If-None-Match`. Two instances would then overwrite each other's commits.
async fn require_conditional_writes(storage: &Storage, existing: &Manifest) -> Result<()> {
    if storage.create(&existing.number.manifest_path(), encode(existing)).await? {
        return Err(Error::config(format!("{} ignores conditional writes", storage.name))
            .hint("the sink needs a server that supports `If-None-Match: *` in PutObject"));
    }
    Ok(())
}

fn encode(manifest: &Manifest) -> Bytes {
    serde_json::to_vec(manifest).expect("plain data can be encoded").into()
}

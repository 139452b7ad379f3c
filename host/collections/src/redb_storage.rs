//! The rows of a copy in a redb file.

use std::{
    fmt::Display,
    fs::File,
    io::{BufWriter, Write as _},
    path::{Path, PathBuf},
};

use redb::{Database, ReadableDatabase as _, TableDefinition, TableError};
use serde_json::Value;

use crate::{Commit, Row, Storage, StorageError, UnsentUpdates};

const FILE: &str = "collections.redb";
const NEW_FILE: &str = "collections.redb.new";
const ROWS: TableDefinition<'_, Row, &[u8]> = TableDefinition::new("rows");
/// Rows are read only once, when the node starts.
const CACHE_BYTES: usize = 4 << 20;

/// The file `collections.redb` in a data directory. The first commit creates it.
pub struct RedbStorage {
    directory: PathBuf,
    database: Result<Option<Database>, StorageError>,
}

impl RedbStorage {
    /// Opens the file, if it exists. If that fails, all methods return the error.
    #[must_use]
    pub fn open(directory: &Path) -> Self {
        let path = directory.join(FILE);
        let exists = path.try_exists().map_err(io);
        let database = exists.and_then(|exists| exists.then(|| open(&path)).transpose());
        Self { directory: directory.to_owned(), database }
    }

    /// A crash must not leave half of a database under the file's name.
    fn create(directory: &Path) -> Result<Database, StorageError> {
        let new = directory.join(NEW_FILE);
        File::create(&new).map_err(io)?;
        let database = builder().create(&new).map_err(io)?;
        std::fs::rename(new, directory.join(FILE)).map_err(io)?;
        File::open(directory).and_then(|directory| directory.sync_all()).map_err(io)?;
        Ok(database)
    }
}

impl Storage for RedbStorage {
    fn get(&self, row: Row) -> Result<Option<Vec<u8>>, StorageError> {
        let Some(database) = self.database.as_ref().map_err(Clone::clone)? else { return Ok(None) };
        match database.begin_read().map_err(io)?.open_table(ROWS) {
            Err(TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(table.map_err(io)?.get(row).map_err(io)?.map(|row| row.value().to_vec())),
        }
    }

    fn commit(&mut self, commit: Commit) -> Result<(), StorageError> {
        let database = match self.database.as_mut().map_err(|error| error.clone())? {
            Some(database) => database,
            missing => missing.insert(Self::create(&self.directory)?),
        };
        let transaction = database.begin_write().map_err(io)?;
        let mut table = transaction.open_table(ROWS).map_err(io)?;
        for rows in commit.removals {
            table.retain_in(rows, |_, _| false).map_err(io)?;
        }
        for (row, value) in commit.puts {
            table.insert(row, value.as_slice()).map_err(io)?;
        }
        drop(table);
        transaction.commit().map_err(io)
    }

    fn keep_unsent(&mut self, unsent: &UnsentUpdates<'_>) -> Result<(), StorageError> {
        let UnsentUpdates { state, confirmed, now_ms } = *unsent;
        let path = self.directory.join(format!("unsent-updates-{now_ms}.jsonl"));
        let mut file = BufWriter::new(File::create(&path).map_err(io)?);
        for (collection, key) in state.keys_changed_since(confirmed) {
            let value = state.read(collection, key, now_ms);
            let value =
                value.map_or(r#""deleted":true"#.into(), |json| format!(r#""value":{json}"#));
            let (collection, key) = (Value::from(collection), Value::from(key));
            writeln!(file, r#"{{"collection":{collection},"key":{key},{value}}}"#).map_err(io)?;
        }
        file.into_inner().map_err(io)?.sync_all().map_err(io)?;
        tracing::error!(
            updates = state.version().count_missing_in(confirmed),
            file = %path.display(),
            "the cluster has stopped waiting for this node's updates of collections, and may lack them; \
             the file has the keys with this node's values"
        );
        Ok(())
    }
}

fn builder() -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

fn open(path: &Path) -> Result<Database, StorageError> {
    builder().open(path).map_err(|error| match error {
        redb::DatabaseError::Storage(redb::StorageError::Corrupted(why)) => {
            StorageError::Damaged(why)
        }
        redb::DatabaseError::Storage(redb::StorageError::Io(error))
            if error.kind() == std::io::ErrorKind::InvalidData =>
        {
            StorageError::Damaged("the file is no database".into())
        }
        error => io(error),
    })
}

fn io(error: impl Display) -> StorageError {
    StorageError::Io(error.to_string())
}

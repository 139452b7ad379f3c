//! Components on disk, in files named by the hash of their bytes.
//!
//! A file is written under another name, synced, and renamed, so a file under its final name
//! is complete. Reading checks the hash: damaged bytes are an error that names the file.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use stead_model::ComponentHash;

/// The directory of components.
#[derive(Debug)]
pub struct ComponentStore {
    directory: PathBuf,
    /// Held while files are written or removed: a component that is uploaded again must not be
    /// removed as unused, and two uploads must not write the same partial file.
    writing: Mutex<()>,
}

/// Why a component can't be stored or read.
#[derive(Debug, thiserror::Error)]
pub enum ComponentStoreError {
    /// The file could not be read or written.
    #[error("{path} can't be read or written: {source}")]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file has other bytes than were written.
    #[error(
        "{path} is damaged: its bytes hash to {found}; deploy the component again to replace it"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The hash of its bytes.
        found: ComponentHash,
    },
}

impl ComponentStore {
    /// Opens or creates the directory, and removes the remains of interrupted writes.
    ///
    /// # Errors
    /// If it can't be created or read.
    pub fn open(directory: &Path) -> Result<Self, ComponentStoreError> {
        let at = |source| ComponentStoreError::Io { path: directory.to_owned(), source };
        fs::create_dir_all(directory).map_err(at)?;
        for file in fs::read_dir(directory).map_err(at)? {
            let path = file.map_err(at)?.path();
            if path.extension().is_some_and(|extension| extension == "partial") {
                fs::remove_file(&path)
                    .map_err(|source| ComponentStoreError::Io { path, source })?;
            }
        }
        Ok(Self { directory: directory.to_owned(), writing: Mutex::default() })
    }

    /// The hash of a component.
    #[must_use]
    pub fn hash(bytes: &[u8]) -> ComponentHash {
        ComponentHash(Sha256::digest(bytes).into())
    }

    /// Stores a component durably, unless it is stored already and undamaged.
    ///
    /// # Errors
    /// If it can't be written. No incomplete file is left under its name.
    pub fn put(&self, bytes: &[u8]) -> Result<ComponentHash, ComponentStoreError> {
        let hash = Self::hash(bytes);
        let path = self.path(hash);
        let _writing = self.writing.lock();
        if matches!(self.get(hash), Ok(Some(_))) {
            // `remove_unused` keeps recent uploads, and this is one.
            let touched = fs::File::options()
                .append(true)
                .open(&path)
                .and_then(|file| file.set_modified(SystemTime::now()));
            return touched
                .map(|()| hash)
                .map_err(|source| ComponentStoreError::Io { path, source });
        }
        let partial = path.with_extension("partial");
        let written = write_synced(&partial, bytes)
            .and_then(|()| fs::rename(&partial, &path))
            .and_then(|()| fs::File::open(&self.directory)?.sync_all());
        written.map_err(|source| {
            // If this fails, the next start removes the file.
            let _ = fs::remove_file(&partial);
            ComponentStoreError::Io { path, source }
        })?;
        Ok(hash)
    }

    /// Reads a component; `None` if it isn't stored.
    ///
    /// # Errors
    /// If it can't be read, or is damaged.
    pub fn get(&self, hash: ComponentHash) -> Result<Option<Vec<u8>>, ComponentStoreError> {
        let path = self.path(hash);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(ComponentStoreError::Io { path, source }),
        };
        let found = Self::hash(&bytes);
        if found == hash {
            Ok(Some(bytes))
        } else {
            Err(ComponentStoreError::Damaged { path, found })
        }
    }

    /// Removes unused components that are older than `age_min`: a younger one may have been
    /// uploaded to be deployed next. Returns how many were removed.
    ///
    /// # Errors
    /// If the directory can't be read, or a file can't be removed.
    pub fn remove_unused(
        &self,
        age_min: Duration,
        is_used: impl Fn(ComponentHash) -> bool,
    ) -> Result<usize, ComponentStoreError> {
        let at = |path: &Path| {
            let path = path.to_owned();
            |source| ComponentStoreError::Io { path, source }
        };
        let mut removed = 0;
        let _writing = self.writing.lock();
        for file in fs::read_dir(&self.directory).map_err(at(&self.directory))? {
            let path = file.map_err(at(&self.directory))?.path();
            let hash = path.file_stem().and_then(|stem| ComponentHash::parse(stem.to_str()?));
            let modified = fs::metadata(&path).and_then(|metadata| metadata.modified());
            let age = modified.map_err(at(&path))?.elapsed().unwrap_or_default();
            if age >= age_min && hash.is_some_and(|hash| !is_used(hash)) {
                fs::remove_file(&path).map_err(at(&path))?;
                removed += 1;
            }
        }
        Ok(removed)
    }

    fn path(&self, hash: ComponentHash) -> PathBuf {
        self.directory.join(format!("{hash}.wasm"))
    }
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    use io::Write;
    let mut file = fs::File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_component_is_detected_and_replaced() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = ComponentStore::open(directory.path()).expect("store");
        let hash = store.put(b"component").expect("stored");
        assert_eq!(store.get(hash).expect("read").as_deref(), Some(&b"component"[..]));
        assert_eq!(store.get(ComponentStore::hash(b"other")).expect("read"), None);

        let path = store.path(hash);
        fs::write(&path, b"compoment").expect("damaged");
        let error = store.get(hash).expect_err("the damage is detected").to_string();
        assert!(error.contains(path.to_str().expect("a path")), "{error}");

        assert_eq!(store.put(b"component").expect("stored again"), hash);
        assert!(store.get(hash).expect("read").is_some(), "storing it again repairs the file");
    }

    #[test]
    fn remains_of_interrupted_writes_are_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(directory.path().join("x.partial"), b"half").expect("written");
        ComponentStore::open(directory.path()).expect("store");
        assert_eq!(fs::read_dir(directory.path()).expect("listed").count(), 0);
    }

    #[test]
    fn old_unused_components_are_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = ComponentStore::open(directory.path()).expect("store");
        let (used, unused) = (store.put(b"a").expect("a"), store.put(b"b").expect("b"));
        let hour = Duration::from_secs(3600);
        assert_eq!(store.remove_unused(hour, |_| false).expect("removed"), 0, "they are new");
        assert_eq!(store.remove_unused(Duration::ZERO, |hash| hash == used).expect("removed"), 1);
        assert!(store.get(used).expect("read").is_some());
        assert!(store.get(unused).expect("read").is_none());
    }
}

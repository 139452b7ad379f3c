//! The compile cache: machine code on disk, so that a node starts without compiling.
//!
//! The node runs the cached code, so each file is authenticated with the secret key of the cache. A file
//! that is incomplete, altered, renamed or from another compiler is logged and removed, and the
//! component is compiled again. The loss of the cache costs only time, so its files aren't synced.
//!
//! Nodes on one machine can share a cache. While one of them compiles a component, a lock lets the
//! others wait for the result.

mod cache_file;
mod component_lock;
mod secret_key;

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use stead_model::ComponentHash;
use wasmtime::Engine;

use self::{
    cache_file::{CacheFile, CompilerId},
    component_lock::ComponentLock,
    secret_key::SecretKey,
};
use crate::artifact::OwnCode;

/// The extension of a file that is being written. A crash may leave such a file.
const TEMPORARY_EXTENSION: &str = "tmp";
/// The minimum age at which such a file is removed. Another node may still use a younger one.
const TEMPORARY_AGE_MIN: Duration = Duration::from_secs(600);
/// The extension of the file by which a component is locked.
const LOCK_EXTENSION: &str = "lock";
/// How long a node waits for a sign of life from another one. It may have been suspended while it held the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// The extension of a complete file.
const EXTENSION: &str = "compiled";

/// The compile cache of a node, or of several nodes on one machine.
#[derive(Debug)]
pub(crate) struct Cache {
    dir: PathBuf,
    bytes_max: u64,
    key: SecretKey,
    compiler: CompilerId,
}

impl Cache {
    /// Opens the cache in a directory. The directory and the secret key are created if necessary.
    /// The key is in the file `DIR.key`, which only its owner can read.
    pub(crate) fn open(dir: &Path, bytes_max: u64, engine: &Engine) -> io::Result<Self> {
        let with_path = |error: io::Error, path: &Path| {
            io::Error::new(error.kind(), format!("{}: {error}", path.display()))
        };
        fs::create_dir_all(dir).map_err(|error| with_path(error, dir))?;
        let mut key_file = dir.as_os_str().to_owned();
        key_file.push(".key");
        let key_file = PathBuf::from(key_file);
        let key = SecretKey::open(&key_file).map_err(|error| with_path(error, &key_file))?;
        let cache = Self { dir: dir.to_owned(), bytes_max, key, compiler: CompilerId::new(engine) };
        let locks = cache.files(LOCK_EXTENSION);
        for (path, metadata) in cache.files(TEMPORARY_EXTENSION).chain(locks) {
            let age = metadata.modified().ok().and_then(|modified| modified.elapsed().ok());
            if age.is_some_and(|age| age >= TEMPORARY_AGE_MIN) {
                remove(&path);
            }
        }
        Ok(cache)
    }

    /// Returns a component's code, if the cache has a valid file for it.
    pub(crate) fn get(&self, component: ComponentHash) -> Option<OwnCode> {
        let path = self.path(component);
        let file = match fs::File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                warn_unusable(&path, &error);
                return None;
            }
        };
        // The modification time is the time of the last use, by which files are evicted.
        let _ = file.set_modified(SystemTime::now());
        match CacheFile::new(&self.key, component, &self.compiler).read(file, self.bytes_max) {
            Ok(code) => Some(OwnCode::authenticated(code)),
            Err(error) => {
                remove(&path);
                warn_unusable(&path, &error);
                None
            }
        }
    }

    /// Locks a component, so that only one thread of one node compiles it. The lock only saves work:
    /// without it, several nodes may compile the component.
    pub(crate) fn lock(&self, component: ComponentHash) -> Option<ComponentLock> {
        let path = self.path(component).with_extension(LOCK_EXTENSION);
        ComponentLock::acquire(path, LOCK_TIMEOUT)
    }

    /// Stores a component's code. A failure is only logged.
    pub(crate) fn put(&self, component: ComponentHash, code: &OwnCode) {
        let path = self.path(component);
        let size = code.bytes().len() as u64;
        if size > self.bytes_max {
            tracing::warn!(
                %component, size, max = self.bytes_max,
                "the component's code is too large for the compile cache"
            );
            return;
        }
        let temporary = temporary_path(&path);
        let written = CacheFile::new(&self.key, component, &self.compiler)
            .write(&temporary, code.bytes())
            .and_then(|()| fs::rename(&temporary, &path));
        if let Err(error) = written {
            remove(&temporary);
            tracing::warn!(path = %path.display(), %error, "the compile cache can't be written");
            return;
        }
        self.evict(&path);
    }

    /// Removes the least recently used files until the rest is within the size limit. The file that
    /// was just written stays.
    fn evict(&self, just_written: &Path) {
        let mut files: Vec<(PathBuf, fs::Metadata)> = self.files(EXTENSION).collect();
        let mut total: u64 = files.iter().map(|(_, metadata)| metadata.len()).sum();
        files.sort_by_key(|(_, metadata)| metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH));
        for (path, metadata) in files {
            if total <= self.bytes_max {
                return;
            }
            if path != just_written {
                remove(&path);
                total = total.saturating_sub(metadata.len());
            }
        }
    }

    fn files(&self, extension: &'static str) -> impl Iterator<Item = (PathBuf, fs::Metadata)> {
        fs::read_dir(&self.dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .filter(move |path| path.extension().is_some_and(|found| found == extension))
            .filter_map(|path| {
                let metadata = fs::metadata(&path).ok()?;
                Some((path, metadata))
            })
    }

    /// The path of a component's file. The name includes the compiler, so that two versions of
    /// Stead can share the directory during an upgrade.
    fn path(&self, component: ComponentHash) -> PathBuf {
        self.dir.join(format!("{component}-{}.{EXTENSION}", self.compiler.short()))
    }
}

/// A new path in the same directory. Process ids wouldn't do: containers may share the directory.
fn temporary_path(path: &Path) -> PathBuf {
    let number = getrandom::u64().expect("the system provides random bytes");
    path.with_extension(format!("{number:016x}.{TEMPORARY_EXTENSION}"))
}

fn warn_unusable(path: &Path, error: &io::Error) {
    tracing::warn!(
        path = %path.display(), %error,
        "a file of the compile cache is unusable; compiling the component again"
    );
}

/// Removes a file. A file that can't be removed is found unusable again later.
fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "can't remove a file of the compile cache");
    }
}

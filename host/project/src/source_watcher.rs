//! Notices changes of source files by polling. Unlike notifications, polling works on network
//! file systems and container mounts, too.

use std::{
    collections::hash_map::DefaultHasher,
    hash::{Hash as _, Hasher as _},
    path::{Path, PathBuf},
    time::Duration,
};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Bounds the work of one poll.
const FILES_MAX: usize = 20_000;
/// Directories that builds and tools write to.
const IGNORED_DIRECTORIES: [&str; 6] =
    ["target", "node_modules", "dist", "build", "out", "__pycache__"];

/// Watches directories for changes.
#[derive(Debug)]
pub struct SourceWatcher {
    directories: Vec<PathBuf>,
    last_fingerprint: u64,
}

impl SourceWatcher {
    /// Starts watching. Later changes are noticed.
    pub fn new(directories: Vec<PathBuf>) -> Self {
        let last_fingerprint = fingerprint(&directories);
        Self { directories, last_fingerprint }
    }

    /// Waits for a change, and then until no file changes any more: editors and version control
    /// write many files at once.
    pub async fn wait_for_change(&mut self) {
        let mut previous = self.last_fingerprint;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let current = self.current_fingerprint().await;
            if current == previous && current != self.last_fingerprint {
                self.last_fingerprint = current;
                return;
            }
            previous = current;
        }
    }

    async fn current_fingerprint(&self) -> u64 {
        let directories = self.directories.clone();
        let task = tokio::task::spawn_blocking(move || fingerprint(&directories));
        task.await.unwrap_or(self.last_fingerprint)
    }
}

/// Hashes the paths, sizes and modification times of all source files.
fn fingerprint(directories: &[PathBuf]) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut files_left = FILES_MAX;
    for directory in directories {
        hash_directory(directory, &mut hasher, &mut files_left);
    }
    hasher.finish()
}

fn hash_directory(directory: &Path, hasher: &mut DefaultHasher, files_left: &mut usize) {
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    let mut entries: Vec<_> = entries.filter_map(Result::ok).collect();
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        if is_ignored(&entry.file_name().to_string_lossy()) || *files_left == 0 {
            continue;
        }
        *files_left -= 1;
        // This doesn't follow symbolic links, which could form a cycle.
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            hash_directory(&entry.path(), hasher, files_left);
        } else {
            entry.path().hash(hasher);
            metadata.len().hash(hasher);
            metadata.modified().ok().hash(hasher);
        }
    }
}

fn is_ignored(name: &str) -> bool {
    name.starts_with('.')
        || matches!(name, "Cargo.lock" | "package-lock.json")
        || name.ends_with(".wasm")
        || IGNORED_DIRECTORIES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_output_does_not_change_the_fingerprint() {
        let directory = tempfile::tempdir().expect("a directory");
        let directories = [directory.path().to_owned()];
        let write = |path: &str, contents: &str| {
            let path = directory.path().join(path);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            std::fs::write(path, contents).expect("written");
        };
        write("src/lib.rs", "a");
        let first = fingerprint(&directories);
        assert_eq!(fingerprint(&directories), first);
        for path in ["target/x", ".git/x", "Cargo.lock", "dist/cart.wasm", "cart.wasm"] {
            write(path, "b");
            assert_eq!(fingerprint(&directories), first, "{path}");
        }
        write("src/lib.rs", "longer");
        let second = fingerprint(&directories);
        assert_ne!(second, first);
        write("entity.toml", "x");
        assert_ne!(fingerprint(&directories), second);
    }

    #[tokio::test]
    async fn each_change_is_reported_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut watcher = SourceWatcher::new(vec![directory.path().to_owned()]);
        std::fs::write(directory.path().join("x"), "1").expect("written");
        watcher.wait_for_change().await;
        let again = tokio::time::timeout(4 * POLL_INTERVAL, watcher.wait_for_change()).await;
        assert!(again.is_err(), "nothing has changed since");
    }
}

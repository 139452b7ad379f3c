//! A directory as a [`Disk`].

use std::{
    fs::{File, OpenOptions, TryLockError},
    io,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

use parking_lot::Mutex;
use rustix::{
    fs::{FallocateFlags, fallocate},
    io::Errno,
};

use super::{Disk, DiskFile, DiskLock, direct_writer::DirectWriter};

/// How much of a removed file is freed at once.
const TRUNCATION_STEP_BYTES: u64 = 1 << 20;

/// The files below a directory.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
}

impl RealDisk {
    /// Uses a directory, which is created if it doesn't exist.
    ///
    /// # Errors
    /// The operating system's.
    pub fn open(root: &Path) -> io::Result<Self> {
        std::fs::create_dir_all(root)?;
        // The directory's own name is durable once its parent is synced.
        match root.parent() {
            Some(above) if !above.as_os_str().is_empty() => File::open(above)?.sync_all()?,
            _ => {}
        }
        Ok(Self { root: root.to_owned() })
    }

    fn path(&self, path: &str) -> PathBuf {
        if path.is_empty() { self.root.clone() } else { self.root.join(path) }
    }
}

impl Disk for RealDisk {
    fn make_dir(&self, dir: &str) -> io::Result<()> {
        std::fs::create_dir_all(self.path(dir))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(self.path(dir))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(self.path(path))?;
        Ok(Arc::new(RealFile::new(file)))
    }

    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut options = OpenOptions::new();
        options.create(true).truncate(true).read(true).write(true);
        Ok(Arc::new(RealFile::new(options.open(self.path(path))?)))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        std::fs::remove_file(self.path(path))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.path(from), self.path(to))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        File::open(self.path(dir))?.sync_all()
    }

    fn lock(&self, path: &str) -> io::Result<Option<Box<dyn DiskLock>>> {
        let mut options = OpenOptions::new();
        let file =
            options.create(true).truncate(false).read(true).write(true).open(self.path(path))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Box::new(RealLock(file)))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn describe(&self, path: &str) -> String {
        self.path(path).display().to_string()
    }
}

/// The operating system releases the lock with the descriptor, however the process ends.
#[derive(Debug)]
#[expect(dead_code, reason = "held only for its lock")]
struct RealLock(File);

impl DiskLock for RealLock {}

#[derive(Debug)]
struct RealFile {
    file: File,
    direct: Mutex<DirectWriter>,
}

impl RealFile {
    fn new(file: File) -> Self {
        Self { file, direct: Mutex::default() }
    }
}

impl DiskFile for RealFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    fn write_direct(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let mut direct = self.direct.lock();
        if direct.write(&self.file, offset, bytes)? {
            return Ok(());
        }
        self.write(offset, bytes)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        if len == 0 {
            return Ok(());
        }
        // On macOS, `fallocate` would cut a longer file, and add all of `len` to the file's space.
        // It would not prevent a full disk either, because APFS copies on write.
        let allocated = match cfg!(target_os = "macos") {
            true => Err(Errno::OPNOTSUPP),
            false => fallocate(&self.file, FallocateFlags::empty(), 0, len),
        };
        match allocated {
            Ok(()) => Ok(()),
            // The file system can't allocate in advance: a later write may find the disk full.
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
                if self.len()? < len {
                    self.file.set_len(len)?;
                }
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn truncate_gradually(&self, deadline: Instant) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        // The file has another name, for example in a copy of the data directory that was made with hard links.
        if metadata.nlink() > 0 {
            return Ok(());
        }
        let mut len = metadata.len();
        while len > TRUNCATION_STEP_BYTES && Instant::now() < deadline {
            len -= TRUNCATION_STEP_BYTES;
            self.file.set_len(len)?;
            // A journaling file system would otherwise discard the blocks of all steps together.
            self.file.sync_data()?;
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        // On macOS this is `F_FULLFSYNC`. A plain `fsync` would leave the data in the drive's cache.
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_unlinked_file_is_truncated_before_the_deadline() {
        let directory = tempfile::tempdir().expect("a directory");
        let disk = RealDisk::open(directory.path()).expect("opened");
        let file = disk.create("segment").expect("created");
        file.allocate(4 * TRUNCATION_STEP_BYTES).expect("allocated");
        let steps_left_after = |seconds| {
            file.truncate_gradually(Instant::now() + Duration::from_secs(seconds)).expect("freed");
            file.len().expect("a length") / TRUNCATION_STEP_BYTES
        };
        std::fs::hard_link(disk.path("segment"), disk.path("copy")).expect("linked");
        disk.remove("segment").expect("removed");
        assert_eq!(steps_left_after(60), 4);
        disk.remove("copy").expect("removed");
        assert_eq!([steps_left_after(0), steps_left_after(60)], [4, 1]);
    }
}

//! The journal's view of a disk, implemented by a directory and by a simulated disk.
//!
//! The journal relies on these guarantees, and the simulated disk gives no others:
//!
//! - Data written before a successful [`DiskFile::sync`] survives a power loss. Each sector (512
//!   bytes) written since then may survive or not.
//! - A sector is written completely or not at all.
//! - Created, renamed and removed names survive a power loss only after [`Disk::sync_dir`]. Before
//!   that, each of these changes may be undone.
//! - After a failed sync, the state of all data written before it is unknown.

mod direct_writer;
mod real;
#[cfg(feature = "simulation")]
pub mod sim;

use std::{fmt, io, sync::Arc, time::Instant};

pub use real::RealDisk;

/// The size of a sector, which a disk writes completely or not at all.
pub(crate) const SECTOR_BYTES: u64 = 512;

/// A disk. Paths have the form `name` or `directory/name`.
pub trait Disk: fmt::Debug + Send + Sync {
    /// Creates a directory, if it doesn't exist.
    ///
    /// # Errors
    /// The operating system's.
    fn make_dir(&self, dir: &str) -> io::Result<()>;

    /// The names of the files in a directory; the empty path is the root.
    ///
    /// # Errors
    /// The operating system's.
    fn list(&self, dir: &str) -> io::Result<Vec<String>>;

    /// Opens an existing file for reading and writing.
    ///
    /// # Errors
    /// The operating system's; `NotFound` if the file doesn't exist.
    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Creates an empty file, or truncates an existing one.
    ///
    /// # Errors
    /// The operating system's.
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Removes a file. The removal is durable after the next [`Self::sync_dir`].
    ///
    /// # Errors
    /// The operating system's; `NotFound` if the file doesn't exist.
    fn remove(&self, path: &str) -> io::Result<()>;

    /// Renames a file within its directory, and replaces an existing file of the new name.
    ///
    /// # Errors
    /// The operating system's.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// The operating system's.
    fn sync_dir(&self, dir: &str) -> io::Result<()>;

    /// Takes a lock, which is held until it is dropped or the process ends; `None` if another
    /// process holds it.
    ///
    /// # Errors
    /// The operating system's.
    fn lock(&self, path: &str) -> io::Result<Option<Box<dyn DiskLock>>>;

    /// The full path, for messages.
    fn describe(&self, path: &str) -> String;
}

/// A held lock.
pub trait DiskLock: fmt::Debug + Send + Sync {}

/// An open file. It stays usable after it is renamed or removed.
pub trait DiskFile: fmt::Debug + Send + Sync {
    /// The file's length in bytes.
    ///
    /// # Errors
    /// The operating system's.
    fn len(&self) -> io::Result<u64>;

    /// Whether the file is empty.
    ///
    /// # Errors
    /// The operating system's.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Fills a buffer from an offset.
    ///
    /// # Errors
    /// The operating system's; `UnexpectedEof` if the file is too short.
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes bytes at an offset; the file grows as needed.
    ///
    /// # Errors
    /// The operating system's; some of the bytes may be written.
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// As [`Self::write`], without the operating system's page cache if possible. That makes the
    /// next sync faster. Only whole sectors are written so.
    ///
    /// # Errors
    /// Those of [`Self::write`].
    fn write_direct(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write(offset, bytes)
    }

    /// Truncates the file, or extends it with zeros that take no space yet.
    ///
    /// # Errors
    /// The operating system's.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Allocates space for a length, and extends the file to it. Writes within the allocated space
    /// can't fail with a full disk.
    ///
    /// # Errors
    /// The operating system's; `StorageFull` if there is too little space.
    fn allocate(&self, len: u64) -> io::Result<()>;

    /// Truncates a removed file in small steps, until a deadline. The rest is freed when the file is closed.
    /// The removal must be durable, and the file must have no reader.
    ///
    /// A file system that discards freed blocks (TRIM) stalls all other writes while it frees a large file at once.
    ///
    /// # Errors
    /// The operating system's.
    fn truncate_gradually(&self, _deadline: Instant) -> io::Result<()> {
        Ok(())
    }

    /// Makes written data durable.
    ///
    /// # Errors
    /// The operating system's. The state of all data written before is then unknown.
    fn sync(&self) -> io::Result<()>;
}

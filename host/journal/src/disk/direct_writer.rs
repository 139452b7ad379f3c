//! Direct I/O: writes that bypass the operating system's page cache.

use std::{fs::File, io, os::unix::fs::FileExt};

use rustix::io::Errno;

use super::SECTOR_BYTES;

/// The alignment of the buffer in memory. Some devices need less.
const BUFFER_ALIGNMENT: usize = 4096;
/// The longest direct write, so that the buffer stays small. For longer ones, the page cache is fast enough.
const LENGTH_MAX: usize = 1 << 20;

/// Writes to a file directly, as long as its file system and device support that.
#[derive(Debug, Default)]
pub(super) enum DirectWriter {
    /// Nothing was written yet.
    #[default]
    Closed,
    Open {
        file: File,
        buffer: Vec<u8>,
    },
    Unsupported,
}

impl DirectWriter {
    /// Writes bytes at an offset of the file. Returns false if that isn't possible with direct I/O.
    /// Some of the bytes may be written nevertheless.
    pub(super) fn write(&mut self, to: &File, offset: u64, bytes: &[u8]) -> io::Result<bool> {
        let is_aligned = offset.is_multiple_of(SECTOR_BYTES)
            && (bytes.len() as u64).is_multiple_of(SECTOR_BYTES);
        if !is_aligned || bytes.len() > LENGTH_MAX {
            return Ok(false);
        }
        if matches!(self, Self::Closed) {
            *self = reopen(to)
                .map_or(Self::Unsupported, |file| Self::Open { file, buffer: Vec::new() });
        }
        let Self::Open { file, buffer } = self else { return Ok(false) };
        let aligned = copy_aligned(buffer, bytes);
        match file.write_all_at(aligned, offset) {
            Ok(()) => Ok(true),
            // The device has larger sectors, or the file system can't do this.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::INVAL) => {
                *self = Self::Unsupported;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}

/// Opens a file again for direct I/O, even if it was renamed. The flag can't be set on the existing
/// descriptor, because that would change its reads, too.
#[cfg(target_os = "linux")]
fn reopen(file: &File) -> io::Result<File> {
    use std::{
        fs::OpenOptions,
        os::{fd::AsRawFd, unix::fs::OpenOptionsExt},
    };

    let flags = i32::try_from(rustix::fs::OFlags::DIRECT.bits()).map_err(io::Error::other)?;
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    OpenOptions::new().write(true).custom_flags(flags).open(path)
}

#[cfg(not(target_os = "linux"))]
fn reopen(_: &File) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Copies bytes to an aligned place in a buffer.
fn copy_aligned<'a>(buffer: &'a mut Vec<u8>, bytes: &[u8]) -> &'a [u8] {
    let length = bytes.len() + BUFFER_ALIGNMENT;
    if buffer.len() < length {
        buffer.resize(length, 0);
    }
    let start = buffer.as_ptr().align_offset(BUFFER_ALIGNMENT);
    let aligned = buffer.get_mut(start..start + bytes.len()).expect("the buffer has extra space");
    aligned.copy_from_slice(bytes);
    aligned
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn direct_and_buffered_writes_are_seen_by_reads() {
        let file = tempfile::tempfile().expect("a file");
        let mut writer = DirectWriter::default();
        let mut expected = vec![0; 64 << 10];
        file.write_all_at(&expected, 0).expect("space");
        let mut direct = 0;
        for round in 0..200_u8 {
            let offset = usize::from(round) * 37 % 100 * 512;
            let length = if round % 5 == 0 { 700 } else { 512 * (1 + usize::from(round) % 9) };
            let bytes = vec![round + 1; length];
            if writer.write(&file, offset as u64, &bytes).expect("space") {
                direct += 1;
            } else {
                file.write_all_at(&bytes, offset as u64).expect("space");
            }
            expected[offset..offset + length].copy_from_slice(&bytes);
            let mut found = vec![0; expected.len()];
            file.read_exact_at(&mut found, 0).expect("the file's length");
            assert!(found == expected, "after write {round} of {length} bytes at {offset}");
        }
        let is_supported = !matches!(writer, DirectWriter::Unsupported);
        assert_eq!(direct, if is_supported { 160 } else { 0 });
    }

    #[test]
    fn unaligned_and_long_writes_are_left_to_the_page_cache() {
        let file = tempfile::tempfile().expect("a file");
        let mut writer = DirectWriter::default();
        for (offset, length) in [(1, 512), (0, 511), (0, LENGTH_MAX + 512)] {
            assert!(!writer.write(&file, offset, &vec![1; length]).expect("no write"));
        }
        assert_eq!(file.metadata().expect("an open file").len(), 0);
    }
}

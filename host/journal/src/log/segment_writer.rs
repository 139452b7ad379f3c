//! Writes groups to the newest segment.

use std::sync::Arc;

use super::SegmentScan;
use crate::{
    JournalError,
    disk::{Disk, DiskFile, SECTOR_BYTES},
    format::segment::{
        GroupHeader, RECORD_PREFIX_BYTES, SegmentHeader, encode_header, group_bytes,
    },
};

/// The directory of the segments.
pub(crate) fn directory() -> &'static str {
    "log"
}

/// The path of the segment that begins with a record.
pub(crate) fn path_of(first_record: u64) -> String {
    format!("log/{first_record:020}.log")
}

/// The first record of a segment, from its file name.
pub(crate) fn first_record_of(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".log")?;
    if digits.len() == 20 { digits.parse().ok() } else { None }
}

/// The segment that groups are written to.
pub(crate) struct SegmentWriter {
    pub(crate) path: String,
    pub(crate) described: String,
    pub(crate) first_record: u64,
    pub(crate) salt: u64,
    file: Arc<dyn DiskFile>,
    /// The offset of the next group.
    pub(crate) end: u64,
    /// The offset up to which the file has been written. File systems mark allocated space as
    /// unwritten. The first write clears the mark, which makes its fsync 50% more expensive.
    written: u64,
    /// The size of the file, unless a group is larger.
    pub(crate) bytes_max: u64,
}

/// How many zero bytes are written ahead of the end.
const WRITE_AHEAD_BYTES: u64 = 256 << 10;

impl SegmentWriter {
    /// Creates a segment durably, with all its space allocated.
    pub(crate) fn create(
        disk: &dyn Disk,
        path: String,
        header: &SegmentHeader,
        bytes_max: u64,
    ) -> Result<Self, JournalError> {
        let described = disk.describe(&path);
        let created = (|| {
            let file = disk.create(&path)?;
            let bytes = encode_header(header);
            file.allocate(bytes_max.max(bytes.len() as u64 + SECTOR_BYTES))?;
            file.write(0, &bytes)?;
            file.sync()?;
            disk.sync_dir(directory())?;
            Ok((file, bytes.len() as u64))
        })();
        match created {
            Ok((file, end)) => Ok(Self {
                path,
                described,
                first_record: header.first_record,
                salt: header.salt,
                file,
                end,
                written: end,
                bytes_max,
            }),
            Err(error) => {
                // The segment holds nothing yet, and is created again under the same name.
                let _ = disk.remove(&path);
                Err(JournalError::io("make", &described, &error))
            }
        }
    }

    /// Continues a segment after recovery has read it.
    ///
    /// Bytes behind the segment's end may be a torn group. They are overwritten with zeros, so that
    /// they are never taken for an acknowledged group.
    ///
    /// The last group may never have been synced, or its fsync may have failed and left pages that
    /// the system takes for clean. So the header and the last group are written again. A marker
    /// then proves that everything before it is durable.
    pub(crate) fn reopen(
        disk: &dyn Disk,
        header: &SegmentHeader,
        scan: &SegmentScan,
        bytes_max: u64,
    ) -> Result<Self, JournalError> {
        let path = path_of(header.first_record);
        let described = disk.describe(&path);
        let io = |error: std::io::Error| JournalError::io("open", &described, &error);
        let opened = (|| {
            let file = disk.open(&path)?;
            let length = file.len()?;
            let rewrite = |from: u64, until: u64| {
                let size = usize::try_from(until.min(length).saturating_sub(from)).unwrap_or(0);
                let mut bytes = vec![0; size];
                file.read(from, &mut bytes)?;
                file.write(from, &bytes)
            };
            rewrite(0, scan.groups_start)?;
            if let Some(from) = scan.last {
                rewrite(from, scan.end)?;
            }
            overwrite_with_zeros(&*file, scan.end, length)?;
            file.allocate(bytes_max.max(length))?;
            file.sync()?;
            Ok(file)
        })();
        let mut segment = Self {
            file: opened.map_err(io)?,
            path,
            first_record: header.first_record,
            salt: header.salt,
            end: scan.end,
            written: scan.end,
            bytes_max,
            described: described.clone(),
        };
        if scan.last.is_some() && !scan.ends_with_marker && segment.fits(0) {
            segment.write(scan.next_record, &[], &mut Vec::new())?;
        }
        Ok(segment)
    }

    /// Deletes a segment that holds nothing of value.
    pub(crate) fn delete(self, disk: &dyn Disk) {
        // A file that stays is found to be empty, or is created again.
        let _ = disk.remove(&self.path);
    }

    /// Whether a group with this many bytes of records fits.
    pub(crate) fn fits(&self, records_bytes: usize) -> bool {
        self.end.saturating_add(group_bytes(records_bytes)) <= self.bytes_max
    }

    /// Writes a group and syncs it.
    pub(crate) fn write(
        &mut self,
        first_record: u64,
        records: &[Vec<u8>],
        buffer: &mut Vec<u8>,
    ) -> Result<(), JournalError> {
        let length: usize = records.iter().map(|record| RECORD_PREFIX_BYTES + record.len()).sum();
        let header = GroupHeader {
            salt: self.salt,
            offset: self.end,
            first_record,
            count: u32::try_from(records.len()).expect("the number of records is limited"),
            length: u32::try_from(length).expect("the size of a group is limited"),
        };
        buffer.clear();
        buffer.extend_from_slice(&header.encode());
        for record in records {
            let length = u32::try_from(record.len()).expect("the size of a record is limited");
            buffer.extend_from_slice(&length.to_le_bytes());
            buffer.extend_from_slice(record);
        }
        buffer.extend_from_slice(&header.trailer());
        // Padded to the end of the sector, so that no older bytes follow the group.
        buffer.resize(buffer.len().next_multiple_of(SECTOR_BYTES as usize), 0);
        let end = header.end();
        let mut written = self.written;
        if end > written {
            written = end.saturating_add(WRITE_AHEAD_BYTES).min(self.bytes_max).max(end);
            buffer.resize(buffer.len() + usize::try_from(written - end).unwrap_or(0), 0);
        }
        if let Err(error) = self.file.write_direct(self.end, buffer) {
            return Err(self.undo_write(&error, buffer.len()));
        }
        self.file
            .sync()
            .map_err(|error| JournalError::io_fatal("sync", &self.described, &error))?;
        (self.end, self.written) = (end, written);
        Ok(())
    }

    /// Handles a failed write. If the disk was full, the part that was written is overwritten, so
    /// that the group certainly isn't there. If that fails too, the outcome is unknown.
    fn undo_write(&self, error: &std::io::Error, length: usize) -> JournalError {
        let failure = JournalError::io("write", &self.described, error);
        if !failure.is_disk_full() {
            return failure;
        }
        // Without its first sector there is no group. That sector had space, or nothing was
        // written.
        let sector = vec![0; SECTOR_BYTES as usize];
        let known = self.file.len().unwrap_or(0);
        if length > 0 && self.end < known {
            let undone = self.file.write(self.end, &sector).and_then(|()| self.file.sync());
            if let Err(error) = undone {
                return JournalError::io_fatal("write", &self.described, &error);
            }
        }
        failure
    }
}

/// Overwrites all bytes that aren't zero.
fn overwrite_with_zeros(file: &dyn DiskFile, from: u64, length: u64) -> std::io::Result<()> {
    let zeros = vec![0; 1 << 16];
    let mut present = vec![0; 1 << 16];
    let mut at = from;
    while at < length {
        let part = usize::try_from(length - at).unwrap_or(usize::MAX).min(zeros.len());
        if let (Some(present), Some(zeros)) = (present.get_mut(..part), zeros.get(..part)) {
            file.read(at, present)?;
            if present != zeros {
                file.write(at, zeros)?;
            }
        }
        at += part as u64;
    }
    Ok(())
}

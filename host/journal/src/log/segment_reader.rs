//! Reads segments, and distinguishes a write that a crash cut off from corruption.

use std::sync::Arc;

use stead_model::{Entry, PartitionId};

use super::{Extent, GroupLocation};
use crate::{
    JournalError,
    disk::{Disk, DiskFile, SECTOR_BYTES},
    format::{
        DecodeError,
        record::{self, Record},
        segment::{
            GROUP_HEADER_BYTES, GROUP_MAGIC_BYTES as GROUP_MAGIC, GroupHeader, PRELUDE_BYTES,
            RECORD_PREFIX_BYTES, SegmentHeader, TRAILER_BYTES, decode_header, header_length,
        },
    },
};

/// The read size while searching for groups behind the end of a segment.
const CHUNK_BYTES: usize = 1 << 20;

/// The result of reading all records of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SegmentScan {
    /// The number of the next record after the segment's last.
    pub(crate) next_record: u64,
    /// The offset of the next group to be written.
    pub(crate) end: u64,
    /// The offset of the first group.
    pub(crate) groups_start: u64,
    /// The offset of the last group, if there is one.
    pub(crate) last: Option<u64>,
    /// Whether the last group is a marker: an empty group, which proves that the groups before it
    /// are durable.
    pub(crate) ends_with_marker: bool,
}

pub(crate) struct SegmentReader {
    file: Arc<dyn DiskFile>,
    described: String,
    length: u64,
    header: SegmentHeader,
    /// The offset of the first group.
    groups_start: u64,
}

impl SegmentReader {
    /// Opens a segment and reads its header. Returns `None` if the segment has neither a header nor
    /// groups: a crash interrupted its creation.
    pub(crate) fn open(disk: &dyn Disk, path: &str) -> Result<Option<Self>, JournalError> {
        let described = disk.describe(path);
        let io = |error: std::io::Error| JournalError::io_fatal("read", &described, &error);
        let file = disk.open(path).map_err(io)?;
        let length = file.len().map_err(io)?;
        match read_header(&*file, length).map_err(io)? {
            Ok((header, groups_start)) => {
                Ok(Some(Self { file, described, length, header, groups_start }))
            }
            Err(error) => {
                // A torn header may have left some of its sectors. Groups are only written behind a
                // complete header, so a group proves that the header was corrupted later.
                if find_sector(&*file, 0, length, |start, _| start == GROUP_MAGIC)
                    .map_err(io)?
                    .is_none()
                {
                    return Ok(None);
                }
                Err(JournalError::corrupted(&described, "byte 0", error.to_string()))
            }
        }
    }

    pub(crate) fn header(&self) -> &SegmentHeader {
        &self.header
    }

    /// The size of the file.
    pub(crate) fn bytes(&self) -> u64 {
        self.length
    }

    /// Passes the segment's records to `each`, in order, with the location of their group. In the
    /// last segment, an invalid last group is treated as a torn write.
    pub(crate) fn records(
        &self,
        last: bool,
        mut for_each: impl FnMut(GroupLocation, Record) -> Result<(), JournalError>,
    ) -> Result<SegmentScan, JournalError> {
        let first = self.header.first_record;
        let (groups_start, end) = (self.groups_start, self.groups_start);
        let mut scan = SegmentScan {
            next_record: first,
            end,
            groups_start,
            last: None,
            ends_with_marker: false,
        };
        while let Some((group, records)) = self.group(scan.end, scan.next_record)? {
            let location =
                GroupLocation { segment: first, offset: scan.end, record: scan.next_record };
            (scan.last, scan.ends_with_marker) = (Some(scan.end), records.is_empty());
            scan.next_record += records.len() as u64;
            scan.end = group.end();
            records.into_iter().try_for_each(|record| for_each(location, record))?;
        }
        self.check_end(scan.end, last)?;
        Ok(scan)
    }

    /// Reads the entries of an extent.
    pub(crate) fn extent(
        &self,
        extent: &Extent,
        partition: PartitionId,
    ) -> Result<Vec<Entry>, JournalError> {
        let Some((_, records)) = self.group(extent.group.offset, extent.group.record)? else {
            return Err(self.corrupted(
                extent.group.offset,
                "a group that was valid can't be decoded any more",
            ));
        };
        let mut entries: Vec<Entry> = Vec::new();
        for record in records {
            match record {
                Record::Entry(entry) if entry.partition == partition => entries.push(entry),
                Record::Truncation(of, after) if of == partition => {
                    entries.retain(|entry| entry.index <= after.index);
                }
                Record::Reset(of, _) if of == partition => entries.clear(),
                Record::Reset(..)
                | Record::Entry(_)
                | Record::Truncation(..)
                | Record::Vote(..)
                | Record::Commits(_) => {}
            }
        }
        entries.retain(|entry| (extent.first..=extent.last).contains(&entry.index));
        Ok(entries)
    }

    fn io(&self, error: &std::io::Error) -> JournalError {
        JournalError::io_fatal("read", &self.described, error)
    }

    fn corrupted(&self, at: u64, reason: impl Into<String>) -> JournalError {
        JournalError::corrupted(&self.described, format!("byte {at}"), reason)
    }

    /// Reads the group at an offset; `None` if there is no valid group.
    fn group(
        &self,
        at: u64,
        first_record: u64,
    ) -> Result<Option<(GroupHeader, Vec<Record>)>, JournalError> {
        let header = read(&*self.file, self.length, at, GROUP_HEADER_BYTES);
        let Some(header) = header
            .map_err(|error| self.io(&error))?
            .and_then(|bytes| GroupHeader::decode(bytes.first_chunk()?, self.header.salt, at))
        else {
            return Ok(None);
        };
        if header.first_record != first_record {
            let first = header.first_record;
            let reason = format!("a group begins with record {first}, not {first_record}");
            return Err(self.corrupted(at, reason));
        }
        let length = header.length as usize;
        let body = at + GROUP_HEADER_BYTES as u64;
        let body = read(&*self.file, self.length, body, length + TRAILER_BYTES);
        let Some(body) = body.map_err(|error| self.io(&error))? else { return Ok(None) };
        let Some((mut rest, trailer)) = body.split_at_checked(length) else { return Ok(None) };
        if trailer != header.trailer() {
            return Ok(None);
        }
        let mut records = Vec::new();
        for number in (header.first_record..).take(header.count as usize) {
            let record =
                rest.split_first_chunk::<RECORD_PREFIX_BYTES>().and_then(|(size, after)| {
                    after.split_at_checked(u32::from_le_bytes(*size) as usize)
                });
            let Some((record, after)) = record else { return Ok(None) };
            match record::decode(record, number) {
                Ok(record) => records.push(record),
                // An invalid record makes the group invalid.
                Err(DecodeError::Checksum | DecodeError::Truncated) => return Ok(None),
                // The checksum is right, so this isn't a torn write.
                Err(error @ (DecodeError::Version(_) | DecodeError::Invalid(_))) => {
                    let location = format!("record {number} in the group at byte {at}");
                    return Err(JournalError::corrupted(
                        &self.described,
                        location,
                        error.to_string(),
                    ));
                }
            }
            rest = after;
        }
        Ok(rest.is_empty().then_some((header, records)))
    }

    /// Checks an offset without a valid group. It is the end of the log, unless a valid group or
    /// another segment follows: then the group at the offset is corrupted.
    fn check_end(&self, at: u64, last: bool) -> Result<(), JournalError> {
        let first_sector = usize::try_from(self.length.saturating_sub(at)).unwrap_or(usize::MAX);
        let first_sector =
            read(&*self.file, self.length, at, first_sector.min(SECTOR_BYTES as usize));
        let first_sector = first_sector.map_err(|error| self.io(&error))?;
        let is_blank = first_sector.is_none_or(|bytes| bytes.iter().all(|byte| *byte == 0));
        if !last && !is_blank {
            return Err(self.corrupted(at, "a group is invalid, and a later segment follows"));
        }
        let salt = self.header.salt;
        let later = find_sector(&*self.file, at + SECTOR_BYTES, self.length, |start, offset| {
            start.first_chunk().is_some_and(|b| GroupHeader::decode(b, salt, offset).is_some())
        });
        match later.map_err(|error| self.io(&error))? {
            None => Ok(()),
            Some(later) => Err(self.corrupted(
                at,
                format!("a group is invalid, and a valid group follows at byte {later}"),
            )),
        }
    }
}

/// Reads bytes of a file; `None` if the file is too short.
fn read(
    file: &dyn DiskFile,
    file_length: u64,
    at: u64,
    length: usize,
) -> std::io::Result<Option<Vec<u8>>> {
    if at.saturating_add(length as u64) > file_length {
        return Ok(None);
    }
    let mut bytes = vec![0; length];
    file.read(at, &mut bytes)?;
    Ok(Some(bytes))
}

/// Finds the first sector at or after an offset that begins with a group header's magic number
/// and satisfies `property`.
fn find_sector(
    file: &dyn DiskFile,
    from: u64,
    length: u64,
    property: impl Fn(&[u8], u64) -> bool,
) -> std::io::Result<Option<u64>> {
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut at = from;
    while at < length {
        let part = usize::try_from(length - at).unwrap_or(usize::MAX).min(CHUNK_BYTES);
        let Some(bytes) = chunk.get_mut(..part) else { break };
        file.read(at, bytes)?;
        for (nth, first_sector) in bytes.chunks(SECTOR_BYTES as usize).enumerate() {
            let offset = at + nth as u64 * SECTOR_BYTES;
            let start = first_sector.get(..GROUP_HEADER_BYTES).unwrap_or(first_sector);
            if start.starts_with(&GROUP_MAGIC) && property(start, offset) {
                return Ok(Some(offset));
            }
        }
        at += part as u64;
    }
    Ok(None)
}

/// Reads the segment's header and the offset of its first group.
fn read_header(
    file: &dyn DiskFile,
    file_length: u64,
) -> std::io::Result<Result<(SegmentHeader, u64), DecodeError>> {
    let Some(prelude) = read(file, file_length, 0, PRELUDE_BYTES)? else {
        return Ok(Err(DecodeError::Truncated));
    };
    let length = match prelude.first_chunk().ok_or(DecodeError::Truncated).and_then(header_length) {
        Ok(length) => length,
        Err(error) => return Ok(Err(error)),
    };
    let Some(sealed) = read(file, file_length, PRELUDE_BYTES as u64, length)? else {
        return Ok(Err(DecodeError::Truncated));
    };
    let groups_start = ((PRELUDE_BYTES + length) as u64).next_multiple_of(SECTOR_BYTES);
    Ok(decode_header(&sealed).map(|header| (header, groups_start)))
}

//! The encoding of log segments.
//!
//! ```text
//! header   magic "STEADLOG", length, sealed SegmentHeader; padded to a sector
//! group    at the start of a sector: GroupHeader, records, trailer
//! group    ...
//! ```
//!
//! A group is what one fsync makes durable. Its header contains the segment's salt and the group's
//! offset. The salt is random and never leaves the node, so neither a leftover of another file nor
//! a caller's data can look like a group. The trailer is the group's last bytes, so a torn write
//! is never complete by chance.

#![expect(clippy::indexing_slicing, reason = "constant ranges of arrays of constant size")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stead_model::{EntryId, LogIndex, PartitionId, Term};

use super::{Bytes16, DecodeError, Kind, seal, unseal};
use crate::disk::SECTOR_BYTES;

const MAGIC: &[u8; 8] = b"STEADLOG";
/// The size of the magic number and the header's length.
pub(crate) const PRELUDE_BYTES: usize = 12;
/// The maximum size of a header: enough for the last entries of 4,096 partitions.
pub(crate) const SEGMENT_HEADER_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    pub(crate) cluster: u128,
    pub(crate) node: u128,
    /// A random number, different for each segment.
    pub(crate) salt: u64,
    /// The number of the segment's first record.
    pub(crate) first_record: u64,
    /// The last entry of each partition before this segment.
    pub(crate) last_entries: LastEntries,
    /// Set if the segment is compacted: it replaces the later segments whose first record is below
    /// this number. The log continues with this record or a later one.
    pub(crate) compacted_until: Option<u64>,
}

/// The last entry of each partition.
pub(crate) type LastEntries = BTreeMap<PartitionId, EntryId>;

#[derive(Debug, Serialize, Deserialize)]
struct HeaderRecord {
    cluster: Bytes16,
    node: Bytes16,
    salt: u64,
    first_record: u64,
    /// Partition, term and index.
    last_entries: Vec<(u16, u64, u64)>,
    compacted_until: Option<u64>,
}

/// Encodes a segment header, padded to a sector.
pub(crate) fn encode_header(header: &SegmentHeader) -> Vec<u8> {
    let last_entries = header.last_entries.iter();
    let record = HeaderRecord {
        cluster: header.cluster.into(),
        node: header.node.into(),
        salt: header.salt,
        first_record: header.first_record,
        last_entries: last_entries.map(|(p, last)| (p.0, last.term.0, last.index.0)).collect(),
        compacted_until: header.compacted_until,
    };
    let sealed = seal(Kind::SegmentHeader, MAGIC, &record);
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(&(sealed.len() as u32).to_le_bytes());
    bytes.extend_from_slice(&sealed);
    bytes.resize(bytes.len().next_multiple_of(SECTOR_BYTES as usize), 0);
    bytes
}

/// Decodes the header's length, which follows the magic number.
pub(crate) fn header_length(prelude: &[u8; PRELUDE_BYTES]) -> Result<usize, DecodeError> {
    if &prelude[..8] != MAGIC {
        return Err(DecodeError::Invalid("the magic number of a log segment is missing".into()));
    }
    let length = [prelude[8], prelude[9], prelude[10], prelude[11]];
    match u32::from_le_bytes(length) as usize {
        length if length <= SEGMENT_HEADER_BYTES_MAX => Ok(length),
        length => Err(DecodeError::Invalid(format!("the header claims to have {length} bytes"))),
    }
}

pub(crate) fn decode_header(sealed: &[u8]) -> Result<SegmentHeader, DecodeError> {
    let record: HeaderRecord = unseal(Kind::SegmentHeader, MAGIC, sealed)?;
    let last_entries = record.last_entries.into_iter().map(|(partition, term, index)| {
        (PartitionId(partition), EntryId { term: Term(term), index: LogIndex(index) })
    });
    Ok(SegmentHeader {
        cluster: record.cluster.into(),
        node: record.node.into(),
        salt: record.salt,
        first_record: record.first_record,
        last_entries: last_entries.collect(),
        compacted_until: record.compacted_until,
    })
}

/// The size of a group's header.
pub(crate) const GROUP_HEADER_BYTES: usize = 48;
/// The size of a group's trailer.
pub(crate) const TRAILER_BYTES: usize = 4;
/// The size of the length before each record.
pub(crate) const RECORD_PREFIX_BYTES: usize = 4;
/// The size of records in a group.
pub(crate) fn records_bytes(records: &[Vec<u8>]) -> usize {
    records.iter().map(|record| record.len() + RECORD_PREFIX_BYTES).sum()
}

/// The size of a group in a segment.
pub(crate) fn group_bytes(records_bytes: usize) -> u64 {
    let bytes = GROUP_HEADER_BYTES + records_bytes + TRAILER_BYTES;
    (bytes as u64).next_multiple_of(SECTOR_BYTES)
}

/// The magic number that begins a group.
pub(crate) const GROUP_MAGIC_BYTES: [u8; 4] = *b"STGR";
const GROUP_MAGIC: u32 = u32::from_le_bytes(GROUP_MAGIC_BYTES);

/// The header of a group. A group without records is a *marker*. It is written after a successful
/// fsync and proves that all records before it are durable: if the last group is then invalid, it
/// was corrupted, not torn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupHeader {
    pub(crate) salt: u64,
    /// The group's offset in the file.
    pub(crate) offset: u64,
    /// The number of the group's first record, or of the next record if it is empty.
    pub(crate) first_record: u64,
    /// The number of records.
    pub(crate) count: u32,
    /// The size of the records with their lengths.
    pub(crate) length: u32,
}

impl GroupHeader {
    pub(crate) fn encode(&self) -> [u8; GROUP_HEADER_BYTES] {
        let mut bytes = [0; GROUP_HEADER_BYTES];
        bytes[0..4].copy_from_slice(&GROUP_MAGIC.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.salt.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.offset.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.first_record.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.count.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.length.to_le_bytes());
        bytes[40] = super::VERSION;
        let crc = crc32c::crc32c(&bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes the header of a group at an offset of the segment with a salt. Returns `None` if
    /// there is no valid header for exactly that place.
    pub(crate) fn decode(bytes: &[u8; GROUP_HEADER_BYTES], salt: u64, offset: u64) -> Option<Self> {
        let u32_at = |at: usize| {
            u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
        };
        let u64_at = |at: usize| u64::from(u32_at(at)) | (u64::from(u32_at(at + 4)) << 32);
        let is_valid = u32_at(0) == GROUP_MAGIC
            && u32_at(4) == crc32c::crc32c(&bytes[8..])
            && u64_at(8) == salt
            && u64_at(16) == offset
            && bytes[40] == super::VERSION;
        is_valid.then(|| Self {
            salt,
            offset,
            first_record: u64_at(24),
            count: u32_at(32),
            length: u32_at(36),
        })
    }

    /// The group's last bytes. Never zero, unlike the bytes of a new file.
    pub(crate) fn trailer(&self) -> [u8; TRAILER_BYTES] {
        (crc32c::crc32c(&self.encode()) | 1).to_le_bytes()
    }

    /// The offset of the next group.
    pub(crate) fn end(&self) -> u64 {
        let bytes = (GROUP_HEADER_BYTES + TRAILER_BYTES) as u64 + u64::from(self.length);
        (self.offset.saturating_add(bytes)).next_multiple_of(SECTOR_BYTES)
    }
}

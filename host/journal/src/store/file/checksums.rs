//! Checksums of the blocks of a store's file.
//!
//! redb has checksums of its pages, but verifies them only when the whole file is checked, not when
//! a page is read. A flipped bit in a key or a branch page would just hide rows. So every block
//! that redb writes gets a checksum here, which is verified whenever the block is read.
//!
//! The checksums are saved beside the file, together with redb's commit slots at that time. While
//! the slots are unchanged, the checksums match every block that redb may read. The first block,
//! redb's header, has its own checks and is left out.

use std::{
    fmt, io,
    sync::atomic::{AtomicBool, Ordering},
};

use parking_lot::RwLock;

use super::BLOCK;
use crate::format::{Kind, seal, store::BlockChecksumsRow, unseal};

/// The value of an unknown checksum. A real checksum of 0 is stored as 1.
const UNKNOWN: u32 = 0;

#[derive(Debug, Default)]
pub(crate) struct BlockChecksums {
    blocks: RwLock<Vec<u32>>,
    is_learning: AtomicBool,
}

/// A block differs from what was written.
#[derive(Debug)]
pub(crate) struct CorruptedBlock {
    pub(crate) offset: u64,
}

impl fmt::Display for CorruptedBlock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the checksum of the block at byte {} is wrong", self.offset)
    }
}

impl std::error::Error for CorruptedBlock {}

fn checksum_of(block: &[u8]) -> u32 {
    crc32c::crc32c(block).max(1)
}

/// The number of the first complete block at or after an offset, and the number of bytes before it.
fn first_complete(offset: u64) -> (usize, usize) {
    let number = offset.div_ceil(BLOCK as u64);
    ((number as usize), (number * BLOCK as u64 - offset) as usize)
}

impl BlockChecksums {
    /// Sets whether unknown checksums are learned from blocks that are read.
    pub(crate) fn set_learning(&self, is_learning: bool) {
        self.is_learning.store(is_learning, Ordering::Release);
    }

    /// Updates the checksums of data that is about to be written.
    pub(crate) fn update(&self, offset: u64, data: &[u8]) {
        let mut blocks = self.blocks.write();
        let end = (offset + data.len() as u64).div_ceil(BLOCK as u64) as usize;
        if blocks.len() < end {
            blocks.resize(end, UNKNOWN);
        }
        let first = (offset / BLOCK as u64) as usize;
        let (first_complete, before) = first_complete(offset);
        for checksum in blocks.iter_mut().take(end).skip(first) {
            *checksum = UNKNOWN;
        }
        let complete_blocks = data.get(before..).unwrap_or_default().chunks_exact(BLOCK);
        for (checksum, block) in
            blocks.iter_mut().skip(first_complete.max(first)).zip(complete_blocks)
        {
            *checksum = checksum_of(block);
        }
        if let Some(header) = blocks.first_mut() {
            *header = UNKNOWN;
        }
    }

    /// Verifies data that was read.
    pub(crate) fn verify(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let (first, before) = first_complete(offset);
        let complete_blocks = data.get(before..).unwrap_or_default();
        if complete_blocks.len() < BLOCK {
            return Ok(());
        }
        let blocks = self.blocks.read();
        let mut has_unknown = false;
        for (number, block) in (first..).zip(complete_blocks.chunks_exact(BLOCK)) {
            match blocks.get(number).copied().unwrap_or(UNKNOWN) {
                UNKNOWN => has_unknown = true,
                checksum if checksum == checksum_of(block) => {}
                _ => {
                    let error = CorruptedBlock { offset: (number * BLOCK) as u64 };
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
            }
        }
        drop(blocks);
        if has_unknown && self.is_learning.load(Ordering::Acquire) {
            self.update(offset, data);
        }
        Ok(())
    }

    /// Removes the checksums behind the file's new end.
    pub(crate) fn truncate(&self, length: u64) {
        let mut blocks = self.blocks.write();
        blocks.truncate(length.div_ceil(BLOCK as u64) as usize);
    }

    pub(crate) fn encode(&self, slots: &[u8]) -> Vec<u8> {
        let blocks = self.blocks.read();
        let checksums: Vec<u8> =
            blocks.iter().flat_map(|checksum| checksum.to_le_bytes()).collect();
        seal(
            Kind::BlockChecksums,
            &[],
            &BlockChecksumsRow { slots: slots.into(), checksums: checksums.as_slice().into() },
        )
    }

    /// Loads saved checksums. Returns false if they are corrupted or belong to other commit slots.
    pub(crate) fn decode(&self, bytes: &[u8], slots: &[u8]) -> bool {
        let Ok(row) = unseal::<BlockChecksumsRow<'_>>(Kind::BlockChecksums, &[], bytes) else {
            return false;
        };
        if row.slots.0 != slots {
            return false;
        }
        let checksums =
            row.checksums.0.as_chunks().0.iter().map(|checksum| u32::from_le_bytes(*checksum));
        *self.blocks.write() = checksums.collect();
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flipped_bit_is_detected_until_block_is_rewritten() {
        let checksums = BlockChecksums::default();
        let mut data = vec![7; 3 * BLOCK];
        checksums.update(BLOCK as u64, &data);
        checksums.verify(BLOCK as u64, &data).expect("the checksums match");
        checksums.verify(2 * BLOCK as u64, &data[BLOCK..]).expect("the checksums match");
        data[BLOCK + 5] ^= 1;
        assert!(checksums.verify(BLOCK as u64, &data).is_err());
        checksums.update(2 * BLOCK as u64, &data[BLOCK..2 * BLOCK]);
        checksums.verify(BLOCK as u64, &data).expect("the checksums match the new data");
    }

    #[test]
    fn checksums_are_loaded_only_with_matching_slots() {
        let checksums = BlockChecksums::default();
        let data = vec![7; 2 * BLOCK];
        checksums.update(BLOCK as u64, &data);
        let bytes = checksums.encode(b"slots");
        let other = BlockChecksums::default();
        assert!(!other.decode(&bytes, b"stols"));
        assert!(other.decode(&bytes, b"slots"));
        other.verify(BLOCK as u64, &data).expect("the checksums match");
        assert!(other.verify(BLOCK as u64, &[8; BLOCK]).is_err());
    }

    #[test]
    fn partially_written_block_has_no_checksum() {
        let checksums = BlockChecksums::default();
        checksums.update(BLOCK as u64, &[7; BLOCK]);
        checksums.update(BLOCK as u64 + 10, &[1; 10]);
        checksums.verify(BLOCK as u64, &[9; BLOCK]).expect("the checksum is unknown");
    }
}

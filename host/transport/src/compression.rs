//! Compression of connections between regions.
//!
//! The stream of frames is cut into blocks, so the small frames of one write are compressed together.
//! A block is a header of 4 bytes and up to [`BLOCK_BYTES_MAX`] bytes. The header is a little-endian
//! number: the length, with the highest bit set if the block is not compressed. Otherwise the block has
//! LZ4's block format. The checksums of the frames cover the result.

use bytes::{Buf, BytesMut};
use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};

/// The most bytes in a block, before and after compression. Below 64 KiB, LZ4 needs a smaller table.
pub(crate) const BLOCK_BYTES_MAX: usize = 60 << 10;
/// Shorter blocks, such as single pings, are not worth compressing.
const COMPRESSED_BYTES_MIN: usize = 96;
const HEADER_BYTES: usize = 4;
const UNCOMPRESSED: u32 = 1 << 31;

/// Why received bytes are not a block.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BlockError {
    #[error("a block has {0} bytes; it must have from 1 to {BLOCK_BYTES_MAX}")]
    Length(usize),
    #[error("a compressed block is damaged, or expands to more than {BLOCK_BYTES_MAX} bytes")]
    Content,
}

/// Encodes blocks.
#[derive(Debug, Default)]
pub(crate) struct Compressor {
    scratch: Vec<u8>,
    block: Vec<u8>,
}

impl Compressor {
    /// Encodes from 1 to [`BLOCK_BYTES_MAX`] bytes as a block.
    pub(crate) fn encode(&mut self, plain: &[u8]) -> &[u8] {
        assert!((1..=BLOCK_BYTES_MAX).contains(&plain.len()), "the caller cuts the stream");
        let (content, flag) = match compress(plain, &mut self.scratch) {
            Some(compressed) => (compressed, 0),
            None => (plain, UNCOMPRESSED),
        };
        self.block.clear();
        self.block.extend_from_slice(&(content.len() as u32 | flag).to_le_bytes());
        self.block.extend_from_slice(content);
        &self.block
    }
}

/// The compressed form of `plain`, if that is shorter.
fn compress<'a>(plain: &[u8], scratch: &'a mut Vec<u8>) -> Option<&'a [u8]> {
    if plain.len() < COMPRESSED_BYTES_MIN {
        return None;
    }
    scratch.resize(get_maximum_output_size(BLOCK_BYTES_MAX), 0);
    let length = compress_into(plain, scratch).ok()?;
    scratch.get(..length).filter(|compressed| compressed.len() < plain.len())
}

/// Decodes blocks, one at a time: a peer can't make this node allocate more than its reader asks for.
#[derive(Debug, Default)]
pub(crate) struct Decompressor {
    /// Received bytes that are not decoded yet.
    pub(crate) input: BytesMut,
    scratch: Vec<u8>,
}

impl Decompressor {
    /// Appends the next block to `output`, and returns its length. `None` if the block is incomplete.
    pub(crate) fn decode(&mut self, output: &mut BytesMut) -> Result<Option<usize>, BlockError> {
        let Some((header, rest)) = self.input.split_first_chunk() else { return Ok(None) };
        let header = u32::from_le_bytes(*header);
        let length = (header & !UNCOMPRESSED) as usize;
        if !(1..=BLOCK_BYTES_MAX).contains(&length) {
            return Err(BlockError::Length(length));
        }
        let Some(content) = rest.get(..length) else { return Ok(None) };
        let plain = if header & UNCOMPRESSED == 0 {
            self.scratch.resize(BLOCK_BYTES_MAX, 0);
            let end = decompress_into(content, &mut self.scratch).ok();
            let plain = end.and_then(|end| self.scratch.get(..end));
            plain.filter(|plain| !plain.is_empty()).ok_or(BlockError::Content)?
        } else {
            content
        };
        output.extend_from_slice(plain);
        let count = plain.len();
        self.input.advance(HEADER_BYTES + length);
        Ok(Some(count))
    }
}

#[cfg(test)]
mod tests {
    use stead_model::Random;

    use super::*;

    fn decode(block: &[u8]) -> Result<Option<BytesMut>, BlockError> {
        let mut decompressor = Decompressor { input: block.into(), ..Decompressor::default() };
        let mut output = BytesMut::new();
        Ok(decompressor.decode(&mut output)?.map(|_| output))
    }

    #[test]
    fn blocks_decode_to_their_content_and_never_grow() {
        let mut random = vec![0; BLOCK_BYTES_MAX];
        Random::new(1).fill(&mut random);
        for (plain, bytes_max) in
            [(vec![7], 1), (vec![7; BLOCK_BYTES_MAX], 300), (random, BLOCK_BYTES_MAX)]
        {
            let block = Compressor::default().encode(&plain).to_vec();
            assert!(block.len() <= HEADER_BYTES + bytes_max, "{}", block.len());
            assert_eq!(decode(&block), Ok(Some(plain.as_slice().into())));
            assert_eq!(decode(block.split_last().expect("not empty").1), Ok(None));
        }
    }

    #[test]
    fn oversized_blocks_are_refused() {
        let too_long = BLOCK_BYTES_MAX + 1;
        assert_eq!(decode(&(too_long as u32).to_le_bytes()), Err(BlockError::Length(too_long)));
        assert_eq!(decode(&UNCOMPRESSED.to_le_bytes()), Err(BlockError::Length(0)));
        let expanding = lz4_flex::block::compress(&vec![0; too_long]);
        let block = [&(expanding.len() as u32).to_le_bytes()[..], &expanding].concat();
        assert_eq!(decode(&block), Err(BlockError::Content));
    }

    #[test]
    fn damaged_blocks_stay_within_the_limit() {
        let block = Compressor::default().encode(&b"event 12, ".repeat(500)).to_vec();
        for bit in 0..block.len() * 8 {
            let flip = |(at, byte): (usize, &u8)| byte ^ (u8::from(at == bit / 8) << (bit % 8));
            let damaged: Vec<u8> = block.iter().enumerate().map(flip).collect();
            let output = decode(&damaged).ok().flatten().unwrap_or_default();
            assert!(output.len() <= BLOCK_BYTES_MAX);
        }
    }
}

//! Frames: the messages on a connection after its handshake.
//!
//! A frame is a header of 24 bytes and a payload. Numbers are little-endian.
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | length of the payload |
//! | 4 | kind |
//! | 5 | why there is no response, or zero |
//! | 6..8 | zero |
//! | 8..16 | request id, stamp of a ping, or zero |
//! | 16..20 | CRC-32C of the payload |
//! | 20..24 | CRC-32C of the header's other fields |
//!
//! TCP's own checksum misses about one damaged packet in 65,536. The header has a checksum
//! of its own, so that a damaged length is found before it is used.

use bytes::{Buf, BufMut, Bytes};

/// The length of a header.
pub(crate) const HEADER_BYTES: usize = 24;
const FIELD_BYTES: usize = HEADER_BYTES - 4;

/// One message on a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Frame {
    /// Client to server.
    Request { id: u64, payload: Bytes },
    /// Server to client.
    Response { id: u64, payload: Bytes },
    /// Server to client: the request gets no response.
    NoResponse { id: u64, failure: Failure },
    /// Client to server: tests the connection. Only the client interprets the stamp.
    Ping { stamp: u64 },
    /// Server to client: the answer to [`Self::Ping`], with the latest stamp. Older releases send zero.
    Pong { stamp: u64 },
    /// The server is stopping. The client answers with the same frame after its last request.
    Goodbye,
}

/// Why a request gets no response. Never change or reuse a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Failure {
    /// The handler dropped the request.
    Dropped = 1,
    /// The response exceeds the client's limit.
    TooLarge = 2,
    /// Too many responses were queued.
    QueueFull = 3,
    /// The server is stopping and did not execute the request.
    Stopping = 4,
}

/// Why received bytes are not a frame.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("the checksum of a frame's header is wrong")]
    HeaderChecksum,
    #[error("the checksum of a frame's payload is wrong")]
    PayloadChecksum,
    #[error("a payload has {bytes} bytes; the limit is {max}")]
    TooLarge { bytes: u32, max: u32 },
    #[error("the frame kind {0} is unknown")]
    UnknownKind(u8),
    #[error("a frame of kind {0} has invalid fields")]
    InvalidFields(u8),
}

const REQUEST: u8 = 1;
const RESPONSE: u8 = 2;
const NO_RESPONSE: u8 = 3;
const PING: u8 = 4;
const PONG: u8 = 5;
const GOODBYE: u8 = 6;

impl Frame {
    /// Encodes the header; the payload is sent as it is.
    ///
    /// # Panics
    /// If the payload has 4 GiB or more. Every channel's limit is far lower.
    pub(crate) fn encode(self) -> ([u8; HEADER_BYTES], Bytes) {
        let (kind, failure, id, payload) = match self {
            Self::Request { id, payload } => (REQUEST, 0, id, payload),
            Self::Response { id, payload } => (RESPONSE, 0, id, payload),
            Self::NoResponse { id, failure } => (NO_RESPONSE, failure as u8, id, Bytes::new()),
            Self::Ping { stamp } => (PING, 0, stamp, Bytes::new()),
            Self::Pong { stamp } => (PONG, 0, stamp, Bytes::new()),
            Self::Goodbye => (GOODBYE, 0, 0, Bytes::new()),
        };
        let length = u32::try_from(payload.len()).expect("payloads are checked against the limit");
        let mut header = [0; HEADER_BYTES];
        let (fields, checksum) = header.split_at_mut(FIELD_BYTES);
        let mut rest = &mut *fields;
        rest.put_u32_le(length);
        rest.put_slice(&[kind, failure, 0, 0]);
        rest.put_u64_le(id);
        rest.put_u32_le(crc32c::crc32c(&payload));
        checksum.copy_from_slice(&crc32c::crc32c(fields).to_le_bytes());
        (header, payload)
    }
}

/// A header with a correct checksum and a length within the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Header {
    payload_bytes: u32,
    kind: u8,
    failure: u8,
    id: u64,
    payload_checksum: u32,
}

impl Header {
    pub(crate) fn decode(bytes: &[u8; HEADER_BYTES], payload_max: u32) -> Result<Self, FrameError> {
        let (mut fields, checksum) = bytes.split_at(FIELD_BYTES);
        if checksum != crc32c::crc32c(fields).to_le_bytes() {
            return Err(FrameError::HeaderChecksum);
        }
        let payload_bytes = fields.get_u32_le();
        let kind = fields.get_u8();
        let failure = fields.get_u8();
        let reserved = fields.get_u16_le();
        let id = fields.get_u64_le();
        let payload_checksum = fields.get_u32_le();
        if reserved != 0 {
            return Err(FrameError::InvalidFields(kind));
        }
        let max = match kind {
            REQUEST | RESPONSE => payload_max,
            NO_RESPONSE | PING | PONG | GOODBYE => 0,
            unknown => return Err(FrameError::UnknownKind(unknown)),
        };
        if payload_bytes > max {
            return Err(FrameError::TooLarge { bytes: payload_bytes, max });
        }
        Ok(Self { payload_bytes, kind, failure, id, payload_checksum })
    }

    pub(crate) fn payload_bytes(&self) -> usize {
        self.payload_bytes as usize
    }

    pub(crate) fn into_frame(self, payload: Bytes) -> Result<Frame, FrameError> {
        if crc32c::crc32c(&payload) != self.payload_checksum {
            return Err(FrameError::PayloadChecksum);
        }
        let id = self.id;
        match (self.kind, self.failure) {
            (REQUEST, 0) => Ok(Frame::Request { id, payload }),
            (RESPONSE, 0) => Ok(Frame::Response { id, payload }),
            (NO_RESPONSE, code) => {
                let all =
                    [Failure::Dropped, Failure::TooLarge, Failure::QueueFull, Failure::Stopping];
                let failure = all.into_iter().find(|failure| *failure as u8 == code);
                let failure = failure.ok_or(FrameError::InvalidFields(NO_RESPONSE))?;
                Ok(Frame::NoResponse { id, failure })
            }
            (PING, 0) => Ok(Frame::Ping { stamp: id }),
            (PONG, 0) => Ok(Frame::Pong { stamp: id }),
            (GOODBYE, 0) => Ok(Frame::Goodbye),
            (kind, _) => Err(FrameError::InvalidFields(kind)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<Frame> {
        let payload = Bytes::from_static(b"a payload");
        vec![
            Frame::Request { id: 1, payload: payload.clone() },
            Frame::Response { id: u64::MAX, payload },
            Frame::NoResponse { id: 7, failure: Failure::QueueFull },
            Frame::Ping { stamp: 3 },
            Frame::Pong { stamp: 4 },
            Frame::Goodbye,
        ]
    }

    #[test]
    fn encoded_frames_decode_to_the_same_frames() {
        for frame in samples() {
            let (header, payload) = frame.clone().encode();
            let header = Header::decode(&header, 100).expect("a valid header");
            assert_eq!(header.payload_bytes(), payload.len());
            assert_eq!(header.into_frame(payload), Ok(frame));
        }
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        for frame in samples() {
            let (header, payload) = frame.encode();
            for bit in 0..HEADER_BYTES * 8 {
                let mut damaged = header;
                damaged[bit / 8] ^= 1 << (bit % 8);
                let decoded = Header::decode(&damaged, 100);
                assert_eq!(decoded, Err(FrameError::HeaderChecksum), "bit {bit}");
            }
            let valid = Header::decode(&header, 100).expect("a valid header");
            for bit in 0..payload.len() * 8 {
                let mut damaged = payload.to_vec();
                damaged[bit / 8] ^= 1 << (bit % 8);
                let decoded = valid.into_frame(damaged.into());
                assert_eq!(decoded, Err(FrameError::PayloadChecksum), "bit {bit}");
            }
        }
    }

    #[test]
    fn oversized_payload_is_refused_by_its_header() {
        let payload = Bytes::from(vec![0; 101]);
        let (header, _) = Frame::Request { id: 1, payload }.encode();
        let refused = Err(FrameError::TooLarge { bytes: 101, max: 100 });
        assert_eq!(Header::decode(&header, 100), refused);
        assert!(Header::decode(&header, 101).is_ok());
    }
}

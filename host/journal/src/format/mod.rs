//! The formats on disk. They have types of their own, so that a change of the model's types can't
//! change a format by accident. Golden files in `tests/golden/` pin the formats.
//!
//! Every stored value is *sealed*: it has a CRC-32C, a version and a payload. The checksum covers
//! the value's kind and key, too. So a value that was corrupted, moved or swapped is detected
//! whenever it is read.

pub(crate) mod cause;
mod entry;
mod extension;
#[cfg(test)]
mod golden;
pub(crate) mod identity;
pub(crate) mod ids;
pub(crate) mod record;
pub(crate) mod segment;
pub(crate) mod store;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

pub(crate) use self::extension::Extension;

/// The version of all formats.
pub(crate) const VERSION: u8 = 1;

/// Why stored bytes can't be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error("the checksum is wrong")]
    Checksum,
    #[error("data is missing at the end")]
    Truncated,
    #[error("the format has version {0}, and this program reads version {VERSION}")]
    Version(u8),
    #[error("the checksum is right, but the data is invalid: {0}")]
    Invalid(String),
}

/// The kind of a value, which the checksum covers.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(crate) enum Kind {
    LogRecord = 1,
    Identity = 2,
    SegmentHeader = 3,
    StoreState = 10,
    Entity = 11,
    Event = 12,
    Snapshot = 13,
    GeneratedReply = 14,
    CallerReply = 15,
    Purge = 16,
    BlockChecksums = 17,
    Membership = 18,
    Effect = 20,
    MessageReply = 21,
    CompletedStream = 22,
    Timer = 23,
    DeadLetter = 24,
    Outcomes = 25,
    Subscription = 26,
    BlockedQueue = 27,
    ParkedEvent = 28,
    Rejection = 29,
    Drop = 40,
    Producer = 30,
    /// Rows that are sent to another node; never on disk.
    Rows = 19,
}

fn checksum(kind: Kind, key: &[u8], rest: &[u8]) -> u32 {
    let crc = crc32c::crc32c(&[kind as u8]);
    crc32c::crc32c_append(crc32c::crc32c_append(crc, key), rest)
}

const CHECKSUM_BYTES: usize = 4;

/// Seals a value: checksum, version, payload.
pub(crate) fn seal(kind: Kind, key: &[u8], payload: &impl Serialize) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(128);
    sealed.extend_from_slice(&[0; CHECKSUM_BYTES]);
    sealed.push(VERSION);
    let mut sealed = postcard::to_extend(payload, sealed).expect("postcard encodes all our types");
    reseal(kind, key, &mut sealed);
    sealed
}

/// Updates the checksum of a value whose key has only now become known.
pub(crate) fn reseal(kind: Kind, key: &[u8], sealed: &mut [u8]) {
    if let Some((crc, rest)) = sealed.split_first_chunk_mut::<CHECKSUM_BYTES>() {
        *crc = checksum(kind, key, rest).to_le_bytes();
    }
}

/// Checks a sealed value and decodes its payload.
pub(crate) fn unseal<'a, T: Deserialize<'a>>(
    kind: Kind,
    key: &[u8],
    sealed: &'a [u8],
) -> Result<T, DecodeError> {
    let (crc, rest) = sealed.split_first_chunk::<CHECKSUM_BYTES>().ok_or(DecodeError::Truncated)?;
    if u32::from_le_bytes(*crc) != checksum(kind, key, rest) {
        return Err(DecodeError::Checksum);
    }
    let (version, payload) = rest.split_first().ok_or(DecodeError::Truncated)?;
    if *version != VERSION {
        return Err(DecodeError::Version(*version));
    }
    match postcard::take_from_bytes(payload) {
        Ok((value, [])) => Ok(value),
        Ok((_, surplus)) => Err(DecodeError::Invalid(format!("{} surplus bytes", surplus.len()))),
        Err(error) => Err(DecodeError::Invalid(error.to_string())),
    }
}

/// A byte string. Serde would encode a slice element by element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bytes<'a>(pub(crate) &'a [u8]);

impl<'a> From<&'a [u8]> for Bytes<'a> {
    fn from(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }
}

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Bytes<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Bytes<'de>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("bytes")
            }

            fn visit_borrowed_bytes<E: de::Error>(self, bytes: &'de [u8]) -> Result<Bytes<'de>, E> {
                Ok(Bytes(bytes))
            }
        }
        deserializer.deserialize_bytes(Visitor)
    }
}

/// A 128-bit hash or random id in 16 bytes, big-endian. A variable-length encoding would only be
/// longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Bytes16([u8; 16]);

impl From<u128> for Bytes16 {
    fn from(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

impl From<Bytes16> for u128 {
    fn from(wide: Bytes16) -> u128 {
        Self::from_be_bytes(wide.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sealed_value_decodes_only_with_its_key_and_kind() {
        let sealed = seal(Kind::Event, b"key", &7_u32);
        assert_eq!(unseal::<u32>(Kind::Event, b"key", &sealed), Ok(7));
        assert_eq!(unseal::<u32>(Kind::Event, b"kez", &sealed), Err(DecodeError::Checksum));
        assert_eq!(unseal::<u32>(Kind::Entity, b"key", &sealed), Err(DecodeError::Checksum));
    }

    #[test]
    fn flipped_bit_is_detected() {
        let sealed = seal(Kind::Event, b"key", &(1_u32, "text"));
        for bit in 0..sealed.len() * 8 {
            let mut flipped = sealed.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                unseal::<(u32, &str)>(Kind::Event, b"key", &flipped),
                Err(DecodeError::Checksum)
            );
        }
    }

    #[test]
    fn unknown_version_is_reported() {
        let mut sealed = seal(Kind::Event, b"", &1_u8);
        sealed[4] = 9;
        reseal(Kind::Event, b"", &mut sealed);
        assert_eq!(unseal::<u8>(Kind::Event, b"", &sealed), Err(DecodeError::Version(9)));
    }

    #[test]
    fn truncated_and_overlong_values_are_refused() {
        assert_eq!(unseal::<u8>(Kind::Event, b"", &[1, 2]), Err(DecodeError::Truncated));
        let sealed = seal(Kind::Event, b"", &(1_u8, 2_u8));
        assert!(matches!(unseal::<u8>(Kind::Event, b"", &sealed), Err(DecodeError::Invalid(_))));
    }
}

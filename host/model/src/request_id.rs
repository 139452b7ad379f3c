//! Request ids: the idempotency keys of commands.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64, xxh3_128};

use crate::{MessageId, ProducerName, ProducerSequence, TimerId};

/// The longest `Idempotency-Key` of a caller, in bytes.
pub const REQUEST_KEY_BYTES_MAX: usize = 128;

/// The idempotency key of a command. Keys are per entity: the same key sent to two entities
/// identifies two requests.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RequestId {
    /// Chosen by the caller: 1 to 128 visible ASCII characters.
    Caller(Box<str>),
    /// Generated at the ingress. The upper 48 bits are the time in milliseconds, so that ids sort by
    /// age; the rest is random.
    Generated(u128),
    /// A message of another entity, or the response to a message.
    Message(MessageId),
    /// A command of the entity's timer.
    Timer(Box<TimerId>),
    /// A command of a producer, under which no reply is stored. The first field is a hash of the producer's name,
    /// because each stored outcome has its request id.
    Produced(u64, ProducerSequence),
}

/// The text is not a valid request id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("an idempotency key must have 1 to {REQUEST_KEY_BYTES_MAX} visible ASCII characters")]
pub struct RequestIdError;

impl RequestId {
    /// The prefix of generated ids as text. 32 hexadecimal digits follow.
    const GENERATED_PREFIX: &str = "stead-";
    const DEFERRED_PREFIX: &str = "deferred ";

    /// Generates an id from the time and 128 random bits, of which 80 are used.
    #[must_use]
    pub fn generate(now: crate::TimestampMs, random: u128) -> Self {
        Self::Generated((u128::from(now.get()) << 80) | (random >> 48))
    }

    /// The id of a producer's command.
    #[must_use]
    pub fn produced(name: &ProducerName, sequence: ProducerSequence) -> Self {
        Self::Produced(xxh3_64(name.as_str().as_bytes()), sequence)
    }

    /// The time in a generated id.
    #[must_use]
    pub fn generated_at(&self) -> Option<crate::TimestampMs> {
        let Self::Generated(id) = self else { return None };
        Some(crate::TimestampMs((id >> 80) as u64))
    }

    /// The id under which the acceptance of a deferred command is recorded, and later its result. No client
    /// can send it, because it has a space.
    #[must_use]
    pub fn deferred(&self) -> Self {
        Self::Caller(format!("{}{self}", Self::DEFERRED_PREFIX).into())
    }

    /// The client's id, if this is the id of a deferred command. Otherwise this id.
    #[must_use]
    pub fn without_deferral(&self) -> Self {
        let Self::Caller(key) = self else { return self.clone() };
        let original = key.strip_prefix(Self::DEFERRED_PREFIX).map(Self::parse);
        original.and_then(Result::ok).unwrap_or_else(|| self.clone())
    }

    /// Whether the caller chose the id. Other ids are never used for a second command.
    #[must_use]
    pub fn is_from_caller(&self) -> bool {
        matches!(self, Self::Caller(_))
    }

    /// Whether the command was sent for an effect of an entity, and not by a caller.
    #[must_use]
    pub fn is_for_effect(&self) -> bool {
        matches!(self, Self::Message(_) | Self::Timer(_))
    }

    /// Parses a key as a caller sends it. The text of a generated id gives that id again: a caller
    /// uses it to retry a command whose outcome is unknown.
    ///
    /// # Errors
    /// If the text is empty, too long, or has characters that aren't visible ASCII.
    pub fn parse(text: &str) -> Result<Self, RequestIdError> {
        let plain = text.bytes().all(|b| b.is_ascii_graphic());
        if text.is_empty() || text.len() > REQUEST_KEY_BYTES_MAX || !plain {
            return Err(RequestIdError);
        }
        if let Some(digits) = text.strip_prefix(Self::GENERATED_PREFIX)
            && digits.len() == 32
            && digits.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b))
            && let Ok(id) = u128::from_str_radix(digits, 16)
        {
            return Ok(Self::Generated(id));
        }
        Ok(Self::Caller(text.into()))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Caller(key) => f.write_str(key),
            Self::Generated(id) => {
                // Each response has such an id, and formatting the number takes several times as long.
                let mut text = [0; Self::GENERATED_PREFIX.len() + 32];
                let (prefix, digits) = text.split_at_mut(Self::GENERATED_PREFIX.len());
                prefix.copy_from_slice(Self::GENERATED_PREFIX.as_bytes());
                for (index, digit) in digits.iter_mut().rev().enumerate() {
                    let value = (id >> (4 * index)) as u8 & 15;
                    *digit = if value < 10 { b'0' + value } else { b'a' + value - 10 };
                }
                f.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
            }
            Self::Message(MessageId { stream, effect }) => {
                let kind = if stream.is_response { "response" } else { "message" };
                write!(f, "{kind}-{}-{effect}", stream.partition)
            }
            Self::Timer(timer) => write!(f, "timer-{}-{}", timer.due, timer.name),
            Self::Produced(hash, sequence) => write!(f, "producer-{hash:016x}-{sequence}"),
        }
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A hash of a command: XXH3 (128 bits) of its name, a zero byte and its body.
///
/// It reveals that a caller used one key for two commands by mistake. It is no defence against
/// collisions that a caller constructs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RequestDigest(pub u128);

impl RequestDigest {
    /// Computes the digest of a command.
    #[must_use]
    pub fn of(name: &str, body: &[u8]) -> Self {
        if body.len() < 256 {
            let mut whole = Vec::with_capacity(name.len() + 1 + body.len());
            whole.extend_from_slice(name.as_bytes());
            whole.push(0);
            whole.extend_from_slice(body);
            return Self(xxh3_128(&whole));
        }
        let mut hasher = Xxh3::new();
        hasher.update(name.as_bytes());
        hasher.update(&[0]);
        hasher.update(body);
        Self(hasher.digest128())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TimestampMs;

    #[test]
    fn generated_ids_sort_by_age_and_parse_back() {
        let older = RequestId::generate(TimestampMs(1_000), u128::MAX);
        let newer = RequestId::generate(TimestampMs(1_001), 0);
        assert!(older < newer);
        assert_eq!(RequestId::parse(&older.to_string()), Ok(older));
        let id = RequestId::Generated(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
        assert_eq!(id.to_string(), "stead-0123456789abcdef0011223344556677");
    }

    #[test]
    fn invalid_keys_are_refused() {
        assert_eq!(RequestId::parse("order-7"), Ok(RequestId::Caller("order-7".into())));
        for text in ["", "two words", "é", "line\n", &"x".repeat(129)] {
            assert_eq!(RequestId::parse(text), Err(RequestIdError), "{text:?}");
        }
        let upper = format!("stead-{}", "A".repeat(32));
        assert_eq!(RequestId::parse(&upper), Ok(RequestId::Caller(upper.into())));
    }

    #[test]
    fn digest_is_equal_for_short_and_streamed_bodies() {
        for size in [0, 1, 254, 255, 256, 4096] {
            let body = vec![7; size];
            let mut hasher = Xxh3::new();
            hasher.update(b"name\0");
            hasher.update(&body);
            assert_eq!(RequestDigest::of("name", &body).0, hasher.digest128());
        }
    }
}

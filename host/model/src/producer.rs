//! Producers: senders that number their commands, so that a partition recognizes repeated ones.

use std::{fmt, str::FromStr, sync::Arc};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::TimestampMs;

/// The longest name that a caller may choose, in bytes.
const NAME_BYTES_MAX: usize = 200;
/// Separates a name from the scope of an authenticated caller.
const SCOPE_SEPARATOR: char = '@';

/// The name of a producer.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerName(Arc<str>);

/// The text is not a name that a caller may choose.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a producer's name must have 1 to {NAME_BYTES_MAX} visible ASCII characters, except `@`")]
pub struct ProducerNameError;

impl ProducerName {
    /// A name as the cluster stores and lists it. It may have a [scope](Self::scoped).
    #[must_use]
    pub fn stored(name: &str) -> Self {
        Self(name.into())
    }

    /// The name under which the producer of an authenticated caller is stored. No other caller can use it.
    #[must_use]
    pub fn scoped(&self, scope: impl fmt::Display) -> Self {
        Self(format!("{self}{SCOPE_SEPARATOR}{scope}").into())
    }

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ProducerName {
    type Err = ProducerNameError;

    fn from_str(text: &str) -> Result<Self, ProducerNameError> {
        let is_plain = text.chars().all(|c| c.is_ascii_graphic() && c != SCOPE_SEPARATOR);
        let fits = (1..=NAME_BYTES_MAX).contains(&text.len());
        (is_plain && fits).then(|| Self(text.into())).ok_or(ProducerNameError)
    }
}

impl fmt::Display for ProducerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A producer's number for a command. The second part orders commands that have the same first part, such as the rows
/// of one transaction.
///
/// As text it is `17` or `17.3`, and as JSON `17` or `[17, 3]`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ProducerSequence(pub u64, pub u64);

/// The text is not a producer's sequence number.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "a producer's sequence number is a whole number of 64 bits, or two of them, as in 17 or 17.3"
)]
pub struct ProducerSequenceError;

impl FromStr for ProducerSequence {
    type Err = ProducerSequenceError;

    fn from_str(text: &str) -> Result<Self, ProducerSequenceError> {
        let (first, second) = text.split_once('.').unwrap_or((text, "0"));
        let number = |text: &str| text.parse().map_err(|_| ProducerSequenceError);
        Ok(Self(number(first)?, number(second)?))
    }
}

impl fmt::Display for ProducerSequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self(first, 0) => write!(f, "{first}"),
            Self(first, second) => write!(f, "{first}.{second}"),
        }
    }
}

impl Serialize for ProducerSequence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Self(first, 0) if serializer.is_human_readable() => serializer.serialize_u64(first),
            Self(first, second) => (first, second).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for ProducerSequence {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match deserializer.is_human_readable() {
            true => deserializer.deserialize_any(SequenceVisitor),
            false => deserializer.deserialize_tuple(2, SequenceVisitor),
        }
    }
}

struct SequenceVisitor;

impl<'de> de::Visitor<'de> for SequenceVisitor {
    type Value = ProducerSequence;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a whole number of 64 bits without a sign, or an array of two")
    }

    fn visit_u64<E>(self, first: u64) -> Result<ProducerSequence, E> {
        Ok(ProducerSequence(first, 0))
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut parts: A) -> Result<ProducerSequence, A::Error> {
        let mut part = |index| parts.next_element()?.ok_or(de::Error::invalid_length(index, &self));
        Ok(ProducerSequence(part(0)?, part(1)?))
    }
}

/// What a partition knows of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerState {
    /// The highest number that the partition has handled.
    pub sequence: ProducerSequence,
    /// When the partition handled the first command. It tells a producer from a deleted one with the same name.
    pub created_at: TimestampMs,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn callers_cannot_name_a_scoped_producer() {
        let name: ProducerName = "kafka/orders:3".parse().expect("a name");
        let scoped = name.scoped("ab12").to_string();
        for text in ["", "two words", "é", &"x".repeat(201), &scoped] {
            assert_eq!(text.parse::<ProducerName>(), Err(ProducerNameError), "{text:?}");
        }
    }

    #[test]
    fn sequence_has_one_or_two_parts_as_text_and_json() {
        for (text, json, sequence) in
            [("0", "0", ProducerSequence(0, 0)), ("17.10", "[17,10]", ProducerSequence(17, 10))]
        {
            assert_eq!((text.parse(), sequence.to_string()), (Ok(sequence), text.into()));
            assert_eq!(serde_json::from_str(json).ok(), Some(sequence));
            assert_eq!(serde_json::to_string(&sequence).ok().as_deref(), Some(json));
        }
        for json in ["-1", "17.3", "\"17\"", "[17]", "[1,2,3]", "18446744073709551616"] {
            assert!(serde_json::from_str::<ProducerSequence>(json).is_err(), "{json}");
        }
        for text in ["", "-1", "1.", ".1", "1.2.3"] {
            assert_eq!(text.parse::<ProducerSequence>(), Err(ProducerSequenceError), "{text:?}");
        }
    }
}

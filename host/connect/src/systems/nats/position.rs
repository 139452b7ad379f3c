//! A source's stored position, and what it means in the stream as that is now.

use async_nats::jetstream::stream::Info;
use serde::{Deserialize, Serialize};
use stead_model::ProducerSequence;

/// Nanoseconds since 1970, by the server's clock.
pub type TimeNs = i128;

/// The last message that Stead has finished. Stored as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Position {
    /// The stream's name.
    pub stream: String,
    /// The stream's time of creation when the source first saw it. Part of the producer's name.
    pub created_ns: TimeNs,
    /// The message's stream sequence.
    pub sequence: u64,
    /// No message up to `sequence` is newer.
    pub time_ns: TimeNs,
    /// The newest time among the messages that the source has read. Unlike `time_ns`, it is the same in all instances.
    pub read_time_ns: u64,
}

impl Position {
    /// Moves to a message that the source has read, and returns the message's number for Stead.
    ///
    /// The time comes first, because a server that has lost its newest messages gives their sequences to new ones.
    /// Stead would drop these as duplicates, and a position that was lost too could not tell.
    pub fn read(&mut self, sequence: u64, time_ns: TimeNs) -> ProducerSequence {
        self.skip_to(sequence, time_ns);
        self.read_time_ns = self.read_time_ns.max(time_ns.try_into().unwrap_or(0));
        ProducerSequence(self.read_time_ns, sequence)
    }

    /// Moves to a message of another subject.
    pub fn skip_to(&mut self, sequence: u64, time_ns: TimeNs) {
        // A server's clock can go back.
        (self.sequence, self.time_ns) = (sequence, self.time_ns.max(time_ns));
    }
}

/// What the server says about a stream.
#[derive(Debug, Clone)]
pub struct StreamState {
    /// The position after the stream's last message.
    pub end: Position,
    /// The sequence of the oldest message, or in an empty stream of the next one.
    pub first_sequence: u64,
    /// The time of the oldest message.
    pub first_time_ns: Option<TimeNs>,
}

/// How a stream relates to a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Continuity {
    /// The stream has all messages after the position.
    Continues,
    /// The stream has removed messages after the position.
    Gap,
    /// The stream has lost messages up to the position, and gives their numbers to new ones.
    Rewound,
    /// This is another stream.
    Replaced,
}

impl StreamState {
    /// Extracts the state.
    pub fn of(info: &Info) -> Self {
        let created_ns = info.created.unix_timestamp_nanos();
        let state = &info.state;
        let end = Position {
            stream: info.config.name.clone(),
            created_ns,
            sequence: state.last_sequence,
            time_ns: state.last_timestamp.unix_timestamp_nanos().max(0),
            read_time_ns: 0,
        };
        let first_time_ns =
            (state.messages > 0).then(|| state.first_timestamp.unix_timestamp_nanos());
        let first_sequence =
            if state.messages > 0 { state.first_sequence } else { state.last_sequence + 1 };
        Self { end, first_sequence, first_time_ns }
    }

    /// The position before the stream's oldest message.
    pub fn beginning(&self) -> Position {
        Position {
            sequence: self.first_sequence.saturating_sub(1),
            time_ns: self.first_time_ns.unwrap_or(self.end.time_ns),
            ..self.end.clone()
        }
    }

    /// Whether the stream has removed the message after this sequence.
    pub fn has_passed(&self, sequence: u64) -> bool {
        self.first_sequence > sequence.saturating_add(1)
    }

    /// Compares the stream with a position. `message_time_ns` is the time of the message at the position.
    ///
    /// A different time of creation alone proves nothing: a server changes it when a stream is edited between two
    /// restarts. The times of the messages decide.
    pub fn continuity(&self, position: &Position, message_time_ns: Option<TimeNs>) -> Continuity {
        let is_newer = |time_ns: TimeNs| time_ns > position.time_ns;
        let oldest_time_ns =
            self.first_time_ns.filter(|_| self.first_sequence <= position.sequence);
        let has_other_numbers = self.end.sequence < position.sequence
            || message_time_ns.or(oldest_time_ns).is_some_and(is_newer);
        let is_recreated = self.end.created_ns != position.created_ns
            && self.first_time_ns.is_none_or(is_newer)
            && (has_other_numbers || position.sequence == 0);
        if is_recreated || self.end.stream != position.stream {
            Continuity::Replaced
        } else if has_other_numbers {
            Continuity::Rewound
        } else if self.has_passed(position.sequence) {
            Continuity::Gap
        } else {
            Continuity::Continues
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Continuity::*, *};

    fn position() -> Position {
        Position { stream: "S".into(), created_ns: 1, sequence: 10, time_ns: 100, read_time_ns: 90 }
    }

    #[test]
    fn numbers_rise_when_the_clock_goes_back() {
        let mut position = position();
        let numbers = [(11, 120), (12, 110), (13, 130)].map(|(n, time)| position.read(n, time));
        let expected = [(120, 11), (120, 12), (130, 13)].map(|(time, n)| ProducerSequence(time, n));
        assert_eq!(numbers, expected);
    }

    #[test]
    fn skipped_messages_do_not_change_the_numbers() {
        let mut idle = position();
        idle.skip_to(11, 200);
        assert_eq!(idle.read(12, 150), position().read(12, 150));
    }

    #[test]
    fn times_of_messages_tell_a_new_stream_from_an_old() {
        for (created_ns, first_sequence, last, first_time_ns, message_time_ns, expected) in [
            (1, 1, 20, Some(10), Some(100), Continues),
            (1, 11, 20, Some(110), None, Continues),
            (1, 11, 10, None, None, Continues),
            (1, 12, 20, Some(120), None, Gap),
            (1, 1, 9, Some(10), None, Rewound),
            (1, 1, 20, Some(10), Some(500), Rewound),
            // The server has changed the time of creation.
            (400, 1, 20, Some(10), Some(100), Continues),
            (400, 11, 20, Some(500), None, Continues),
            // An older backup was restored.
            (400, 1, 5, Some(10), None, Rewound),
            (400, 1, 0, None, None, Replaced),
            (400, 1, 5, Some(500), None, Replaced),
            (400, 1, 20, Some(500), Some(510), Replaced),
            (400, 1, 20, Some(500), None, Replaced),
        ] {
            let end = Position { created_ns, sequence: last, ..position() };
            let state = StreamState { end, first_sequence, first_time_ns };
            assert_eq!(state.continuity(&position(), message_time_ns), expected, "{state:?}");
        }
    }

    #[test]
    fn stored_form_is_stable() {
        let json = r#"{"stream":"S","created-ns":1,"sequence":10,"time-ns":100,"read-time-ns":90}"#;
        assert_eq!(serde_json::to_string(&position()).unwrap(), json);
        assert_eq!(serde_json::from_str::<Position>(json).unwrap(), position());
    }
}

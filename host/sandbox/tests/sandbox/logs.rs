//! The output of guests goes to the node's log, with the entity's type and id.

use std::{
    io,
    sync::{Arc, Mutex},
};

use stead_model::GuestLimits;
use tracing_subscriber::{filter::Targets, fmt::MakeWriter, layer::SubscriberExt};

use crate::fixture::{TestGuest, event, limits, load_faulty};

/// Collects log output.
#[derive(Clone, Default)]
struct LogBuffer(Arc<Mutex<Vec<u8>>>);

impl io::Write for LogBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("nobody panicked").extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogBuffer {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

/// Runs `act` and returns the log lines of guests, as JSON.
fn guest_log(act: impl FnOnce()) -> Vec<String> {
    let buffer = LogBuffer::default();
    // wasmtime also logs each call between host and guest. To format those lines would take most of
    // the time that a guest has.
    let subscriber = tracing_subscriber::fmt()
        .json()
        .with_max_level(tracing::Level::TRACE)
        .with_writer(buffer.clone())
        .finish()
        .with(Targets::new().with_target("stead::guest", tracing::Level::TRACE));
    tracing::subscriber::with_default(subscriber, act);
    let bytes = buffer.0.lock().expect("nobody panicked").clone();
    String::from_utf8(bytes).expect("a text").lines().map(str::to_owned).collect()
}

fn count(lines: &[String], words: &str) -> usize {
    lines.iter().filter(|line| line.contains(words)).count()
}

#[test]
fn log_lines_have_type_id_and_stream() {
    let mut guest = TestGuest::new("talker");
    let lines = guest_log(|| {
        guest.reply("print=2");
        guest.reply("log=1");
    });
    assert_eq!(lines.len(), 5, "{lines:#?}");
    assert_eq!(count(&lines, "\"entity_type\":\"faulty\",\"id\":\"talker\""), 5);
    assert_eq!(count(&lines, "\"stream\":\"stdout\""), 2);
    assert_eq!(count(&lines, "\"stream\":\"stderr\""), 2);
    assert_eq!(count(&lines, "\"stream\":\"log\""), 1);
    assert_eq!(count(&lines, "complaint 1"), 1);
}

#[test]
fn lines_above_the_limit_are_dropped_and_counted() {
    let component = load_faulty(GuestLimits { call_ms_max: 10_000, ..limits() });
    for act in ["log=100000", "print=10000"] {
        let mut guest = TestGuest::from_component(&component, "flood");
        let lines = guest_log(|| {
            guest.reply(act);
        });
        assert_eq!(lines.len(), 101, "{act}");
        assert_eq!(count(&lines, "exceeded the limit on log lines"), 1);
        // The next call starts with a new limit.
        assert_eq!(guest_log(|| drop(guest.reply("log=1"))).len(), 1);
    }
}

#[test]
fn long_lines_are_truncated() {
    let mut guest = TestGuest::new("a");
    let lines = guest_log(|| drop(guest.reply("log-line=100000")));
    assert_eq!(lines.len(), 1);
    assert!(lines[0].len() < 9 << 10);
    assert!(lines[0].contains("yyy…"));
}

#[test]
fn control_characters_are_escaped() {
    let mut guest = TestGuest::new("a");
    let lines = guest_log(|| drop(guest.reply("print-forged")));
    assert_eq!(lines.len(), 1);
    assert!(lines[0].contains(r"first\\u{1b}[31m red"), "{}", lines[0]);
}

#[test]
fn replay_logs_nothing() {
    let lines = guest_log(|| {
        let mut guest = TestGuest::new("apply!log=3");
        let events = [event("added", "1")];
        guest
            .instance
            .apply(&guest.entity, &guest.id, &events)
            .expect("no fault")
            .expect("no error");
        let mut guest = TestGuest::new("apply!print=3");
        guest
            .instance
            .apply(&guest.entity, &guest.id, &events)
            .expect("no fault")
            .expect("no error");
    });
    assert_eq!(lines, Vec::<String>::new());
}

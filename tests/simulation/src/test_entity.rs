//! The entity type that the clients call. The native guests run it, and the linearizability check
//! executes it sequentially.

use stead_model::{Effect, Event, Lifecycle, Message, Outcome, Rejection, Timer};

/// The type's name.
pub const TYPE: &str = "thing";
/// The type's commands.
pub const COMMANDS: [&str; 14] = [
    "put",
    "many",
    "send",
    "announce",
    RECEIVE,
    "set-timer",
    "cancel-timer",
    "look",
    "refuse",
    "try",
    "end",
    "purge",
    TRAP,
    PANIC,
];
/// The command that traps.
pub const TRAP: &str = "trap";
/// The command that panics the engine of its partition. Clients don't send it.
pub const PANIC: &str = "panic";
/// The event to which the type subscribes. It is sent to the entity that its field `to` names.
pub const ANNOUNCED: &str = "announced";
/// The command that gets such an event. It is rejected in every fourth state.
pub const RECEIVE: &str = "receive";
/// The type's query.
pub const QUERY: &str = "show";

/// An entity's state: the number of events, a hash of all events, and the last event's body.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    count: u64,
    hash: u64,
    last: String,
}

fn add_to_hash(hash: u64, value: &str) -> u64 {
    crate::trace::hash(hash ^ 0x9E37_79B9_7F4A_7C15, value.as_bytes())
}

impl State {
    /// Applies an event.
    pub fn apply(&mut self, event: &Event) {
        let value = String::from_utf8_lossy(&event.body).into_owned();
        self.count += 1;
        self.hash = add_to_hash(self.hash, &value);
        self.last = value;
    }

    /// The state as text: the reply to commands and queries, and the snapshot.
    pub fn to_text(&self) -> String {
        format!("{} {:016x} {}", self.count, self.hash, self.last)
    }

    /// Parses the text of [`Self::to_text`].
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, ' ');
        let count = parts.next()?.parse().ok()?;
        let hash = u64::from_str_radix(parts.next()?, 16).ok()?;
        Some(Self { count, hash, last: parts.next()?.to_owned() })
    }

    /// Handles a command, and applies its events.
    pub fn handle(&mut self, command: &str, body: &str) -> Result<Outcome, Rejection> {
        let events = match command {
            "put" | "send" | "announce" | "set-timer" | "cancel-timer" => 1,
            "many" => 1 + body.len() as u64 % 5,
            RECEIVE if self.count % 4 != 3 => 1,
            "try" if self.count.is_multiple_of(2) => 1,
            "refuse" | "try" | RECEIVE | TRAP => {
                return Err(Rejection {
                    status: 422,
                    code: "refused".into(),
                    message: self.to_text(),
                    details: None,
                });
            }
            // "look", "end", "purge"
            _ => 0,
        };
        let mut outcome = Outcome::default();
        for index in 0..events {
            let event = match command {
                "announce" => Event { name: ANNOUNCED.into(), body: announcement(body) },
                _ => Event { name: "said".into(), body: format!("{body}.{index}").into_bytes() },
            };
            self.apply(&event);
            outcome.events.push(event);
        }
        outcome.effects.extend(effect(command, body));
        outcome.reply = self.to_text().into_bytes();
        outcome.lifecycle = match command {
            "end" => Lifecycle::DeletedKeepingEvents,
            "purge" => Lifecycle::DeletedPurgingEvents,
            _ => Lifecycle::Continues,
        };
        Ok(outcome)
    }
}

/// The body of an event to which the type subscribes.
fn announcement(body: &str) -> Vec<u8> {
    format!(r#"{{"to": "e{}", "text": "{body}"}}"#, number(body) / 2 % 3).into_bytes()
}

fn number(body: &str) -> u64 {
    body.trim_start_matches('w').parse().unwrap_or_default()
}

/// The effect of a command. Half of the messages ask for a response.
fn effect(command: &str, body: &str) -> Option<Effect> {
    let number = number(body);
    let respond_with = if number.is_multiple_of(2) { r#""respond-with": "put","# } else { "" };
    let (to, timer, delay_ms) = (number / 2 % 3, number % 2, number * 37 % 3_000);
    let (kind, body) = match command {
        "send" | "end" | "purge" => (
            Message::KIND,
            format!(
                r#"{{{respond_with} "to": "{TYPE}/e{to}", "command": "put", "body": "sent {number}"}}"#
            ),
        ),
        "set-timer" => (
            Timer::SET,
            format!(
                r#"{{"name": "t{timer}", "after-ms": {delay_ms}, "command": "put",
                    "body": "timer {number}"}}"#
            ),
        ),
        "cancel-timer" => (Timer::CANCEL, format!(r#"{{"name": "t{timer}"}}"#)),
        _ => return None,
    };
    Some(Effect { kind: kind.into(), body: body.into_bytes() })
}

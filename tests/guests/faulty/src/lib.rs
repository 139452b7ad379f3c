//! An entity that attacks the host in the way that a test requests.
//!
//! It is a counter: `add` takes a number, records `added` and replies with the total, so that a test
//! can check that it still works. Attacks can be requested in several ways:
//!
//! - The command `act` runs the attack named in its body (see `attacks.rs`) and replies with the
//!   result.
//! - An entity with the id `PHASE!ATTACK` runs the attack in this phase: `construct`, `restore`,
//!   `apply`, `snapshot`, `handle`, `query` or `release`.
//! - An entity with the id `adds!ATTACK` adds the result to its total when it applies `added`.
//! - An entity with the id `liar` has a wrong total in its snapshots.
//! - A test can select a wrong description by patching the component (see `describe.rs`).
//!
//! The guest uses the WIT contract directly, without the SDK.

mod attacks;
mod describe;

use std::cell::RefCell;

wit_bindgen::generate!({
    path: "../../../wit",
    world: "stead:entity/entity-type",
});

use exports::stead::entity::guest::{Entity, Guest, GuestEntity};
use stead::entity::types::{Description, Effect, Event, Lifecycle, Outcome, Rejection, Request};

struct Component;

export!(Component);

impl Guest for Component {
    type Entity = Counter;

    fn describe() -> Description {
        describe::describe()
    }
}

struct Counter {
    id: String,
    total: RefCell<i64>,
}

impl Counter {
    fn new(id: String, total: i64) -> Self {
        Self { id, total: RefCell::new(total) }
    }

    /// Runs the attack that the id requests for this phase.
    fn run_attack_at(&self, phase: &str) {
        run_attack(&self.id, phase);
    }

    fn apply_event(&self, event: &Event) -> Result<(), String> {
        match event.name.as_str() {
            "added" => {
                *self.total.borrow_mut() += number(&event.body)? + self.wrong_addend();
                Ok(())
            }
            "noted" => Ok(()),
            other => Err(format!("there is no event {other}")),
        }
    }

    /// What the id requests to add to the total.
    fn wrong_addend(&self) -> i64 {
        let Some(attack) = self.id.strip_prefix("adds!") else { return 0 };
        let result = attacks::run(attack);
        number(&result).unwrap_or_else(|_| result.into_iter().map(i64::from).sum())
    }

    /// Records events, applies them and replies.
    fn record(&self, events: Vec<Event>, reply: Vec<u8>) -> Outcome {
        for event in &events {
            self.apply_event(event).expect("the entity knows its events");
        }
        Outcome { events, reply, lifecycle: Lifecycle::Continues, effects: Vec::new() }
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        self.run_attack_at("release");
    }
}

impl GuestEntity for Counter {
    fn new(id: String) -> Self {
        run_attack(&id, "construct");
        Counter::new(id, 0)
    }

    fn restore(id: String, snapshot: Vec<u8>) -> Result<Entity, String> {
        run_attack(&id, "restore");
        let total = number(&snapshot)?;
        Ok(Entity::new(Counter::new(id, total)))
    }

    fn handle(&self, command: Request) -> Result<Outcome, Rejection> {
        self.run_attack_at("handle");
        let events = |count: usize, name: &str, body: &[u8]| {
            vec![Event { name: name.into(), body: body.to_vec() }; count]
        };
        match command.name.as_str() {
            "add" => {
                number(&command.body).map_err(|reason| reject(400, &reason))?;
                let outcome = self.record(events(1, "added", &command.body), Vec::new());
                let reply = self.total.borrow().to_string().into_bytes();
                Ok(Outcome { reply, ..outcome })
            }
            "act" => {
                let act = String::from_utf8_lossy(&command.body);
                match act.split_once('=') {
                    Some(("events", count)) => {
                        let count = count.parse().expect("a count");
                        Ok(self.record(events(count, "noted", b"x"), Vec::new()))
                    }
                    Some(("event-bytes", size)) => {
                        let body = vec![b'x'; size.parse().expect("a size")];
                        Ok(self.record(events(1, "noted", &body), Vec::new()))
                    }
                    Some(("event-named", name)) => Ok(Outcome {
                        events: events(1, name, b""),
                        reply: Vec::new(),
                        lifecycle: Lifecycle::Continues,
                        effects: Vec::new(),
                    }),
                    Some(("effect", kind)) => Ok(Outcome {
                        effects: vec![Effect { kind: kind.into(), body: Vec::new() }],
                        ..self.record(Vec::new(), Vec::new())
                    }),
                    Some(("update", body)) => Ok(Outcome {
                        effects: vec![Effect {
                            kind: "update-collection".into(),
                            body: body.into(),
                        }],
                        ..self.record(Vec::new(), Vec::new())
                    }),
                    Some(("reject", status)) => {
                        Err(reject(status.parse().expect("a status"), "as you wish"))
                    }
                    Some(("end", how)) => Ok(Outcome {
                        lifecycle: match how {
                            "purge" => Lifecycle::DeletedPurgingEvents,
                            _ => Lifecycle::DeletedKeepingEvents,
                        },
                        ..self.record(Vec::new(), Vec::new())
                    }),
                    _ => Ok(self.record(Vec::new(), attacks::run(&act))),
                }
            }
            other => Err(reject(404, other)),
        }
    }

    fn apply(&self, events: Vec<Event>) -> Result<(), String> {
        self.run_attack_at("apply");
        events.iter().try_for_each(|event| self.apply_event(event))
    }

    fn snapshot(&self) -> Vec<u8> {
        self.run_attack_at("snapshot");
        let lie = i64::from(self.id == "liar");
        (*self.total.borrow() + lie).to_string().into_bytes()
    }

    fn query(&self, query: Request) -> Result<Vec<u8>, Rejection> {
        self.run_attack_at("query");
        match query.name.as_str() {
            "total" => Ok(self.total.borrow().to_string().into_bytes()),
            "ask" => Ok(attacks::run(&String::from_utf8_lossy(&query.body))),
            other => Err(reject(404, other)),
        }
    }
}

fn run_attack(id: &str, phase: &str) {
    if let Some((wanted, attack)) = id.split_once('!')
        && wanted == phase
    {
        attacks::run(attack);
    }
}

fn number(body: &[u8]) -> Result<i64, String> {
    std::str::from_utf8(body)
        .ok()
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| format!("{:?} is not a number", String::from_utf8_lossy(body)))
}

fn reject(status: u16, message: &str) -> Rejection {
    Rejection { status, code: "no".into(), message: message.into(), details: None }
}

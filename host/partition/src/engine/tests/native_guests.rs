//! Native guests whose behaviour the tests choose, faults included.
//!
//! An entity has a sum and the last word that it was given. Its commands are `add N`,
//! `say WORD`, `many N` (N events), `nothing`, `no` (a rejection), `end`, `purge` and
//! `effect`. Three commands misbehave: `trap`, `refuse` (returns more than its limit) and
//! `cheat` (changes state without an event).

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use stead_model::{Address, Command, Effect, Event, Lifecycle, Outcome, Query, Rejection};

use crate::{GuestFault, Guests};

/// The time limit of a call that applies events.
const REPLAY_TIMEOUT_MS: u64 = 200;

/// A component: how a version of the code behaves.
#[derive(Debug, Clone, Default)]
pub struct Code {
    /// The snapshot formats that the code can restore. It writes the last.
    pub formats: Vec<u8>,
    /// Applying an event with this text traps.
    pub traps_on: Option<&'static str>,
    /// An event with this text can't be applied.
    pub cannot_apply: Option<&'static str>,
    /// Snapshots have a wrong sum.
    pub snapshots_wrong: bool,
    pub snapshot_traps: bool,
    pub restore_traps: bool,
    /// Events add one more while a command is handled than in a replay.
    pub replay_differs: bool,
    /// A bug in `apply`: each number counts twice.
    pub adds_twice: bool,
    /// The time that each event takes in a replay, once the sum has reached the second number.
    pub replay_event_ms: (u64, u64),
    /// Restoring a snapshot with a higher sum exceeds the memory.
    pub restored_sum_max: Option<u64>,
}

impl Code {
    /// Code without faults.
    pub fn sound() -> Self {
        Self { formats: vec![1], ..Self::default() }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    pub sum: u64,
    pub last: String,
}

pub struct Instance {
    code: Code,
    entities: BTreeMap<u32, State>,
    next: u32,
    /// The most entities at one time. Linear memory never shrinks.
    peak: usize,
    trapped: bool,
    calls: Rc<RefCell<Calls>>,
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.calls.borrow_mut().instances -= 1;
    }
}

/// Counts of calls.
#[derive(Debug, Default, Clone)]
pub struct Calls {
    pub instantiated: u64,
    /// The number of instances now.
    pub instances: u64,
    /// A fault to inject: no instance can be created.
    pub no_instances: bool,
    /// The node has much room for instances.
    pub has_room: bool,
    pub created: u64,
    pub restored: u64,
    pub applied_events: u64,
    pub handled: u64,
    /// The time that looping commands took.
    pub looped_ms: u64,
}

#[derive(Default, Clone)]
pub struct NativeGuests {
    pub calls: Rc<RefCell<Calls>>,
}

impl NativeGuests {
    pub fn calls(&self) -> Calls {
        self.calls.borrow().clone()
    }
}

fn trap(reason: &str) -> GuestFault {
    GuestFault::Trap(reason.to_owned())
}

impl Instance {
    /// The number of entities in the instance.
    pub fn entity_count(&self) -> usize {
        self.entities.len()
    }

    fn assert_usable(&self) {
        assert!(!self.trapped, "an instance was called after it trapped");
    }

    fn add(&mut self, state: State) -> u32 {
        self.next += 1;
        self.entities.insert(self.next, state);
        self.peak = self.peak.max(self.entities.len());
        self.next
    }

    fn apply(&mut self, entity: u32, event: &Event) -> Result<Result<(), String>, GuestFault> {
        let text = String::from_utf8(event.body.clone()).expect("text");
        if self.code.traps_on.is_some_and(|bad| bad == text) {
            self.trapped = true;
            return Err(trap("apply"));
        }
        if self.code.cannot_apply.is_some_and(|bad| bad == text) {
            return Ok(Err(format!("unknown event {text}")));
        }
        let state = self.entities.get_mut(&entity).expect("an active entity");
        match event.name.as_str() {
            "added" => {
                state.sum +=
                    text.parse::<u64>().expect("a number") << u8::from(self.code.adds_twice);
            }
            "said" => state.last = text,
            other => panic!("no such event {other}"),
        }
        Ok(Ok(()))
    }
}

impl Guests for NativeGuests {
    type Component = Code;
    type Instance = Instance;
    type Entity = u32;

    fn instantiate(&mut self, component: &Code) -> Result<Instance, GuestFault> {
        if self.calls.borrow().no_instances {
            return Err(GuestFault::Host("out of memory maps".into()));
        }
        self.calls.borrow_mut().instantiated += 1;
        self.calls.borrow_mut().instances += 1;
        let (code, calls) = (component.clone(), Rc::clone(&self.calls));
        Ok(Instance { code, entities: BTreeMap::new(), next: 0, peak: 0, trapped: false, calls })
    }

    fn create(&mut self, instance: &mut Instance, address: &Address) -> Result<u32, GuestFault> {
        instance.assert_usable();
        if address.id.as_str().starts_with("stillborn") {
            instance.trapped = true;
            return Err(trap("constructor"));
        }
        self.calls.borrow_mut().created += 1;
        Ok(instance.add(State::default()))
    }

    fn restore(
        &mut self,
        instance: &mut Instance,
        _: &Address,
        snapshot: &[u8],
    ) -> Result<Result<u32, String>, GuestFault> {
        instance.assert_usable();
        if instance.code.restore_traps {
            instance.trapped = true;
            return Err(trap("restore"));
        }
        let (format, rest) = snapshot.split_first().expect("a format");
        if !instance.code.formats.contains(format) {
            return Ok(Err(format!("format {format}")));
        }
        let text = String::from_utf8(rest.to_vec()).expect("text");
        let (sum, last) = text.split_once(' ').expect("two parts");
        self.calls.borrow_mut().restored += 1;
        let state = State { sum: sum.parse().expect("a number"), last: last.to_owned() };
        if instance.code.restored_sum_max.is_some_and(|max| state.sum > max) {
            instance.trapped = true;
            return Err(GuestFault::Memory("64 MiB".into()));
        }
        Ok(Ok(instance.add(state)))
    }

    fn apply(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Address,
        events: &[Event],
    ) -> Result<Result<(), String>, GuestFault> {
        instance.assert_usable();
        self.calls.borrow_mut().applied_events += events.len() as u64;
        let ((event_ms, slow_from), mut took_ms) = (instance.code.replay_event_ms, 0);
        for event in events {
            if instance.entities[entity].sum >= slow_from {
                took_ms += event_ms;
                self.calls.borrow_mut().looped_ms += event_ms;
            }
            if took_ms > REPLAY_TIMEOUT_MS {
                instance.trapped = true;
                return Err(GuestFault::Deadline(REPLAY_TIMEOUT_MS));
            }
            if let Err(reason) = instance.apply(*entity, event)? {
                return Ok(Err(reason));
            }
        }
        Ok(Ok(()))
    }

    fn handle(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, GuestFault> {
        instance.assert_usable();
        self.calls.borrow_mut().handled += 1;
        let text = std::str::from_utf8(&command.body).expect("text");
        let event = |name: &str, text: &str| Event { name: name.into(), body: text.into() };
        let mut outcome = Outcome::default();
        match &*command.name {
            "add" => outcome.events.push(event("added", text)),
            "say" => outcome.events.push(event("said", text)),
            "many" => {
                let count = text.parse().expect("a number");
                outcome.events = vec![event("added", "1"); count];
            }
            "nothing" => {}
            "no" => {
                let (code, message) = ("no".into(), text.to_owned());
                return Ok(Err(Rejection { status: 422, code, message, details: None }));
            }
            "end" => outcome.lifecycle = Lifecycle::DeletedKeepingEvents,
            "purge" => outcome.lifecycle = Lifecycle::DeletedPurgingEvents,
            "effect" => outcome.effects.push(Effect { kind: text.into(), body: vec![] }),
            "trap" => {
                instance.trapped = true;
                return Err(trap("handle"));
            }
            "loop" => {
                let limit_ms = text.parse().expect("a number");
                self.calls.borrow_mut().looped_ms += limit_ms;
                instance.trapped = true;
                return Err(GuestFault::Deadline(limit_ms));
            }
            "refuse" => {
                instance.entities.get_mut(entity).expect("an active entity").sum += 1_000_000;
                return Err(GuestFault::OutputTooLarge("too much".into()));
            }
            "cheat" => instance.entities.get_mut(entity).expect("an active entity").sum += 1,
            other => panic!("no such command {other}"),
        }
        for event in &outcome.events {
            if let Err(reason) = instance.apply(*entity, event)? {
                instance.trapped = true;
                return Err(trap(&reason));
            }
        }
        let state = instance.entities.get_mut(entity).expect("an active entity");
        if instance.code.replay_differs {
            state.sum += outcome.events.len() as u64;
        }
        outcome.reply = format!("{} {}", state.sum, state.last).into_bytes();
        Ok(Ok(outcome))
    }

    fn query(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Query,
    ) -> Result<Result<Vec<u8>, Rejection>, GuestFault> {
        instance.assert_usable();
        let state = &instance.entities[entity];
        Ok(Ok(format!("{} {}", state.sum, state.last).into_bytes()))
    }

    fn snapshot(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Address,
    ) -> Result<Vec<u8>, GuestFault> {
        instance.assert_usable();
        if instance.code.snapshot_traps {
            instance.trapped = true;
            return Err(trap("snapshot"));
        }
        let state = &instance.entities[entity];
        let sum = state.sum + u64::from(instance.code.snapshots_wrong);
        let mut bytes = vec![*instance.code.formats.last().expect("a format")];
        bytes.extend_from_slice(format!("{sum} {}", state.last).as_bytes());
        Ok(bytes)
    }

    fn release(&mut self, instance: &mut Instance, entity: u32) -> Result<(), GuestFault> {
        instance.assert_usable();
        instance.entities.remove(&entity).expect("an active entity");
        Ok(())
    }

    fn memory_bytes(&self, instance: &Instance) -> usize {
        1_000 + instance.peak * 100
    }

    fn is_room_scarce(&self, _: &Instance) -> bool {
        !self.calls.borrow().has_room
    }
}

//! Runs the test entity as native code, in place of the sandbox.

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{
    Address, Command, Description, Event, Manifest, Operation, Outcome, Query, Rejection,
    Retention, SnapshotPolicy, Subscription, TypeVersion,
};
use stead_node::INJECTED_PANIC;
use stead_partition::{Deployment, GuestFault, Guests};

use crate::test_entity::{ANNOUNCED, COMMANDS, PANIC, QUERY, RECEIVE, State, TRAP, TYPE};

/// Runs the test entity.
#[derive(Default)]
pub struct NativeGuests;

/// An instance with its entities.
#[derive(Default)]
pub struct Instance {
    entities: BTreeMap<u32, State>,
    next: u32,
}

impl Instance {
    fn add(&mut self, state: State) -> u32 {
        self.next += 1;
        self.entities.insert(self.next, state);
        self.next
    }

    fn entity(&mut self, entity: u32) -> Result<&mut State, GuestFault> {
        let unknown = || GuestFault::Trap("the entity was released".into());
        self.entities.get_mut(&entity).ok_or_else(unknown)
    }
}

/// The deployment of a version. All versions have the same code.
pub fn deployment(version: TypeVersion) -> Deployment<()> {
    let operation = |name: &str| Operation {
        name: name.into(),
        summary: String::new(),
        request_type: String::new(),
        request_schema: None,
        reply_type: String::new(),
        reply_schema: None,
    };
    Deployment {
        entity_type: manifest().entity_type,
        version,
        newest_version: version,
        component: (),
        description: Arc::new(Description {
            commands: COMMANDS.map(operation).into(),
            queries: vec![operation(QUERY)],
            ..Description::default()
        }),
        manifest: Arc::new(manifest()),
        subscription_controls: Default::default(),
        timeout_budget: Arc::default(),
    }
}

/// The settings of the type: frequent snapshots, and few events kept behind them. It subscribes to events of its own.
pub fn manifest() -> Manifest {
    let announcements = Subscription {
        source: TYPE.parse().expect("a type's name"),
        events: [(ANNOUNCED.to_owned(), RECEIVE.to_owned())].into(),
        key: Some("to".into()),

        since: None,
    };
    Manifest {
        snapshot: SnapshotPolicy { every_events: 12, every_bytes: 0 },
        retention: Retention { events_behind_snapshot: Some(4) },
        subscriptions: [("announcements".to_owned(), announcements)].into(),
        ..Manifest::new(TYPE.parse().expect("a type's name"))
    }
}

impl Guests for NativeGuests {
    type Component = ();
    type Instance = Instance;
    type Entity = u32;

    fn instantiate(&mut self, (): &()) -> Result<Instance, GuestFault> {
        Ok(Instance::default())
    }

    fn create(&mut self, instance: &mut Instance, _: &Address) -> Result<u32, GuestFault> {
        Ok(instance.add(State::default()))
    }

    fn restore(
        &mut self,
        instance: &mut Instance,
        _: &Address,
        snapshot: &[u8],
    ) -> Result<Result<u32, String>, GuestFault> {
        let text = String::from_utf8_lossy(snapshot);
        let state = State::parse(&text).ok_or_else(|| format!("the snapshot is {text:?}"));
        Ok(state.map(|state| instance.add(state)))
    }

    fn apply(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Address,
        events: &[Event],
    ) -> Result<Result<(), String>, GuestFault> {
        let state = instance.entity(*entity)?;
        events.iter().for_each(|event| state.apply(event));
        Ok(Ok(()))
    }

    fn handle(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, GuestFault> {
        let Command { name, body, .. } = command;
        if &**name == PANIC {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new(INJECTED_PANIC));
        }
        if &**name == TRAP {
            // Real code may trap after it has changed its state.
            let _ = instance.entity(*entity)?.handle("many", "half done");
            return Err(GuestFault::Trap("the command traps".into()));
        }
        Ok(instance.entity(*entity)?.handle(name, &String::from_utf8_lossy(body)))
    }

    fn query(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Query,
    ) -> Result<Result<Vec<u8>, Rejection>, GuestFault> {
        Ok(Ok(instance.entity(*entity)?.to_text().into_bytes()))
    }

    fn snapshot(
        &mut self,
        instance: &mut Instance,
        entity: &mut u32,
        _: &Address,
    ) -> Result<Vec<u8>, GuestFault> {
        Ok(instance.entity(*entity)?.to_text().into_bytes())
    }

    fn release(&mut self, instance: &mut Instance, entity: u32) -> Result<(), GuestFault> {
        instance.entities.remove(&entity);
        Ok(())
    }

    fn memory_bytes(&self, instance: &Instance) -> usize {
        1_000 + instance.entities.len() * 100
    }
}

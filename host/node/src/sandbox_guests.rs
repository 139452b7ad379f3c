//! Lets the engine run entities in the sandbox. Topics need none, because their code is part of the host.

use std::{sync::LazyLock, time::Instant};

use stead_model::{
    Address, Command, Description, EntityType, Event, Outcome, Query, Rejection, collection, topic,
};
use stead_partition::{GuestFault, Guests};
use stead_sandbox::{Entity, LoadedComponent, SandboxFault};

use crate::request_keys;

/// A component that entities can be created from.
#[derive(Debug, Clone)]
pub enum Component {
    /// A compiled WebAssembly component.
    Wasm(LoadedComponent),
    /// The built-in code of topics, with the size limit of a publication.
    Topic { bytes_max: usize },
    /// A collection. It has neither commands nor queries.
    Collection,
}

impl Component {
    pub(crate) fn description(&self) -> Description {
        match self {
            Self::Wasm(component) => component.description().clone(),
            Self::Topic { .. } => topic::description(),
            Self::Collection => collection::description(),
        }
    }
}

/// An instance of a [`Component`].
pub enum Instance {
    Wasm(Box<stead_sandbox::Instance>),
    Topic { bytes_max: usize },
    Collection,
}

/// A loaded component, and the type that it is deployed as.
#[derive(Debug, Clone)]
pub struct DeployedComponent {
    /// The component.
    pub component: Component,
    /// The type.
    pub entity_type: EntityType,
}

/// Runs entities in the sandbox.
#[derive(Debug, Default)]
pub struct SandboxGuests;

fn fault(fault: SandboxFault) -> GuestFault {
    match fault {
        SandboxFault::Trap(why) => GuestFault::Trap(why),
        SandboxFault::Deadline(ms) => GuestFault::Deadline(ms),
        SandboxFault::Memory(why) => GuestFault::Memory(why),
        SandboxFault::Stack => GuestFault::Stack,
        SandboxFault::InvalidOutput(why) => GuestFault::OutputTooLarge(why),
        SandboxFault::Host(why) => GuestFault::Host(why),
    }
}

impl Guests for SandboxGuests {
    type Component = DeployedComponent;
    type Instance = Instance;
    /// `None` for an entity of a topic, which has no state.
    type Entity = Option<Entity>;

    fn instantiate(&mut self, code: &DeployedComponent) -> Result<Instance, GuestFault> {
        Ok(match &code.component {
            Component::Wasm(component) => {
                Instance::Wasm(component.instantiate(&code.entity_type).map_err(fault)?.into())
            }
            Component::Topic { bytes_max } => Instance::Topic { bytes_max: *bytes_max },
            Component::Collection => Instance::Collection,
        })
    }

    fn create(
        &mut self,
        instance: &mut Instance,
        address: &Address,
    ) -> Result<Self::Entity, GuestFault> {
        let Instance::Wasm(instance) = instance else { return Ok(None) };
        instance.create(&address.id).map(Some).map_err(fault)
    }

    fn restore(
        &mut self,
        instance: &mut Instance,
        address: &Address,
        snapshot: &[u8],
    ) -> Result<Result<Self::Entity, String>, GuestFault> {
        let Instance::Wasm(instance) = instance else { return Ok(Ok(None)) };
        Ok(instance.restore(&address.id, snapshot).map_err(fault)?.map(Some))
    }

    fn apply(
        &mut self,
        instance: &mut Instance,
        entity: &mut Self::Entity,
        address: &Address,
        events: &[Event],
    ) -> Result<Result<(), String>, GuestFault> {
        let (Instance::Wasm(instance), Some(entity)) = (instance, entity) else {
            return Ok(Ok(()));
        };
        instance.apply(entity, &address.id, events).map_err(fault)
    }

    fn handle(
        &mut self,
        instance: &mut Instance,
        entity: &mut Self::Entity,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, GuestFault> {
        let Command { address, origin, principal, name, body, .. } = command;
        match (instance, entity) {
            (Instance::Wasm(instance), Some(entity)) => stead_telemetry::execute(command, || {
                let mut handled = instance.handle(
                    entity,
                    &address.id,
                    &origin.sender(),
                    principal.as_ref(),
                    name,
                    body,
                );
                if let Ok(Ok(outcome)) = &mut handled {
                    request_keys::add(command, &mut outcome.effects);
                }
                handled
            })
            .map_err(fault),
            (Instance::Wasm(_), None) => {
                Err(GuestFault::Host("the entity is of another instance".into()))
            }
            (Instance::Topic { bytes_max }, _) => Ok(topic::publish(body, *bytes_max)),
            (Instance::Collection, _) => {
                Err(GuestFault::Host("a collection has no commands".into()))
            }
        }
    }

    fn query(
        &mut self,
        instance: &mut Instance,
        entity: &mut Self::Entity,
        query: &Query,
    ) -> Result<Result<Vec<u8>, Rejection>, GuestFault> {
        let (Instance::Wasm(instance), Some(entity)) = (instance, entity) else {
            return Err(GuestFault::Host("a topic has no queries".into()));
        };
        instance
            .query(entity, &query.address.id, query.principal.as_ref(), &query.name, &query.body)
            .map_err(fault)
    }

    fn snapshot(
        &mut self,
        instance: &mut Instance,
        entity: &mut Self::Entity,
        address: &Address,
    ) -> Result<Vec<u8>, GuestFault> {
        let (Instance::Wasm(instance), Some(entity)) = (instance, entity) else {
            return Ok(b"null".to_vec());
        };
        instance.snapshot(entity, &address.id).map_err(fault)
    }

    fn release(&mut self, instance: &mut Instance, entity: Self::Entity) -> Result<(), GuestFault> {
        let (Instance::Wasm(instance), Some(entity)) = (instance, entity) else { return Ok(()) };
        instance.release(entity).map_err(fault)
    }

    fn memory_bytes(&self, instance: &Instance) -> usize {
        match instance {
            Instance::Wasm(instance) => instance.memory_bytes(),
            Instance::Topic { .. } | Instance::Collection => 0,
        }
    }

    fn is_room_scarce(&self, instance: &Instance) -> bool {
        matches!(instance, Instance::Wasm(instance) if instance.is_room_scarce())
    }

    fn clock_us(&self) -> u64 {
        static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);
        u64::try_from(STARTED.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

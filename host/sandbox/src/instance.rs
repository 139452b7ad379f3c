//! Component instances and the calls to their entities.

use std::sync::Arc;

use stead_model::{EntityId, EntityType, Event, Outcome, Principal, Rejection, Sender};
use wasmtime::component::{ResourceAny, ResourceType};

use crate::{
    bindings::stead::entity::types::{EventParam, Request},
    component::LoadedComponent,
    convert::{self, MESSAGE_BYTES_MAX},
    fault::SandboxFault,
    instance_store::InstanceStore,
    phase::Phase,
};

/// The handle of an entity in an instance. Only that instance accepts the handle.
#[derive(Debug, Clone, Copy)]
pub struct Entity(ResourceAny);

/// An instance of a component, which holds many entities. The entities share its memory, and are
/// lost together when the instance breaks.
#[derive(Debug)]
pub struct Instance {
    store: InstanceStore,
    component: LoadedComponent,
    /// The type of this instance's entity handles, known from the first entity on.
    handle_type: Option<ResourceType>,
}

impl LoadedComponent {
    /// Creates an instance without entities. `entity_type` is the type that the component is
    /// deployed as.
    ///
    /// # Errors
    /// If the component's start-up code faults, if there are too many instances, or if the system
    /// is out of memory.
    pub fn instantiate(&self, entity_type: &EntityType) -> Result<Instance, SandboxFault> {
        let store = InstanceStore::new(self.linked(), entity_type)?;
        Ok(Instance { store, component: self.clone(), handle_type: None })
    }
}

impl Instance {
    /// Creates an entity without events.
    ///
    /// # Errors
    /// If the constructor faults.
    pub fn create(&mut self, id: &EntityId) -> Result<Entity, SandboxFault> {
        let handle = self.store.call(Phase::Construct, Some(id), |guest, store| {
            guest.entity().call_constructor(store, id.as_str())
        })?;
        Ok(self.add_entity(handle))
    }

    /// Restores an entity from a snapshot. The inner error is the component's reason for rejecting
    /// the snapshot; the instance stays usable.
    ///
    /// # Errors
    /// If `restore` faults.
    pub fn restore(
        &mut self,
        id: &EntityId,
        snapshot: &[u8],
    ) -> Result<Result<Entity, String>, SandboxFault> {
        let restored = self.store.call(Phase::Restore, Some(id), |guest, store| {
            guest.entity().call_restore(store, id.as_str(), snapshot)
        })?;
        Ok(match restored {
            Ok(handle) => Ok(self.add_entity(handle)),
            Err(reason) => Err(convert::shorten(reason, MESSAGE_BYTES_MAX)),
        })
    }

    /// Applies recorded events. The inner error is the component's reason for rejecting an event.
    /// Then the entity must be released; the instance stays usable.
    ///
    /// # Errors
    /// If `apply` faults.
    pub fn apply(
        &mut self,
        entity: &Entity,
        id: &EntityId,
        events: &[Event],
    ) -> Result<Result<(), String>, SandboxFault> {
        self.check_handle(entity)?;
        let lowered: Vec<EventParam<'_>> = events
            .iter()
            .map(|event| EventParam { name: &event.name, body: &event.body })
            .collect();
        let applied = self.store.call(Phase::Apply, Some(id), |guest, store| {
            guest.entity().call_apply(store, entity.0, &lowered)
        })?;
        Ok(applied.map_err(|reason| convert::shorten(reason, MESSAGE_BYTES_MAX)))
    }

    /// Handles a command. The entity's state then includes the events of the outcome.
    ///
    /// # Errors
    /// If `handle` faults or returns an invalid outcome.
    pub fn handle(
        &mut self,
        entity: &Entity,
        id: &EntityId,
        sender: &Sender,
        principal: Option<&Arc<Principal>>,
        command: &str,
        body: &[u8],
    ) -> Result<Result<Outcome, Rejection>, SandboxFault> {
        self.check_handle(entity)?;
        let handled = self.store.call(Phase::Handle, Some(id), |guest, store| {
            store.data_mut().set_sender(sender, principal);
            guest.entity().call_handle(store, entity.0, Request { name: command, body })
        })?;
        match handled {
            Ok(outcome) => {
                let (limits, description) = (self.store.limits(), self.component.description());
                Ok(Ok(convert::outcome(outcome, limits, description)?))
            }
            Err(rejection) => Ok(Err(convert::rejection(rejection))),
        }
    }

    /// Answers a query.
    ///
    /// # Errors
    /// If `query` faults or its reply is too large.
    pub fn query(
        &mut self,
        entity: &Entity,
        id: &EntityId,
        principal: Option<&Arc<Principal>>,
        query: &str,
        body: &[u8],
    ) -> Result<Result<Vec<u8>, Rejection>, SandboxFault> {
        self.check_handle(entity)?;
        let reply = self.store.call(Phase::Query, Some(id), |guest, store| {
            store.data_mut().set_sender(&Sender::Client, principal);
            guest.entity().call_query(store, entity.0, Request { name: query, body })
        })?;
        match reply {
            Ok(reply) => {
                convert::check_reply(&reply, self.store.limits())?;
                Ok(Ok(reply))
            }
            Err(rejection) => Ok(Err(convert::rejection(rejection))),
        }
    }

    /// Takes a snapshot of an entity's state.
    ///
    /// # Errors
    /// If `snapshot` faults or the snapshot is too large.
    pub fn snapshot(&mut self, entity: &Entity, id: &EntityId) -> Result<Vec<u8>, SandboxFault> {
        self.check_handle(entity)?;
        let state = self.store.call(Phase::Snapshot, Some(id), |guest, store| {
            guest.entity().call_snapshot(store, entity.0)
        })?;
        convert::check_snapshot(&state, self.store.limits())?;
        Ok(state)
    }

    /// Releases an entity's memory. An [`Entity`] that is only dropped keeps its memory until the
    /// instance is dropped.
    ///
    /// # Errors
    /// If the entity's destructor faults.
    pub fn release(&mut self, entity: Entity) -> Result<(), SandboxFault> {
        self.check_handle(&entity)?;
        self.store.call(Phase::Release, None, |_, store| entity.0.resource_drop(store))?;
        self.store.remove_entity();
        Ok(())
    }

    /// The size of the instance's linear memory.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.store.memory_bytes()
    }

    /// Whether there is little room for further instances or their memory, so that idle instances
    /// should be dropped.
    #[must_use]
    pub fn is_room_scarce(&self) -> bool {
        self.store.is_room_scarce()
    }

    /// The number of entities in the instance.
    #[must_use]
    pub fn entities(&self) -> usize {
        self.store.entities()
    }

    /// Whether a fault made the instance unusable, so that all later calls fail.
    #[must_use]
    pub fn is_broken(&self) -> bool {
        self.store.is_broken()
    }

    fn add_entity(&mut self, handle: ResourceAny) -> Entity {
        self.handle_type = Some(handle.ty());
        self.store.add_entity();
        Entity(handle)
    }

    /// Rejects a handle from another instance, where it would refer to another entity.
    fn check_handle(&self, entity: &Entity) -> Result<(), SandboxFault> {
        if self.handle_type == Some(entity.0.ty()) {
            return Ok(());
        }
        Err(SandboxFault::Host("the entity belongs to another instance".into()))
    }
}

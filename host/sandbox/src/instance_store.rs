//! A wasmtime store with one component instance.
//!
//! All calls to a guest go through [`InstanceStore::call`], which sets the limits and turns errors
//! into faults.

use std::{fmt, sync::Arc};

use stead_model::{EntityId, EntityType, GuestLimits};
use wasmtime::Store;

use crate::{
    bindings::exports::stead::entity::guest::Guest,
    component::LinkedComponent,
    deadlines::ticks,
    fault::SandboxFault,
    phase::Phase,
    runtime::InstancePermit,
    store_data::{StoreData, guest_output_bytes_max},
    trap,
};

/// How many handles a guest may have in addition to one per entity. Guests need them for streams
/// and during calls.
const SPARE_HANDLES_MAX: usize = 1_024;

/// A store with one instance.
pub(crate) struct InstanceStore {
    store: Store<StoreData>,
    guest: Guest,
    entities: usize,
    /// The fault that made the instance unusable.
    earlier_fault: Option<String>,
    /// Declared last, so that the store is dropped before another instance may take its place.
    permit: InstancePermit,
}

impl InstanceStore {
    /// Creates the instance.
    pub(crate) fn new(
        component: &LinkedComponent,
        entity_type: &EntityType,
    ) -> Result<Self, SandboxFault> {
        let runtime = &component.runtime;
        let permit = InstancePermit::acquire(runtime)?;
        let context = Arc::clone(&runtime.context);
        let output_bytes_max = guest_output_bytes_max(&context.limits);
        let data = StoreData::new(context, entity_type.clone());
        let mut store = Store::new(&runtime.engine, data);
        store.limiter(|data| &mut data.limiter);
        store.set_hostcall_fuel(output_bytes_max);
        let active_call = permit.start_call();
        begin_call(&mut store, Phase::Start, None, 0);
        let instantiated = component.pre.instantiate(&mut store);
        store.data_mut().end_call();
        drop(active_call);
        match instantiated {
            Ok(world) => {
                let guest = world.stead_entity_guest().clone();
                Ok(Self { store, guest, entities: 0, earlier_fault: None, permit })
            }
            Err(error) => Err(trap::fault(&error, store.data())),
        }
    }

    /// Calls the guest under the limits of the phase.
    pub(crate) fn call<R>(
        &mut self,
        phase: Phase,
        entity: Option<&EntityId>,
        call: impl FnOnce(&Guest, &mut Store<StoreData>) -> wasmtime::Result<R>,
    ) -> Result<R, SandboxFault> {
        if let Some(fault) = &self.earlier_fault {
            return Err(SandboxFault::Host(format!(
                "the instance is unusable after an earlier fault ({fault})"
            )));
        }
        let _active_call = self.permit.start_call();
        begin_call(&mut self.store, phase, entity, self.entities);
        let result = call(&self.guest, &mut self.store);
        self.store.data_mut().end_call();
        result.map_err(|error| {
            let fault = trap::fault(&error, self.store.data());
            self.earlier_fault = Some(fault.to_string());
            fault
        })
    }

    pub(crate) fn limits(&self) -> &GuestLimits {
        self.store.data().limits()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.store.data().limiter.memory_bytes()
    }

    pub(crate) fn is_room_scarce(&self) -> bool {
        self.permit.is_room_scarce()
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.earlier_fault.is_some()
    }

    pub(crate) fn entities(&self) -> usize {
        self.entities
    }

    pub(crate) fn add_entity(&mut self) {
        self.entities += 1;
    }

    pub(crate) fn remove_entity(&mut self) {
        self.entities = self.entities.saturating_sub(1);
    }
}

fn begin_call(
    store: &mut Store<StoreData>,
    phase: Phase,
    entity: Option<&EntityId>,
    entities: usize,
) {
    store.data_mut().begin_call(phase, entity);
    let deadline_ms = store.data().deadline_ms();
    store.set_epoch_deadline(ticks(deadline_ms));
    store.set_max_component_handles(entities.saturating_add(SPARE_HANDLES_MAX));
}

impl fmt::Debug for InstanceStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InstanceStore")
            .field("entities", &self.entities)
            .field("earlier_fault", &self.earlier_fault)
            .finish_non_exhaustive()
    }
}

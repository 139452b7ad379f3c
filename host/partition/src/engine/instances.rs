//! Component instances: a shared one for each type, and instances of single entities.
//!
//! An instance's id is never reused. So an instance can be discarded in one step: its
//! entities find out when they are next used.

use std::collections::BTreeMap;

use stead_model::{Address, EntityType, TimestampMs};

use crate::{GuestFault, Guests};

/// The number of an instance in its engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId(u64);

/// The most entities in quarantine.
const QUARANTINED_MAX: usize = 1_024;

struct Instance<G: Guests> {
    guests: G::Instance,
    entity_type: EntityType,
    /// The only entity in the instance; `None` if the instance is shared.
    owner: Option<Address>,
    /// Whether the instance was used since the last call of [`Instances::discard_idle`].
    was_used: bool,
    last_used: TimestampMs,
}

/// All instances of a partition.
pub struct Instances<G: Guests> {
    last_id: u64,
    instances: BTreeMap<InstanceId, Instance<G>>,
    shared: BTreeMap<EntityType, InstanceId>,
    /// Entities that trapped, and until when they get instances of their own.
    quarantined: BTreeMap<Address, TimestampMs>,
}

impl<G: Guests> Default for Instances<G> {
    fn default() -> Self {
        Self {
            last_id: 0,
            instances: BTreeMap::new(),
            shared: BTreeMap::new(),
            quarantined: BTreeMap::new(),
        }
    }
}

impl<G: Guests> Instances<G> {
    /// An instance, to use one of its entities.
    pub fn get_mut(&mut self, id: InstanceId) -> Option<&mut G::Instance> {
        let instance = self.instances.get_mut(&id)?;
        instance.was_used = true;
        Some(&mut instance.guests)
    }

    /// Releases an entity's handle. Discards the instance if it fails, and if the entity owns it.
    pub fn release(&mut self, id: InstanceId, handle: G::Entity, guests: &mut G) {
        self.discard_owned(id);
        let Some(instance) = self.instances.get_mut(&id) else { return };
        if let Err(fault) = guests.release(&mut instance.guests, handle) {
            tracing::warn!(%fault, "an instance failed while it released an entity");
            self.discard(id);
        }
    }

    /// All instances, and whether each has an owner.
    #[cfg(test)]
    pub fn all(&self) -> impl Iterator<Item = (InstanceId, &G::Instance, bool)> {
        self.instances
            .iter()
            .map(|(id, instance)| (*id, &instance.guests, instance.owner.is_some()))
    }

    pub fn exists(&self, id: InstanceId) -> bool {
        self.instances.contains_key(&id)
    }

    /// The type's shared instance, created if there is none.
    pub fn shared(
        &mut self,
        guests: &mut G,
        component: &G::Component,
        entity_type: &EntityType,
    ) -> Result<InstanceId, GuestFault> {
        if let Some(&id) = self.shared.get(entity_type)
            && self.exists(id)
        {
            return Ok(id);
        }
        let id = self.create(guests, component, entity_type, None)?;
        self.shared.insert(entity_type.clone(), id);
        Ok(id)
    }

    /// Creates an instance for one entity.
    pub fn create_owned(
        &mut self,
        guests: &mut G,
        component: &G::Component,
        owner: &Address,
    ) -> Result<InstanceId, GuestFault> {
        self.create(guests, component, &owner.entity_type, Some(owner.clone()))
    }

    fn create(
        &mut self,
        guests: &mut G,
        component: &G::Component,
        entity_type: &EntityType,
        owner: Option<Address>,
    ) -> Result<InstanceId, GuestFault> {
        let instance = guests.instantiate(component)?;
        self.last_id += 1;
        let id = InstanceId(self.last_id);
        let entity_type = entity_type.clone();
        let instance = Instance {
            guests: instance,
            entity_type,
            owner,
            was_used: true,
            last_used: TimestampMs::default(),
        };
        self.instances.insert(id, instance);
        Ok(id)
    }

    /// Discards an instance with all its entities.
    pub fn discard(&mut self, id: InstanceId) {
        self.instances.remove(&id);
    }

    /// Discards an instance after its owner has left. Keeps shared instances.
    pub fn discard_owned(&mut self, id: InstanceId) {
        if self.is_owned(id) {
            self.discard(id);
        }
    }

    /// Discards all instances of a type.
    pub fn discard_type(&mut self, entity_type: &EntityType) {
        self.instances.retain(|_, instance| instance.entity_type != *entity_type);
        self.shared.remove(entity_type);
    }

    /// Discards the instances that were not used for longer than `idle_ms_max`. The times are as
    /// exact as the calls of this method are frequent.
    pub fn discard_idle(&mut self, now: TimestampMs, idle_ms_max: u64) {
        self.instances.retain(|_, instance| {
            if std::mem::take(&mut instance.was_used) {
                instance.last_used = now;
            }
            now.get().saturating_sub(instance.last_used.get()) <= idle_ms_max
        });
    }

    /// Discards the shared instance with the most memory.
    pub fn discard_largest_shared(&mut self, guests: &G) {
        let shared = self.instances.iter().filter(|(_, instance)| instance.owner.is_none());
        let largest = shared.max_by_key(|(_, instance)| guests.memory_bytes(&instance.guests));
        if let Some(id) = largest.map(|(&id, _)| id) {
            self.discard(id);
        }
    }

    /// Whether an instance belongs to one entity.
    pub fn is_owned(&self, id: InstanceId) -> bool {
        self.instances.get(&id).is_some_and(|instance| instance.owner.is_some())
    }

    /// See [`Guests::is_room_scarce`].
    pub fn is_room_scarce(&self, guests: &G) -> bool {
        // An instance without memory, such as that of a topic, knows nothing about the limit.
        let instance = self.instances.values().find(|one| guests.memory_bytes(&one.guests) > 0);
        instance.is_some_and(|instance| guests.is_room_scarce(&instance.guests))
    }

    /// The linear memory of one instance, in bytes.
    pub fn memory_bytes_of(&self, id: InstanceId, guests: &G) -> usize {
        self.instances.get(&id).map_or(0, |instance| guests.memory_bytes(&instance.guests))
    }

    /// The linear memory of the shared instances, in bytes.
    pub fn shared_memory_bytes(&self, guests: &G) -> usize {
        let shared = self.instances.values().filter(|instance| instance.owner.is_none());
        shared.map(|instance| guests.memory_bytes(&instance.guests)).sum()
    }

    /// The linear memory of all instances, in bytes.
    pub fn memory_bytes(&self, guests: &G) -> usize {
        self.instances.values().map(|instance| guests.memory_bytes(&instance.guests)).sum()
    }

    /// Gives an entity instances of its own until the given time. If the quarantine is full,
    /// the entity whose time ends first is released.
    pub fn quarantine(&mut self, address: &Address, until: TimestampMs) {
        if self.quarantined.len() >= QUARANTINED_MAX && !self.quarantined.contains_key(address) {
            let soonest = self.quarantined.iter().min_by_key(|(_, until)| **until);
            if let Some(soonest) = soonest.map(|(address, _)| address.clone()) {
                self.quarantined.remove(&soonest);
            }
        }
        self.quarantined.insert(address.clone(), until);
    }

    pub fn is_quarantined(&self, address: &Address, now: TimestampMs) -> bool {
        !self.quarantined.is_empty()
            && self.quarantined.get(address).is_some_and(|until| now < *until)
    }

    /// Releases the entities whose quarantine is over.
    pub fn release_quarantined(&mut self, now: TimestampMs) {
        self.quarantined.retain(|_, until| now < *until);
    }
}

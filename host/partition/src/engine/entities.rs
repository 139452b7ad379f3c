//! The table of entities that are in memory or have queued requests.
//!
//! A node may hold a million entities, so an idle entity is small: one place in a slab, and
//! an address index. What few entities have at a time is boxed.

use std::{collections::VecDeque, sync::Arc};

use stead_model::{Address, SequenceNumber, TimestampMs, TypeVersion};

use super::{address_index::AddressIndex, instances::InstanceId, replay::Replay};
use crate::{BatchNumber, GuestFault, IncidentNumber, RequestEnvelope, Response};

/// An entity's position in the slab.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntityKey(u32);

/// One entity. `E` is its handle in an instance, `C` identifies who sent a request.
pub struct Entity<E, C> {
    pub address: Address,
    pub activation: Activation<E>,
    /// The number of the last event, committed or not. Valid only if the activation is
    /// `Active` or `Empty`.
    pub last_sequence: SequenceNumber,
    /// The last event of deleted incarnations, whether the deletion is committed or not.
    pub deleted_through: SequenceNumber,
    /// The last event in the newest snapshot, or else `deleted_through`.
    pub snapshot_sequence: SequenceNumber,
    /// The last batch with an item of this entity. The store is up to date for the entity
    /// once this batch is applied.
    pub last_batch: BatchNumber,
    /// When the last request arrived.
    pub used_at: TimestampMs,
    /// The version of the type that the activation runs.
    pub version: TypeVersion,
    /// Bytes of events since the last snapshot or activation.
    pub bytes_since_snapshot: u32,
    /// The number of events that the activation replayed.
    pub replayed_events: u32,
    /// The replay's time, in microseconds.
    pub replayed_us: u32,
    /// About when the entity was activated, in [seconds](super::catch_up::seconds).
    pub activated_at_s: u32,
    /// What the state of the activation follows from.
    pub basis: Basis,
    /// Used since the eviction hand last passed.
    pub recently_used: bool,
    /// In the queue of runnable entities.
    pub is_runnable: bool,
    /// The last call completed, and not by reaching its time limit.
    pub is_responsive: bool,
    /// Requests that wait for the entity, oldest first. `None` if there are none.
    #[expect(
        clippy::box_collection,
        reason = "8 bytes in each of a million idle entities, not 32"
    )]
    mailbox: Option<Box<VecDeque<RequestEnvelope<C>>>>,
}

/// What the state of an active entity follows from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Basis {
    /// The events and the deployed code, with or without a snapshot of that code.
    DeployedCode,
    /// A snapshot of another version, until that is [rebuilt](super::snapshot_rebuild).
    StaleSnapshot,
    /// A snapshot of another version, for good: the events are gone, or the deployed code can't replay them.
    InheritedSnapshot,
}

/// Whether an entity is in memory.
pub enum Activation<E> {
    /// Not in memory. Can be activated once the store is up to date for the entity.
    Inactive,
    /// Not in memory, and known to have no events: the entity was deleted, perhaps in a
    /// batch that isn't applied yet. It can be activated without the store.
    Empty,
    /// Waiting for the store or for its turn to be replayed.
    Queued,
    /// Being replayed.
    Replaying(Box<Replay<E>>),
    /// In memory.
    Active {
        /// The entity's instance. If the instance is gone, so is the activation.
        instance: InstanceId,
        /// The entity's handle in the instance.
        handle: E,
    },
    /// Could not be activated.
    Failed(Box<ActivationFailure>),
}

impl<E> Activation<E> {
    pub fn is_active(&self) -> bool {
        matches!(self, Self::Active { .. })
    }
}

/// Why an activation failed, and when it is retried.
#[derive(Debug, Clone)]
pub struct ActivationFailure {
    pub reason: Arc<str>,
    pub retry_at: TimestampMs,
    /// Set if the guest failed.
    pub fault: Option<(IncidentNumber, GuestFault)>,
}

impl ActivationFailure {
    /// The response to requests for the entity.
    pub fn response(&self) -> Response {
        match &self.fault {
            Some((incident, fault)) => {
                Response::Fault { incident: *incident, fault: fault.clone() }
            }
            None => Response::ActivationFailed(self.reason.as_ref().to_owned()),
        }
    }
}

impl<E, C> Entity<E, C> {
    fn new(address: Address) -> Self {
        Self {
            address,
            activation: Activation::Inactive,
            last_sequence: SequenceNumber::default(),
            deleted_through: SequenceNumber::default(),
            snapshot_sequence: SequenceNumber::default(),
            last_batch: BatchNumber::default(),
            used_at: TimestampMs::default(),
            version: TypeVersion::default(),
            bytes_since_snapshot: 0,
            replayed_events: 0,
            replayed_us: 0,
            activated_at_s: 0,
            basis: Basis::DeployedCode,
            recently_used: true,
            is_runnable: false,
            is_responsive: false,
            mailbox: None,
        }
    }

    pub fn has_requests(&self) -> bool {
        self.mailbox.is_some()
    }

    pub fn mailbox_len(&self) -> usize {
        self.mailbox.as_ref().map_or(0, |mailbox| mailbox.len())
    }

    /// Puts a request at the end of the mailbox.
    pub fn push_request(&mut self, envelope: RequestEnvelope<C>) {
        self.mailbox.get_or_insert_default().push_back(envelope);
    }

    /// Puts a request back at the front of the mailbox.
    pub fn return_request(&mut self, envelope: RequestEnvelope<C>) {
        self.mailbox.get_or_insert_default().push_front(envelope);
    }

    /// Takes the oldest request out of the mailbox.
    pub fn pop_request(&mut self) -> Option<RequestEnvelope<C>> {
        let mailbox = self.mailbox.as_mut()?;
        let envelope = mailbox.pop_front();
        if mailbox.is_empty() {
            self.mailbox = None;
        }
        envelope
    }
}

/// How many places the slab grows by. A single vector would be copied when it grows, and be
/// half empty afterwards.
const CHUNK: usize = 256;

type Chunk<E, C> = Box<[Option<Entity<E, C>>]>;

/// A slab of entities, with an index by address.
pub struct Entities<E, C> {
    chunks: Vec<Chunk<E, C>>,
    free: Vec<EntityKey>,
    index: AddressIndex,
}

impl<E, C> Default for Entities<E, C> {
    fn default() -> Self {
        Self { chunks: Vec::new(), free: Vec::new(), index: AddressIndex::default() }
    }
}

impl<E, C> Entities<E, C> {
    /// The number of places in the slab, free ones included.
    pub fn capacity(&self) -> usize {
        self.chunks.len() * CHUNK
    }

    /// The number of entities.
    pub fn len(&self) -> usize {
        self.capacity() - self.free.len()
    }

    /// The key of the entity at a place in the slab; `None` if the place is free.
    pub fn key_at(&self, place: usize) -> Option<EntityKey> {
        let key = EntityKey(u32::try_from(place).ok()?);
        self.get(key).map(|_| key)
    }

    pub fn find(&self, address: &Address) -> Option<EntityKey> {
        let matches =
            |key| self.get(EntityKey(key)).is_some_and(|entity| entity.address == *address);
        self.index.find(address, matches).map(EntityKey)
    }

    /// The entity's key. Adds an `Inactive` entity if the table doesn't have it.
    pub fn find_or_add(&mut self, address: &Address) -> EntityKey {
        if let Some(key) = self.find(address) {
            return key;
        }
        let key = self.allocate();
        self.index.insert(address, key.0);
        let place = self.place(key).expect("the slab has a place for each key");
        assert!(place.is_none(), "a free place is empty");
        *place = Some(Entity::new(address.clone()));
        key
    }

    pub fn get(&self, key: EntityKey) -> Option<&Entity<E, C>> {
        let at = key.0 as usize;
        self.chunks.get(at / CHUNK)?.get(at % CHUNK)?.as_ref()
    }

    pub fn get_mut(&mut self, key: EntityKey) -> Option<&mut Entity<E, C>> {
        self.place(key)?.as_mut()
    }

    pub fn remove(&mut self, key: EntityKey) -> Option<Entity<E, C>> {
        let entity = self.place(key)?.take()?;
        self.index.remove(&entity.address, key.0);
        self.free.push(key);
        Some(entity)
    }

    /// All entities, by key.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (EntityKey, &mut Entity<E, C>)> {
        let places = self.chunks.iter_mut().flat_map(|chunk| chunk.iter_mut());
        (0..).zip(places).filter_map(|(at, place)| Some((EntityKey(at), place.as_mut()?)))
    }

    fn place(&mut self, key: EntityKey) -> Option<&mut Option<Entity<E, C>>> {
        let at = key.0 as usize;
        self.chunks.get_mut(at / CHUNK)?.get_mut(at % CHUNK)
    }

    fn allocate(&mut self) -> EntityKey {
        if let Some(key) = self.free.pop() {
            return key;
        }
        let first = u32::try_from(self.capacity()).expect("memory runs out before the keys do");
        self.chunks.push((0..CHUNK).map(|_| None).collect());
        // In reverse, so that low keys are used first.
        self.free.extend((first..first + CHUNK as u32).rev().map(EntityKey));
        self.free.pop().expect("the new chunk has free places")
    }
}

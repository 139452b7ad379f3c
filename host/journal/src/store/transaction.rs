//! The transaction in which entries are applied: its open tables, and the entities that it has loaded.

use std::collections::{BTreeMap, HashMap};

use redb::{ReadableTable, Table, WriteTransaction};
use stead_model::{Address, EffectId, EventQueueId};

use super::{
    AppliedMembership, StoreError, entities,
    tables::{self, EffectKey, TraceKey},
};
use crate::format::{
    Extension, Kind, seal,
    store::{EntityRow, StateRow},
};

/// An entity's row and its last sequence number.
#[derive(Debug, Clone, Copy)]
pub(super) struct CachedEntity {
    pub(super) row: EntityRow,
    pub(super) last: u64,
}

/// What the items of one log entry have requested for event queues.
#[derive(Default)]
pub(super) struct QueueChanges {
    /// The queues with a new dead letter, and the letter's id.
    pub(super) to_block: BTreeMap<EventQueueId, EffectId>,
    /// The queues whose next parked events are due.
    pub(super) to_requeue: Vec<EventQueueId>,
}

/// The open tables of one transaction.
pub(super) struct ApplyTransaction<'t> {
    transaction: &'t WriteTransaction,
    pub(super) state: StateRow,
    pub(super) cached_entities: &'t mut HashMap<Address, CachedEntity>,
    state_table: Table<'t, (), &'static [u8]>,
    entities: Table<'t, &'static [u8], &'static [u8]>,
    pub(super) events: Table<'t, (u64, u64), &'static [u8]>,
    pub(super) snapshots: Table<'t, (u64, u64), &'static [u8]>,
    pub(super) caller_replies: Table<'t, (u64, &'static str), &'static [u8]>,
    pub(super) generated_replies: Table<'t, (u128, u64), &'static [u8]>,
    pub(super) expiry: Table<'t, (u64, u64, &'static str), ()>,
    pub(super) purges: Table<'t, u64, &'static [u8]>,
    pub(super) effects: Table<'t, EffectKey, &'static [u8]>,
    pub(super) dead_letters: Table<'t, EffectKey, &'static [u8]>,
    pub(super) message_replies: Table<'t, (u32, EffectKey), &'static [u8]>,
    pub(super) completed_streams: Table<'t, u32, &'static [u8]>,
    pub(super) outcomes: Table<'t, u64, &'static [u8]>,
    pub(super) traces: Table<'t, TraceKey, ()>,
    pub(super) timers: Table<'t, (u64, &'static str), &'static [u8]>,
    pub(super) due_timers: Table<'t, (u64, u64, &'static str), ()>,
    pub(super) subscriptions: Table<'t, &'static str, &'static [u8]>,
    pub(super) blocked_queues: Table<'t, &'static [u8], &'static [u8]>,
    pub(super) parked_events: Table<'t, &'static [u8], &'static [u8]>,
    pub(super) producers: Table<'t, &'static str, &'static [u8]>,
    pub(super) drops: Table<'t, &'static [u8], &'static [u8]>,
    pub(super) queue_changes: QueueChanges,
    /// The approximate number of written bytes.
    pub(super) bytes: u64,
    /// The membership, if an entry of this transaction changed it.
    pub(super) membership: Option<AppliedMembership>,
}

impl<'t> ApplyTransaction<'t> {
    pub(super) fn open(
        transaction: &'t WriteTransaction,
        state: StateRow,
        cached_entities: &'t mut HashMap<Address, CachedEntity>,
    ) -> Result<Self, StoreError> {
        Ok(Self {
            transaction,
            state,
            cached_entities,
            state_table: transaction.open_table(tables::STATE)?,
            entities: transaction.open_table(tables::ENTITIES)?,
            events: transaction.open_table(tables::EVENTS)?,
            snapshots: transaction.open_table(tables::SNAPSHOTS)?,
            caller_replies: transaction.open_table(tables::CALLER_REPLIES)?,
            generated_replies: transaction.open_table(tables::GENERATED_REPLIES)?,
            expiry: transaction.open_table(tables::EXPIRY)?,
            purges: transaction.open_table(tables::PURGES)?,
            effects: transaction.open_table(tables::EFFECTS)?,
            dead_letters: transaction.open_table(tables::DEAD_LETTERS)?,
            message_replies: transaction.open_table(tables::MESSAGE_REPLIES)?,
            completed_streams: transaction.open_table(tables::COMPLETED_STREAMS)?,
            outcomes: transaction.open_table(tables::OUTCOMES)?,
            traces: transaction.open_table(tables::TRACES)?,
            timers: transaction.open_table(tables::TIMERS)?,
            due_timers: transaction.open_table(tables::DUE_TIMERS)?,
            subscriptions: transaction.open_table(tables::SUBSCRIPTIONS)?,
            blocked_queues: transaction.open_table(tables::BLOCKED_QUEUES)?,
            parked_events: transaction.open_table(tables::PARKED_EVENTS)?,
            producers: transaction.open_table(tables::PRODUCERS)?,
            drops: transaction.open_table(tables::DROPS)?,
            queue_changes: QueueChanges::default(),
            bytes: 0,
            membership: None,
        })
    }

    /// Writes the state row and a changed membership. Returns both, and the approximate number of
    /// bytes that the transaction writes.
    pub(super) fn finish(
        mut self,
    ) -> Result<(StateRow, u64, Option<AppliedMembership>), StoreError> {
        let row = seal(Kind::StoreState, &[], &self.state);
        self.state_table.insert((), row.as_slice())?;
        if let Some(membership) = &self.membership {
            membership.write(self.transaction)?;
        }
        Ok((self.state, self.bytes, self.membership))
    }

    pub(super) fn load_entity(
        &mut self,
        address: &Address,
    ) -> Result<Option<CachedEntity>, StoreError> {
        if let Some(entity) = self.cached_entities.get(address) {
            return Ok(Some(*entity));
        }
        let key = tables::entity_key(address);
        let Some(row) = self.entities.get(key.as_slice())? else { return Ok(None) };
        let row = entities::decode(&key, row.value())?;
        let last = entities::last_sequence(&self.events, &row)?;
        let entity = CachedEntity { row, last };
        self.cached_entities.insert(address.clone(), entity);
        Ok(Some(entity))
    }

    /// Loads an entity, or creates a row that listings omit.
    pub(super) fn load_or_add_entity(
        &mut self,
        address: &Address,
    ) -> Result<CachedEntity, StoreError> {
        if let Some(entity) = self.load_entity(address)? {
            return Ok(entity);
        }
        let mut entity = self.new_entity();
        entity.row.deletions.0.is_absent = true;
        self.put_entity(address, entity)?;
        Ok(entity)
    }

    pub(super) fn new_entity(&mut self) -> CachedEntity {
        let row = EntityRow {
            ordinal: self.state.next_ordinal,
            last_sequence: 0,
            deleted_through: 0,
            first_stored: 1,
            deletions: Extension::default(),
        };
        self.state.next_ordinal += 1;
        CachedEntity { row, last: 0 }
    }

    pub(super) fn put_entity(
        &mut self,
        address: &Address,
        entity: CachedEntity,
    ) -> Result<(), StoreError> {
        let key = tables::entity_key(address);
        let row = EntityRow { last_sequence: entity.last, ..entity.row };
        let sealed = seal(Kind::Entity, &key, &row);
        self.entities.insert(key.as_slice(), sealed.as_slice())?;
        self.cached_entities.insert(address.clone(), CachedEntity { row, last: entity.last });
        Ok(())
    }
}

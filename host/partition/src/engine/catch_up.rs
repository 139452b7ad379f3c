//! Catch-up: keeps the entities of a read-only engine as new as the store.
//!
//! A read-only engine gets only queries, and knows nothing of the log. Before it serves a mailbox, it compares the entity
//! with the store, and applies the events that the entity lacks. So a query sees every entry that was applied before the
//! query arrived.

use std::collections::{BTreeMap, btree_map::Entry};

use stead_model::{Address, Term, TimestampMs};

use super::{
    Engine, EngineContext,
    entities::{Activation, EntityKey},
    replay::{FIRST_CALL_EVENTS, Replay, ReplayError},
};
use crate::{EngineConfig, EntityRecord, Guests, StoreReader};

/// How long an entity that started from a snapshot stays in memory, in seconds. The leader may rebuild or replace the
/// snapshot without an event.
const SNAPSHOT_USE_S_MAX: u32 = 60;

/// What only a read-only engine has.
#[derive(Default)]
pub struct ReadOnly {
    /// The number of an entity's oldest queries that arrived before its last comparison with the store. They are served
    /// without another comparison. Otherwise continuous writes could delay them for ever.
    covered: BTreeMap<EntityKey, usize>,
}

impl ReadOnly {
    /// Notes that the oldest query of an entity has left its mailbox.
    pub fn query_served(&mut self, key: EntityKey) {
        if let Entry::Occupied(mut covered) = self.covered.entry(key) {
            *covered.get_mut() -= 1;
            if *covered.get() == 0 {
                covered.remove();
            }
        }
    }
}

/// A time in whole seconds, modulo 2³².
pub fn seconds(time: TimestampMs) -> u32 {
    (time.get() / 1_000) as u32
}

impl<G: Guests, C> Engine<G, C> {
    /// Creates an engine that answers queries from the store. It never appends.
    pub(crate) fn read_only(config: EngineConfig) -> Self {
        Self { read_only: Some(ReadOnly::default()), ..Self::new(config, Term::default()) }
    }

    /// Starts to bring an entity up to date for the query that is being served, and for those in its mailbox. An entity
    /// that is not active needs nothing: its activation reads the store later.
    pub(super) fn catch_up<S: StoreReader>(
        &mut self,
        key: EntityKey,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(read_only) = &mut self.read_only else { return };
        let Some(entity) = self.entities.get(key) else { return };
        let Entry::Vacant(covered) = read_only.covered.entry(key) else { return };
        covered.insert(entity.mailbox_len() + 1);
        if !entity.activation.is_active() {
            return;
        }
        let Some(record) = self.continuation(key, cx) else { return self.passivate(key, cx) };
        let Some(entity) = self.entities.get_mut(key) else { return };
        let after = std::mem::replace(&mut entity.last_sequence, record.last_sequence);
        if after < record.last_sequence
            && let Activation::Active { instance, handle } =
                self.set_activation(key, Activation::Inactive)
        {
            let replay = Replay::catch_up(instance, handle, after, record.last_sequence);
            self.advance_replay(key, replay, cx);
        }
    }

    /// The record that an active entity reaches by further events. `None` if the entity must be activated anew. The
    /// activation also reports any error.
    fn continuation<S: StoreReader>(
        &self,
        key: EntityKey,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Option<EntityRecord> {
        let entity = self.entities.get(key)?;
        let has_snapshot = entity.snapshot_sequence > entity.deleted_through;
        if has_snapshot && seconds(cx.now).abs_diff(entity.activated_at_s) >= SNAPSHOT_USE_S_MAX {
            return None;
        }
        let record = cx.store.entity(&entity.address).ok()?.unwrap_or(EntityRecord::EMPTY);
        let missing = record.last_sequence.get().checked_sub(entity.last_sequence.get())?;
        if record.deleted_through != entity.deleted_through {
            return None;
        }
        if missing == 0 {
            return Some(record);
        }
        let has_newer_snapshot = || {
            let snapshot = cx.store.snapshot(&entity.address, record.last_sequence).ok().flatten();
            snapshot.is_some_and(|snapshot| snapshot.sequence > entity.last_sequence)
        };
        let must_queue =
            missing > FIRST_CALL_EVENTS as u64 && self.replaying.len() >= self.config.replays_max;
        let is_reloaded = record.first_stored > entity.last_sequence.next()
            || must_queue
            || (missing > self.config.short_history_events_max && has_newer_snapshot())
            || self.check_writer_is_known(&entity.address, &record, cx).is_err();
        (!is_reloaded).then_some(record)
    }

    /// Refuses the events of a version that this node has not loaded yet. Older code might misread them.
    pub(super) fn check_writer_is_known<S: StoreReader>(
        &self,
        address: &Address,
        record: &EntityRecord,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<(), ReplayError> {
        // A leader has recorded the newest events itself, or has loaded the types before it got the partition.
        if self.read_only.is_none() {
            return Ok(());
        }
        let last = record.last_sequence;
        let writer = match record.first_stored <= last {
            true => cx.store.event_version(address, last)?,
            false => cx.store.snapshot(address, last)?.map(|snapshot| snapshot.version),
        };
        let deployed = self.types.get(&address.entity_type);
        match writer.zip(deployed) {
            Some((writer, deployed)) if writer > deployed.deployment.newest_version => {
                Err(ReplayError::Incompatible(format!(
                    "version {writer} has recorded its events, and this node has not loaded that version yet"
                )))
            }
            _ => Ok(()),
        }
    }
}

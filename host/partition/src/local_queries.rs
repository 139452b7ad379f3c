//! Local reads: queries that a replica answers from its store, whichever node leads the partition.
//!
//! They have a read-only engine of their own, also on the leader. The leader's engine has uncommitted state, so its
//! replies may wait for a quorum.

#[cfg(test)]
mod tests;

use stead_model::{EntityRequest, Query, SequenceNumber};

use crate::{
    Action, Engine, EngineConfig, EngineContext, EntityRecord, Guests, Input, RequestEnvelope,
    Response, StoreReader,
};

/// Local reads may always use this part of the partition's entities and memory: a quarter.
const RESERVED_DIVISOR: usize = 4;

/// A query about the state in this node's store.
#[derive(Debug, Clone)]
pub struct LocalQuery {
    /// The query.
    pub query: Query,
    /// The store must have the entity's events up to this number.
    pub sequence_min: SequenceNumber,
    /// The store must also have the deletion after that event.
    pub is_after_deletion: bool,
}

impl LocalQuery {
    /// The response if the store lacks what the query requires.
    fn refusal(&self, store: &impl StoreReader) -> Option<Response> {
        if self.sequence_min == SequenceNumber::default() {
            return None;
        }
        let record = match store.entity(&self.query.address) {
            Ok(record) => record.unwrap_or(EntityRecord::EMPTY),
            Err(fault) => return Some(Response::Unavailable(fault.to_string())),
        };
        let reached =
            if self.is_after_deletion { record.deleted_through } else { record.last_sequence };
        (reached < self.sequence_min).then_some(Response::Behind)
    }
}

/// Passes a query to a read-only engine, or refuses it.
pub(crate) fn admit<G: Guests, S: StoreReader, C>(
    engine: &mut Engine<G, C>,
    RequestEnvelope { request, deadline, caller }: RequestEnvelope<C, LocalQuery>,
    cx: &mut EngineContext<'_, G, S, C>,
) {
    if let Some(response) = request.refusal(cx.store) {
        return cx.actions.push(Action::Respond { caller, response });
    }
    let request = EntityRequest::Query(request.query);
    engine.step(Input::Request(RequestEnvelope { request, deadline, caller }), cx);
}

/// Divides the partition's limits between its engines. The read-only engine gets what the leader's engine leaves.
pub(crate) fn share_memory<G: Guests, C>(
    config: &EngineConfig,
    read_only: &mut Engine<G, C>,
    leader: Option<&mut Engine<G, C>>,
    guests: &G,
) {
    let Some(leader) = leader else {
        return read_only.set_memory_limits(config.active_max, config.memory_bytes_max);
    };
    let (led, read) = (leader.counters(guests), read_only.counters(guests));
    let active = shares(config.active_max, led.active, read.active);
    let bytes = shares(config.memory_bytes_max, led.memory_bytes, read.memory_bytes);
    leader.set_memory_limits(active.0, bytes.0);
    read_only.set_memory_limits(active.1, bytes.1);
}

/// The limits of the leader's engine and of the read-only engine, from what each uses now.
fn shares(limit: usize, leader_uses: u64, read_only_uses: u64) -> (usize, usize) {
    let size = |used| usize::try_from(used).unwrap_or(usize::MAX);
    let reserved = limit / RESERVED_DIVISOR;
    let leader_max = limit - size(read_only_uses).min(reserved);
    (leader_max, limit.saturating_sub(size(leader_uses)).max(reserved))
}

//! Traces: the outcomes that a request has caused, directly or not.

use std::ops::Range;

use redb::ReadTransaction;
use stead_model::{
    Address, Effect, EffectId, EntryId, LogIndex, SequenceNumber, Term, TimestampMs, TraceId,
};

use super::{
    CausingCommand, StoreError, StoredTimer, dead_letters, effects, entities, events,
    outcomes::{self, events_of},
    tables, timers,
};

/// How many timers of an entity are searched.
const SEARCHED_TIMERS_MAX: usize = 1_000;

/// An outcome that belongs to a trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TracedOutcome {
    /// When it was recorded.
    pub at: TimestampMs,
    /// The entity.
    pub address: Address,
    /// What caused it.
    pub cause: CausingCommand,
    /// The number of its first event.
    pub first_sequence: SequenceNumber,
    /// The names of the events that are still stored.
    pub events: Vec<String>,
    /// The code of the rejection, if the entity rejected a message.
    pub rejection: Option<Box<str>>,
    /// Messages and HTTP requests that aren't completed.
    pub pending: Vec<TracedEffect>,
    /// Timers that it has set, and that still exist.
    pub timers: Vec<StoredTimer>,
}

/// An effect of a traced outcome that isn't completed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TracedEffect {
    /// The effect.
    pub effect: Effect,
    /// The last error, if it is a dead letter.
    pub dead_letter: Option<String>,
}

/// The outcomes of traces, in the order of the log. Returns at most `count_max`.
pub(super) fn read(
    read: &ReadTransaction,
    traces: &[TraceId],
    count_max: usize,
) -> Result<Vec<TracedOutcome>, StoreError> {
    let table = read.open_table(tables::TRACES)?;
    let mut found = Vec::new();
    for trace in traces {
        let rows = table.range((trace.0, 0, 0)..=(trace.0, u64::MAX, u32::MAX))?;
        for row in rows.take(count_max) {
            let (_, index, position) = row?.0.value();
            found.push((index, position));
        }
    }
    found.sort_unstable();
    found.dedup();
    found.truncate(count_max);
    let outcomes = found.into_iter().map(|(index, position)| outcome(read, index, position));
    outcomes.filter_map(Result::transpose).collect()
}

fn outcome(
    read: &ReadTransaction,
    index: u64,
    position: u32,
) -> Result<Option<TracedOutcome>, StoreError> {
    let outcomes = read.open_table(tables::OUTCOMES)?;
    let Some(sealed) = outcomes.get(index)? else { return Ok(None) };
    let row = outcomes::decode(index, sealed.value())?;
    let (at, entry) =
        (TimestampMs(row.at), EntryId { term: Term(row.term), index: LogIndex(index) });
    let Some(mut outcome) = row.outcomes.into_iter().nth(position as usize) else {
        return Ok(None);
    };
    let (first, ordinal) = (outcome.first_sequence, outcome.ordinal);
    let (first_effect, effects) = (outcome.first_effect, outcome.effects);
    let (sequences, rejection) = (events_of(&outcome), outcome.rejection.take());
    let (address, cause) = outcomes::decode_cause(index, outcome)?;
    let stored = read.open_table(tables::EVENTS)?;
    let first_stored = entities::get(read, &address)?.map_or(0, |row| row.first_stored);
    let mut events = Vec::new();
    for sequence in sequences.filter(|sequence| *sequence >= first_stored) {
        if let Some(sealed) = stored.get((ordinal, sequence))? {
            let event = events::decode(&address, ordinal, sequence, sealed.value())?;
            events.push(event.name.to_owned());
        }
    }
    let ids = (first_effect..first_effect + effects).map(|number| EffectId { entry, number });
    let pending = ids.map(|id| pending_effect(read, id)).filter_map(Result::transpose);
    Ok(Some(TracedOutcome {
        at,
        address,
        cause,
        first_sequence: SequenceNumber(first),
        events,
        rejection,
        pending: pending.collect::<Result<_, _>>()?,
        timers: match effects {
            0 => Vec::new(),
            _ => timers_set_by(read, ordinal, entry, first_effect..first_effect + effects)?,
        },
    }))
}

fn timers_set_by(
    read: &ReadTransaction,
    ordinal: u64,
    entry: EntryId,
    effects: Range<u32>,
) -> Result<Vec<StoredTimer>, StoreError> {
    let mut timers = timers::of_entity(read, ordinal, SEARCHED_TIMERS_MAX)?;
    timers.retain(|timer| {
        let set_by = timer.id.set_by;
        set_by.entry == entry && effects.contains(&set_by.number)
    });
    Ok(timers)
}

fn pending_effect(
    read: &ReadTransaction,
    id: EffectId,
) -> Result<Option<TracedEffect>, StoreError> {
    if let Some(stored) = effects::get(read, id)? {
        return Ok(Some(TracedEffect { effect: stored.effect, dead_letter: None }));
    }
    let letter = dead_letters::get(read, id)?;
    Ok(letter.map(|letter| TracedEffect {
        effect: letter.message.effect,
        dead_letter: Some(letter.reason),
    }))
}

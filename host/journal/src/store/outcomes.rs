//! The outcomes of log entries: what caused them, and which events they have.
//!
//! They show the causes of events, the [feed](super::feed) of the partition, and
//! [traces](super::traces). A row is deleted when no event of its log entry is stored any more, but not
//! within a day, and never if it marks a deletion. For each deleted event, and each outcome without events, two old outcomes are checked. So at
//! most about half of the old rows are obsolete.

use std::ops::Range;

use redb::{ReadOnlyTable, ReadTransaction, ReadableTable};
use stead_model::{
    Address, Cause, Entry, Item, Message, OutcomeItem, RequestId, Sender, TimestampMs, TraceId,
};

use super::{StoreError, tables, transaction::ApplyTransaction};
use crate::format::{
    DecodeError, Extension, Kind,
    cause::CauseRecord,
    seal,
    store::{DeletionMark, OutcomeRow, OutcomesRow},
    unseal,
};

/// How long rows are retained, even without events.
const RETENTION_MS: u64 = 24 * 60 * 60 * 1_000;
/// How many old outcomes are checked for each deleted event or outcome without events.
pub(super) const CHECKS_PER_DELETION: u64 = 2;

/// What caused an outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CausingCommand {
    /// The id of the command.
    pub request_id: RequestId,
    /// Where the command came from.
    pub cause: Cause,
}

/// The row of an outcome.
pub(super) fn row<'a>(ordinal: u64, first_effect: u32, outcome: &'a OutcomeItem) -> OutcomeRow<'a> {
    let is_message = matches!(outcome.request_id, RequestId::Message(_));
    let rejection = match is_message.then(|| Message::decode_result(&outcome.reply)) {
        Some(Some(Err(rejection))) => Some(rejection.code.into()),
        _ => None,
    };
    OutcomeRow {
        ordinal,
        address: (&outcome.address).into(),
        cause: CauseRecord::new(&outcome.request_id, &outcome.cause),
        first_sequence: outcome.first_sequence.get(),
        events: u32::try_from(outcome.events.len()).unwrap_or(u32::MAX),
        first_effect,
        effects: u32::try_from(outcome.effects.len()).unwrap_or(u32::MAX),
        rejection,
    }
}

/// The traces under which an outcome can be found. A client's command without effects is in none, unless the
/// client records the trace.
fn traces_of(
    address: &Address,
    request_id: &RequestId,
    cause: &Cause,
    has_effects: bool,
) -> impl Iterator<Item = TraceId> + use<> {
    let is_client = cause.sender == Sender::Client;
    let is_indexed = has_effects || !is_client || cause.trace.is_some_and(|trace| trace.is_sampled);
    let trace = is_indexed.then(|| cause.trace_context(address, request_id).trace_id);
    let by_request = (is_indexed && is_client).then(|| TraceId::of_request(request_id));
    trace.into_iter().chain(by_request.filter(|id| Some(*id) != trace))
}

impl ApplyTransaction<'_> {
    /// Records the outcomes of an entry. The first entry of a term always has a row, so that the term of each
    /// index is known.
    pub(super) fn record_outcomes(
        &mut self,
        entry: &Entry,
        outcomes: Vec<OutcomeRow<'_>>,
    ) -> Result<(), StoreError> {
        let begins_term = entry.term.get() != self.state.term;
        if outcomes.is_empty() && !begins_term {
            return Ok(());
        }
        let index = entry.index.get();
        let mut marks = Vec::new();
        for (position, (outcome, is_marked)) in (0..).zip(Item::outcomes(&entry.items)) {
            if is_marked {
                marks.push(DeletionMark { outcome: position, version: outcome.version.get() });
            }
            if outcome.events.is_empty() {
                self.state.due_checks += CHECKS_PER_DELETION;
            }
            let OutcomeItem { address, request_id, cause, effects, .. } = outcome;
            for trace in traces_of(address, request_id, cause, !effects.is_empty()) {
                self.bytes += 28;
                self.traces.insert((trace.0, index, position), ())?;
            }
        }
        let (term, at) = (entry.term.get(), entry.appended_at.get());
        let marks = Extension(marks);
        self.insert_outcomes(index, &OutcomesRow { term, at, begins_term, outcomes, marks })
    }

    fn insert_outcomes(&mut self, index: u64, row: &OutcomesRow<'_>) -> Result<(), StoreError> {
        let sealed = seal(Kind::Outcomes, &index.to_be_bytes(), row);
        self.bytes += sealed.len() as u64 + 8;
        self.outcomes.insert(index, sealed.as_slice())?;
        Ok(())
    }

    /// Deletes old rows without events, if checks are due. After the last row that is old enough, the checks
    /// continue at the oldest one.
    pub(super) fn delete_old_outcomes(
        &mut self,
        now: TimestampMs,
        checks_max: u64,
    ) -> Result<(), StoreError> {
        let mut checks = checks_max.min(self.state.due_checks);
        while checks > 0 {
            let next = match self.outcomes.range(self.state.next_check..)?.next() {
                Some(row) => Some(row?).map(|(index, row)| (index.value(), row.value().to_vec())),
                None => None,
            };
            let found = match &next {
                Some((index, sealed)) => Some((*index, decode(*index, sealed)?)),
                None => None,
            };
            let Some((index, row)) =
                // A former leader's clock may have been ahead.
                found.filter(|(_, row)| row.at.abs_diff(now.get()) >= RETENTION_MS)
            else {
                self.state.next_check = 0;
                return Ok(());
            };
            let count = row.outcomes.len().max(1) as u64;
            checks = checks.saturating_sub(count);
            self.state.due_checks = self.state.due_checks.saturating_sub(count);
            self.state.next_check = index + 1;
            if !row.outcomes.is_empty() && row.marks.0.is_empty() && !self.has_events(&row)? {
                self.delete_outcomes(index, row)?;
            }
        }
        Ok(())
    }

    fn has_events(&self, row: &OutcomesRow<'_>) -> Result<bool, StoreError> {
        for outcome in row.outcomes.iter().filter(|outcome| outcome.events > 0) {
            // Events are deleted from the first one on.
            let last = outcome.first_sequence + u64::from(outcome.events) - 1;
            if self.events.get((outcome.ordinal, last))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn delete_outcomes(&mut self, index: u64, row: OutcomesRow<'_>) -> Result<(), StoreError> {
        let OutcomesRow { term, at, begins_term, outcomes, marks } = row;
        for (position, outcome) in (0..).zip(outcomes) {
            let has_effects = outcome.effects > 0;
            let (address, CausingCommand { request_id, cause }) = decode_cause(index, outcome)?;
            for trace in traces_of(&address, &request_id, &cause, has_effects) {
                self.traces.remove((trace.0, index, position))?;
            }
        }
        if begins_term {
            return self.insert_outcomes(
                index,
                &OutcomesRow { term, at, begins_term, outcomes: vec![], marks },
            );
        }
        self.outcomes.remove(index)?;
        Ok(())
    }
}

/// Decodes the outcomes of a log entry.
pub(super) fn decode(index: u64, sealed: &[u8]) -> Result<OutcomesRow<'_>, StoreError> {
    unseal(Kind::Outcomes, &index.to_be_bytes(), sealed).map_err(|error| invalid(index, error))
}

/// Decodes an outcome's entity and cause.
pub(super) fn decode_cause(
    index: u64,
    outcome: OutcomeRow<'_>,
) -> Result<(Address, CausingCommand), StoreError> {
    let decoded = Address::try_from(outcome.address).and_then(|address| {
        let (request_id, cause) = outcome.cause.decode()?;
        Ok((address, CausingCommand { request_id, cause }))
    });
    decoded.map_err(|error| invalid(index, error))
}

fn invalid(index: u64, error: DecodeError) -> StoreError {
    StoreError::Decode { table: "outcomes", key: index.to_string(), error }
}

/// Finds the causes of events.
pub(super) struct CauseReader {
    outcomes: ReadOnlyTable<u64, &'static [u8]>,
    /// The last cause that was read: the entity's ordinal, its first event and the event after its last.
    last: Option<(u64, Range<u64>, CausingCommand)>,
}

impl CauseReader {
    pub(super) fn open(read: &ReadTransaction) -> Result<Self, StoreError> {
        Ok(Self { outcomes: read.open_table(tables::OUTCOMES)?, last: None })
    }

    /// The cause of an event in a log entry.
    pub(super) fn cause(
        &mut self,
        index: u64,
        ordinal: u64,
        sequence: u64,
    ) -> Result<Option<CausingCommand>, StoreError> {
        if let Some((of, events, cause)) = &self.last
            && *of == ordinal
            && events.contains(&sequence)
        {
            return Ok(Some(cause.clone()));
        }
        let Some(sealed) = self.outcomes.get(index)? else { return Ok(None) };
        let has_event = |outcome: &OutcomeRow<'_>| {
            outcome.ordinal == ordinal && events_of(outcome).contains(&sequence)
        };
        let row = decode(index, sealed.value())?;
        let Some(outcome) = row.outcomes.into_iter().find(has_event) else { return Ok(None) };
        let events = events_of(&outcome);
        let (_, cause) = decode_cause(index, outcome)?;
        self.last = Some((ordinal, events, cause.clone()));
        Ok(Some(cause))
    }
}

/// The sequence numbers of an outcome's events.
pub(super) fn events_of(outcome: &OutcomeRow<'_>) -> Range<u64> {
    outcome.first_sequence..outcome.first_sequence + u64::from(outcome.events)
}

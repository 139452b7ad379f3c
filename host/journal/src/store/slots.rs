//! The places that the outcomes of a log entry have in the feed.

use stead_model::{EntryId, FeedPosition, FeedSlot, LogIndex, SequenceNumber, Term};

use crate::format::store::{DeletionMark, OutcomeRow, OutcomesRow};

/// The slots of a log entry, each with the ordinal of its entity.
pub(super) fn of_entry(
    index: u64,
    row: OutcomesRow<'_>,
) -> impl Iterator<Item = (u64, FeedSlot)> + use<> {
    let (mut position, mut slots) = (start(row.term, index), Vec::new());
    for (outcome, mark) in with_marks(row.outcomes, &row.marks.0) {
        slots.extend(pass(&mut position, &outcome, mark).map(|slot| (outcome.ordinal, slot)));
    }
    slots.into_iter()
}

/// The position before the events of an entry.
pub(super) fn start(term: u64, index: u64) -> FeedPosition {
    FeedPosition { entry: EntryId { term: Term(term), index: LogIndex(index) }, number: 0 }
}

/// The outcomes of a row, each with its deletion mark.
pub(super) fn with_marks<'a>(
    outcomes: Vec<OutcomeRow<'a>>,
    marks: &[DeletionMark],
) -> impl Iterator<Item = (OutcomeRow<'a>, Option<DeletionMark>)> {
    let mut marks = marks.iter().copied().peekable();
    (0..).zip(outcomes).map(move |(nth, row)| (row, marks.next_if(|mark| mark.outcome == nth)))
}

pub(super) fn pass(
    position: &mut FeedPosition,
    outcome: &OutcomeRow<'_>,
    mark: Option<DeletionMark>,
) -> impl Iterator<Item = FeedSlot> + use<> {
    position.pass_outcome(SequenceNumber(outcome.first_sequence), outcome.events, mark.is_some())
}

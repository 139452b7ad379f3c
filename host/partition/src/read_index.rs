//! Read index: responses that wait until a quorum confirms this node's leadership.
//!
//! Another node may lead the partition already, and this node's state may be stale. So a
//! response that shows state is held until a quorum has confirmed this node's leadership
//! after the response was created. In one room, one confirmation is in progress at a time;
//! responses that arrive meanwhile wait for the next. Between regions, further confirmations
//! start at the [pace](crate::pacer) of batches.
//!
//! A response that shows uncommitted state also waits for the commit. Between regions it is an
//! *early read*: its confirmation starts before the commit, so that both take one round trip together.

use std::collections::VecDeque;

use stead_model::{RoundTrip, TimestampMs};

use crate::{ReplyOrigin, Response, pacer::Pacer};

/// The number of a leadership confirmation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConfirmationId(pub u64);

/// Numbers the early reads of one term in the order of their creation, from 1.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReadNumber(u64);

impl ReadNumber {
    pub(crate) fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// A response that waits for a commit and for a confirmation at the same time.
pub(crate) struct EarlyRead<C> {
    pub(crate) number: ReadNumber,
    pub(crate) caller: C,
    pub(crate) response: Response,
}

/// What an engine reports of its early reads.
pub(crate) struct EarlyReads<C> {
    /// The newest early read, committed or not.
    pub(crate) last: ReadNumber,
    pub(crate) committed: Vec<EarlyRead<C>>,
}

/// The held responses of one partition.
pub(crate) struct UnconfirmedResponses<C> {
    /// Oldest first.
    in_progress: VecDeque<Confirmation<C>>,
    /// Responses that wait for the next confirmation.
    uncovered: Vec<(C, Response)>,
    early_reads: EarlyReadProgress,
    last_id: ConfirmationId,
    pacer: Pacer,
}

/// A confirmation in progress.
struct Confirmation<C> {
    id: ConfirmationId,
    /// The last early read that was created before the confirmation started.
    last_read: ReadNumber,
    responses: Vec<(C, Response)>,
}

/// The last early read of this term that has reached each stage.
#[derive(Default)]
struct EarlyReadProgress {
    created: ReadNumber,
    covered: ReadNumber,
    confirmed: ReadNumber,
}

impl<C> UnconfirmedResponses<C> {
    pub(crate) fn new(round_trip: RoundTrip) -> Self {
        Self {
            in_progress: VecDeque::new(),
            uncovered: Vec::new(),
            early_reads: EarlyReadProgress::default(),
            last_id: ConfirmationId::default(),
            pacer: Pacer::new(1, round_trip),
        }
    }

    /// Holds a response until the next confirmation.
    pub(crate) fn hold(&mut self, caller: C, response: Response) {
        self.uncovered.push((caller, response));
    }

    /// Returns the committed early reads that are confirmed already, and holds the others.
    pub(crate) fn add_early_reads(&mut self, reads: EarlyReads<C>) -> Vec<(C, Response)> {
        self.early_reads.created = reads.last;
        let mut confirmed = Vec::new();
        for EarlyRead { number, caller, response } in reads.committed {
            let covering = self.in_progress.iter_mut().find(|started| number <= started.last_read);
            let responses = match covering {
                _ if number <= self.early_reads.confirmed => &mut confirmed,
                Some(confirmation) => &mut confirmation.responses,
                None => &mut self.uncovered,
            };
            responses.push((caller, response));
        }
        confirmed
    }

    /// Starts a confirmation if responses wait for one, and the pace allows it.
    pub(crate) fn start_confirmation(
        &mut self,
        clock: &dyn Fn() -> TimestampMs,
    ) -> Option<ConfirmationId> {
        let now = self.needs_confirmation().then(clock)?;
        if !self.pacer.may_start(self.in_progress.len(), now) {
            return None;
        }
        self.pacer.record_start(now);
        self.early_reads.covered = self.early_reads.created;
        self.last_id = ConfirmationId(self.last_id.0 + 1);
        self.in_progress.push_back(Confirmation {
            id: self.last_id,
            last_read: self.early_reads.created,
            responses: std::mem::take(&mut self.uncovered),
        });
        Some(self.last_id)
    }

    /// When the next confirmation starts even if no other one ends before.
    pub(crate) fn next_start(&self) -> Option<TimestampMs> {
        self.pacer.next_start(self.in_progress.len()).filter(|_| self.needs_confirmation())
    }

    fn needs_confirmation(&self) -> bool {
        !self.uncovered.is_empty() || self.early_reads.covered < self.early_reads.created
    }

    /// Ends a confirmation and returns the responses to send. Without `is_leader` they are
    /// replaced by errors with the given reason. A success also ends all earlier confirmations.
    pub(crate) fn finish_confirmation(
        &mut self,
        id: ConfirmationId,
        is_leader: bool,
        reason: &str,
    ) -> Vec<(C, Response)> {
        let Some(position) = self.in_progress.iter().position(|started| started.id == id) else {
            return Vec::new();
        };
        let first = if is_leader { 0 } else { position };
        let mut responses = Vec::new();
        for mut confirmation in self.in_progress.drain(first..=position) {
            if is_leader {
                self.early_reads.confirmed = confirmation.last_read;
            }
            responses.append(&mut confirmation.responses);
        }
        if is_leader { responses } else { unconfirmed(responses, reason) }
    }

    /// This node lost its leadership: returns errors for all held responses.
    pub(crate) fn abort(&mut self, reason: &str) -> Vec<(C, Response)> {
        self.early_reads = EarlyReadProgress::default();
        let covered = self.in_progress.drain(..).flat_map(|started| started.responses);
        unconfirmed(covered.chain(self.uncovered.drain(..)).collect(), reason)
    }

    /// Whether no response is held.
    pub(crate) fn is_empty(&self) -> bool {
        self.uncovered.is_empty()
            && self.in_progress.iter().all(|started| started.responses.is_empty())
    }
}

/// Replaces responses by errors. A command with a recorded reply must not be reported as not
/// recorded; all other responses are of requests that recorded nothing.
fn unconfirmed<C>(responses: Vec<(C, Response)>, reason: &str) -> Vec<(C, Response)> {
    let error = |response| match response {
        Response::Reply { origin: ReplyOrigin::Replayed, .. } => {
            Response::OutcomeUnknown(reason.to_owned())
        }
        _ => Response::Unavailable(reason.to_owned()),
    };
    responses.into_iter().map(|(caller, response)| (caller, error(response))).collect()
}

#[cfg(test)]
mod tests {
    use stead_model::SequenceNumber;

    use super::*;

    const REASON: &str = "another node leads";
    const FIRST: ConfirmationId = ConfirmationId(1);
    const SECOND: ConfirmationId = ConfirmationId(2);

    fn reply(number: u8) -> Response {
        Response::QueryReply(vec![number])
    }

    fn at(ms: u64) -> impl Fn() -> TimestampMs {
        move || TimestampMs(ms)
    }

    fn between_regions() -> UnconfirmedResponses<&'static str> {
        UnconfirmedResponses::new(RoundTrip(std::time::Duration::from_millis(100)))
    }

    /// The engine has created so many early reads, and these of them are committed now.
    fn early_reads(last: u64, committed: &[u8]) -> EarlyReads<&'static str> {
        let read = |number: &u8| EarlyRead {
            number: ReadNumber((*number).into()),
            caller: "early",
            response: reply(*number),
        };
        EarlyReads { last: ReadNumber(last), committed: committed.iter().map(read).collect() }
    }

    fn unavailable() -> Response {
        Response::Unavailable(REASON.into())
    }

    #[test]
    fn response_during_confirmation_waits_for_the_next() {
        let mut read_index = UnconfirmedResponses::new(RoundTrip::default());
        read_index.hold("first", reply(1));
        assert_eq!(read_index.start_confirmation(&at(0)), Some(FIRST));
        read_index.hold("second", reply(2));
        assert_eq!(read_index.start_confirmation(&at(0)), None, "one at a time");
        assert_eq!(read_index.finish_confirmation(FIRST, true, REASON), [("first", reply(1))]);
        assert_eq!(read_index.start_confirmation(&at(0)), Some(SECOND));
        assert_eq!(read_index.finish_confirmation(FIRST, true, REASON), [], "an old confirmation");
        let refused = read_index.finish_confirmation(SECOND, false, REASON);
        assert_eq!(refused, [("second", unavailable())]);
        assert!(read_index.is_empty());
    }

    #[test]
    fn lost_leadership_refuses_all_held_responses() {
        let mut read_index = UnconfirmedResponses::new(RoundTrip::default());
        read_index.hold("first", reply(1));
        assert_eq!(read_index.start_confirmation(&at(0)), Some(FIRST));
        read_index.hold("second", reply(2));
        let refused = [("first", unavailable()), ("second", unavailable())];
        assert_eq!(read_index.abort(REASON), refused);
        assert_eq!(read_index.finish_confirmation(FIRST, true, REASON), []);
        assert_eq!(read_index.start_confirmation(&at(0)), None);
    }

    /// The command is recorded, so its caller must not get an error that denies it.
    #[test]
    fn lost_leadership_leaves_a_recorded_outcome_unknown() {
        let mut read_index = UnconfirmedResponses::new(RoundTrip::default());
        let (body, sequence) = (vec![1], SequenceNumber(1));
        read_index.hold("retry", Response::Reply { body, sequence, origin: ReplyOrigin::Replayed });
        let unknown = Response::OutcomeUnknown(REASON.into());
        assert_eq!(read_index.abort(REASON), [("retry", unknown)]);
    }

    #[test]
    fn confirmations_overlap_between_regions() {
        let mut read_index = between_regions();
        for (number, caller) in (1..).zip(["first", "second", "third"]) {
            let now = u64::from(number) * 4;
            read_index.hold(caller, reply(number));
            if number > 1 {
                assert_eq!(read_index.start_confirmation(&at(now - 1)), None);
                assert_eq!(read_index.next_start(), Some(TimestampMs(now)));
            }
            let id = ConfirmationId(number.into());
            assert_eq!(read_index.start_confirmation(&at(now)), Some(id));
        }
        assert_eq!(read_index.next_start(), None);
        let refused = read_index.finish_confirmation(SECOND, false, REASON);
        assert_eq!(refused, [("second", unavailable())]);
        let confirmed = read_index.finish_confirmation(ConfirmationId(3), true, REASON);
        assert_eq!(confirmed, [("first", reply(1)), ("third", reply(3))]);
        assert!(read_index.is_empty());
    }

    #[test]
    fn early_read_needs_a_confirmation_after_its_creation() {
        let mut read_index = between_regions();
        assert_eq!(read_index.add_early_reads(early_reads(2, &[])), []);
        assert_eq!(read_index.start_confirmation(&at(0)), Some(FIRST));
        assert_eq!(read_index.add_early_reads(early_reads(3, &[1])), []);
        assert_eq!(read_index.finish_confirmation(FIRST, true, REASON), [("early", reply(1))]);
        assert_eq!(read_index.add_early_reads(early_reads(3, &[2, 3])), [("early", reply(2))]);
        assert_eq!(read_index.start_confirmation(&at(1)), Some(SECOND));
        assert_eq!(read_index.finish_confirmation(SECOND, true, REASON), [("early", reply(3))]);
    }

    #[test]
    fn failed_or_former_confirmation_covers_no_early_read() {
        let mut read_index = between_regions();
        read_index.add_early_reads(early_reads(1, &[]));
        assert_eq!(read_index.start_confirmation(&at(0)), Some(FIRST));
        read_index.finish_confirmation(FIRST, false, REASON);
        assert_eq!(read_index.add_early_reads(early_reads(1, &[1])), []);
        assert_eq!(read_index.start_confirmation(&at(0)), Some(SECOND));
        assert_eq!(read_index.finish_confirmation(SECOND, true, REASON), [("early", reply(1))]);
        read_index.abort(REASON);
        assert_eq!(read_index.add_early_reads(early_reads(1, &[1])), [], "of the next term");
    }
}

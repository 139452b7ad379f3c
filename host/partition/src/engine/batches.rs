//! Batches, and the responses that wait for their commit.
//!
//! ```text
//!   open ──append──▶ in flight ──commit──▶ committed ──apply──▶ applied
//!         responses are held here │ and sent here
//! ```
//!
//! The replies in a batch stay in memory until the batch is applied, because the store
//! can't answer a retry before.

use std::collections::{BTreeMap, HashMap, VecDeque};

use stead_model::{
    Address, Item, ProducerName, Rejection, RequestDigest, RequestId, SequenceNumber,
};

use crate::{
    BatchNumber, Response,
    read_index::{EarlyRead, EarlyReads, ReadNumber},
};

/// A reply in a batch that is not applied yet.
#[derive(Debug, Clone)]
pub struct RecentReply {
    pub batch: BatchNumber,
    pub digest: RequestDigest,
    pub reply: Result<Vec<u8>, Rejection>,
    pub sequence: SequenceNumber,
}

struct Batch<C> {
    number: BatchNumber,
    bytes: usize,
    responses: Vec<(C, Response)>,
    early_reads: Vec<EarlyRead<C>>,
    requests: Vec<(Address, RequestId)>,
}

impl<C> Batch<C> {
    fn new(number: BatchNumber) -> Self {
        let (responses, early_reads, requests) = Default::default();
        Self { number, bytes: 0, responses, early_reads, requests }
    }

    fn holds_responses(&self) -> bool {
        !self.responses.is_empty() || !self.early_reads.is_empty()
    }
}

/// The batches of one partition.
pub struct Batches<C> {
    open: Batch<C>,
    items: Vec<Item>,
    /// The index of each producer's item among them.
    producer_items: BTreeMap<ProducerName, usize>,
    /// Appended, not committed; oldest first.
    in_flight: VecDeque<Batch<C>>,
    /// Committed, not applied; oldest first.
    unapplied: VecDeque<Batch<C>>,
    /// The number of responses that wait, in all batches.
    held_responses: usize,
    early_reads: EarlyReads<C>,
    committed: BatchNumber,
    applied: BatchNumber,
    recent: HashMap<(Address, RequestId), RecentReply>,
    /// The batches that set or cancelled a timer and aren't applied yet, oldest first. An empty name
    /// stands for all timers of a deleted entity.
    changed_timers: HashMap<(Address, Box<str>), Vec<BatchNumber>>,
}

impl<C> Default for Batches<C> {
    fn default() -> Self {
        Self {
            open: Batch::new(BatchNumber(1)),
            items: Vec::new(),
            producer_items: BTreeMap::new(),
            in_flight: VecDeque::new(),
            unapplied: VecDeque::new(),
            held_responses: 0,
            early_reads: EarlyReads { last: ReadNumber::default(), committed: Vec::new() },
            committed: BatchNumber(0),
            applied: BatchNumber(0),
            recent: HashMap::new(),
            changed_timers: HashMap::new(),
        }
    }
}

impl<C> Batches<C> {
    /// The number of the open batch, which takes new items.
    pub fn open_number(&self) -> BatchNumber {
        self.open.number
    }

    pub fn open_items(&self) -> usize {
        self.items.len()
    }

    pub fn open_bytes(&self) -> usize {
        self.open.bytes
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight.len()
    }

    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight.iter().map(|batch| batch.bytes).sum()
    }

    /// The number of responses that wait for a commit.
    pub fn held_responses(&self) -> usize {
        self.held_responses
    }

    pub fn is_committed(&self, batch: BatchNumber) -> bool {
        batch <= self.committed
    }

    pub fn is_applied(&self, batch: BatchNumber) -> bool {
        batch <= self.applied
    }

    /// Whether no batch is open or in flight.
    pub fn is_settled(&self) -> bool {
        self.items.is_empty() && self.in_flight.is_empty() && !self.open.holds_responses()
    }

    /// Adds an item to the open batch.
    pub fn push(&mut self, item: Item, bytes: usize) {
        self.items.push(item);
        self.open.bytes += bytes;
    }

    /// Adds the item of a producer to the open batch, or replaces it.
    pub fn put_producer(&mut self, name: &ProducerName, item: Item, bytes: usize) {
        match self.producer_items.get(name).and_then(|index| self.items.get_mut(*index)) {
            Some(earlier) => *earlier = item,
            None => {
                self.producer_items.insert(name.clone(), self.items.len());
                self.push(item, bytes);
            }
        }
    }

    /// Remembers a reply of the open batch for retries.
    pub fn remember(
        &mut self,
        address: &Address,
        request_id: &RequestId,
        digest: RequestDigest,
        reply: Result<Vec<u8>, Rejection>,
        sequence: SequenceNumber,
    ) {
        let batch = self.open.number;
        let request = (address.clone(), request_id.clone());
        self.open.requests.push(request.clone());
        self.recent.insert(request, RecentReply { batch, digest, reply, sequence });
    }

    /// The reply under a request id, if its batch is not applied yet.
    pub fn recent(&self, address: &Address, request_id: &RequestId) -> Option<&RecentReply> {
        if self.recent.is_empty() {
            return None;
        }
        self.recent.get(&(address.clone(), request_id.clone()))
    }

    /// Records that the open batch sets or cancels a timer.
    pub fn change_timer(&mut self, address: &Address, name: &str) {
        let batches = self.changed_timers.entry((address.clone(), name.into())).or_default();
        if batches.last() != Some(&self.open.number) {
            batches.push(self.open.number);
        }
    }

    /// The last batch that set or cancelled a timer, if the store doesn't show it yet.
    pub fn timer_change(&self, address: &Address, name: &str) -> Option<BatchNumber> {
        if self.changed_timers.is_empty() {
            return None;
        }
        let change = |name: &str| self.changed_timers.get(&(address.clone(), name.into()))?.last();
        change(name).max(change("")).copied()
    }

    /// Whether the store doesn't show a deletion of an entity yet.
    pub fn has_unapplied_deletion(&self, address: &Address) -> bool {
        self.timer_change(address, "").is_some()
    }

    /// The number of replies in memory for retries.
    #[cfg(test)]
    pub fn remembered(&self) -> usize {
        self.recent.len()
    }

    /// Holds a response until an uncommitted batch is committed.
    pub fn hold(&mut self, batch: BatchNumber, caller: C, response: Response) {
        self.uncommitted(batch).responses.push((caller, response));
        self.held_responses += 1;
    }

    /// Like [`Self::hold`], for a response whose read index is obtained meanwhile.
    pub fn hold_early_read(&mut self, batch: BatchNumber, caller: C, response: Response) {
        let number = self.early_reads.last.next();
        self.early_reads.last = number;
        self.uncommitted(batch).early_reads.push(EarlyRead { number, caller, response });
        self.held_responses += 1;
    }

    /// Returns the early reads that were committed since the last call.
    pub fn take_early_reads(&mut self) -> EarlyReads<C> {
        let committed = std::mem::take(&mut self.early_reads.committed);
        EarlyReads { last: self.early_reads.last, committed }
    }

    fn uncommitted(&mut self, batch: BatchNumber) -> &mut Batch<C> {
        if batch == self.open.number {
            return &mut self.open;
        }
        let found = self.in_flight.iter_mut().find(|in_flight| in_flight.number == batch);
        found.expect("an uncommitted batch is open or in flight")
    }

    /// Closes the open batch and returns its items, to be appended. `None` if it is empty, unless
    /// `closes_empty`.
    pub fn close(&mut self, closes_empty: bool) -> Option<(BatchNumber, Vec<Item>)> {
        if self.items.is_empty() {
            assert!(!self.open.holds_responses(), "responses wait for an empty batch");
            if !closes_empty {
                return None;
            }
        }
        let number = self.open.number;
        let next = Batch::new(BatchNumber(number.0 + 1));
        self.in_flight.push_back(std::mem::replace(&mut self.open, next));
        self.producer_items.clear();
        Some((number, std::mem::take(&mut self.items)))
    }

    /// Marks batches as committed and returns the responses that waited for them.
    pub fn commit(&mut self, through: BatchNumber) -> Vec<(C, Response)> {
        assert!(through < self.open.number, "a batch is committed that was never appended");
        let mut responses = Vec::new();
        while self.in_flight.front().is_some_and(|batch| batch.number <= through) {
            let Some(mut batch) = self.in_flight.pop_front() else { break };
            if responses.is_empty() {
                responses = std::mem::take(&mut batch.responses);
            } else {
                responses.append(&mut batch.responses);
            }
            self.held_responses -= batch.early_reads.len();
            self.early_reads.committed.append(&mut batch.early_reads);
            self.unapplied.push_back(batch);
        }
        self.committed = self.committed.max(through);
        self.held_responses -= responses.len();
        responses
    }

    /// Marks batches as applied and forgets their replies, which the store has now.
    pub fn apply(&mut self, through: BatchNumber) {
        assert!(through <= self.committed, "a batch is applied that is not committed");
        while self.unapplied.front().is_some_and(|batch| batch.number <= through) {
            let Some(batch) = self.unapplied.pop_front() else { break };
            for request in batch.requests {
                if self.recent.get(&request).is_some_and(|recent| recent.batch == batch.number) {
                    self.recent.remove(&request);
                }
            }
        }
        self.applied = self.applied.max(through);
        self.retain_timer_changes(|batch| batch > through);
    }

    /// Drops the batches from `from` on, including the open batch. Returns the responses
    /// that waited for them, and the last remaining batch.
    pub fn fail(&mut self, from: BatchNumber) -> (Vec<(C, Response)>, BatchNumber) {
        assert!(from > self.committed, "a committed batch is lost");
        let mut responses = Vec::new();
        while self.in_flight.back().is_some_and(|batch| batch.number >= from) {
            let Some(batch) = self.in_flight.pop_back() else { break };
            self.forget(batch, &mut responses);
        }
        let next = Batch::new(BatchNumber(self.open.number.0 + 1));
        let open = std::mem::replace(&mut self.open, next);
        self.forget(open, &mut responses);
        self.items.clear();
        self.producer_items.clear();
        self.retain_timer_changes(|batch| batch < from);
        self.held_responses -= responses.len();
        let last = self.in_flight.back().map_or(self.committed, |batch| batch.number);
        (responses, last)
    }

    fn retain_timer_changes(&mut self, is_retained: impl Fn(BatchNumber) -> bool) {
        self.changed_timers.retain(|_, batches| {
            batches.retain(|batch| is_retained(*batch));
            !batches.is_empty()
        });
    }

    fn forget(&mut self, batch: Batch<C>, responses: &mut Vec<(C, Response)>) {
        for request in batch.requests {
            self.recent.remove(&request);
        }
        responses.extend(batch.responses);
        responses.extend(batch.early_reads.into_iter().map(|read| (read.caller, read.response)));
    }
}

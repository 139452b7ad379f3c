//! The latest deltas, in memory, for the nodes that lack them.

use std::collections::VecDeque;

use bytes::Bytes;
use stead_crdt::{Delta, Dot, VersionVector};

/// The most bytes of deltas in one message, in one room.
pub(crate) const MESSAGE_BYTES_MAX: usize = 512 << 10;
/// The memory of a delta without its bytes.
const DELTA_OVERHEAD_BYTES: usize = 128;

/// Durable deltas of all writers, in the order in which this node has applied them. That is a causal order.
#[derive(Default)]
pub(crate) struct DeltaLog {
    deltas: VecDeque<LoggedDelta>,
    /// The index of the first delta.
    start: u64,
    bytes: usize,
    /// The dots that the copy has, perhaps without their deltas.
    unlogged: VersionVector,
}

pub(crate) struct LoggedDelta {
    pub last_dot: Dot,
    pub time_ms: u64,
    pub bytes: Bytes,
}

/// What [`DeltaLog::select`] has found.
#[derive(Default)]
pub(crate) struct Selection {
    pub deltas: Vec<Bytes>,
    pub dots: Vec<Dot>,
    /// Whether more deltas would be selected if they fitted into the message.
    pub is_cut: bool,
}

impl LoggedDelta {
    pub fn new(delta: &Delta, bytes: Bytes) -> Self {
        Self { last_dot: delta.last_dot(), time_ms: delta.time_ms(), bytes }
    }
}

impl DeltaLog {
    /// The index of the next delta.
    pub fn end(&self) -> u64 {
        self.start + self.deltas.len() as u64
    }

    pub fn unlogged(&self) -> &VersionVector {
        &self.unlogged
    }

    /// Appends a delta, and drops the oldest ones beyond a size.
    pub fn push(&mut self, delta: LoggedDelta, bytes_max: usize) {
        self.bytes += DELTA_OVERHEAD_BYTES + delta.bytes.len();
        self.deltas.push_back(delta);
        while self.bytes > bytes_max && self.deltas.len() > 1 {
            self.drop_first();
        }
    }

    /// Notes that the copy has got from one version to another without deltas.
    pub fn skip(&mut self, from: &VersionVector, to: &VersionVector) {
        to.dots().filter(|dot| !from.contains(*dot)).for_each(|dot| self.unlogged.add(dot));
    }

    /// Drops the deltas that all members have, because their epoch is closed in this one.
    pub fn enter(&mut self, epoch: u32) {
        self.unlogged.enter(epoch);
        let closed = VersionVector::new(epoch);
        while self.deltas.front().is_some_and(|first| closed.contains(first.last_dot)) {
            self.drop_first();
        }
    }

    /// Drops everything, because the copy is replaced.
    pub fn clear(&mut self) {
        *self = Self { start: self.end(), ..Self::default() };
    }

    fn drop_first(&mut self) {
        let Some(dropped) = self.deltas.pop_front() else { return };
        self.start += 1;
        self.bytes -= DELTA_OVERHEAD_BYTES + dropped.bytes.len();
        self.unlogged.add(dropped.last_dot);
    }

    /// The deltas from an index on that a version lacks, each with its index.
    pub fn missing_in<'a>(
        &'a self,
        version: &'a VersionVector,
        from: u64,
    ) -> impl Iterator<Item = (u64, &'a LoggedDelta)> {
        let from = from.clamp(self.start, self.end());
        let deltas = (from..).zip(self.deltas.range((from - self.start) as usize..));
        deltas.filter(|(_, delta)| !version.contains(delta.last_dot))
    }

    /// Takes as many deltas as fit into a message. The last delta may exceed its size.
    pub fn select<'a>(
        deltas: impl Iterator<Item = (u64, &'a LoggedDelta)>,
        bytes_max: usize,
    ) -> Selection {
        let (mut selection, mut bytes) = (Selection::default(), 0);
        for (_, delta) in deltas {
            if bytes >= bytes_max {
                return Selection { is_cut: true, ..selection };
            }
            bytes += delta.bytes.len();
            selection.deltas.push(delta.bytes.clone());
            selection.dots.push(delta.last_dot);
        }
        selection
    }
}

//! Three copies that exchange deltas and states, each with its operations in the model.

use std::sync::Arc;

use stead_crdt::{Applied, Delta, DeltaBuilder, Refusal, State, Sweep, Write, WriteOrigin, Writer};
use stead_model::{CollectionSettings, CollectionUpdate};

use crate::model::{History, Seen};

pub const NODES: usize = 3;
pub const COLLECTION: &str = "c";

pub struct Copies {
    pub settings: Arc<CollectionSettings>,
    pub nodes: [Node; NODES],
    pub history: History,
    /// All deltas in a causal order, each with its operations.
    pub deltas: Vec<(Delta, Seen)>,
    /// The epoch that the nodes may enter.
    epoch: u32,
    pub now_ms: u64,
}

#[derive(Clone)]
pub struct Node {
    pub state: State,
    pub seen: Seen,
    pub writer_id: u64,
    pub clock_ahead_ms: u64,
}

impl Copies {
    pub fn new(settings: CollectionSettings) -> Self {
        let (epoch, seen) = (4, Seen::new());
        let node = Node { state: State::empty(epoch, 1), seen, writer_id: 0, clock_ahead_ms: 0 };
        let nodes = [0, 1, 2].map(|writer_id| Node { writer_id, ..node.clone() });
        let (history, deltas) = Default::default();
        Self { settings: settings.into(), nodes, history, deltas, epoch, now_ms: 1_000 }
    }

    /// Applies an update in JSON.
    pub fn try_update(
        &mut self,
        node: usize,
        key: &str,
        update: &str,
        origin: WriteOrigin,
    ) -> Result<Applied, Refusal> {
        let write = Write {
            collection: COLLECTION.into(),
            settings: Arc::clone(&self.settings),
            key: key.into(),
            update: CollectionUpdate::parse(update.as_bytes()).expect(update),
            origin,
        };
        self.now_ms += 1;
        let (writer, now_ms) = (self.writer(node), self.clock(node));
        let Node { state, seen, .. } = &mut self.nodes[node];
        let mut builder = DeltaBuilder::new(state, writer.id, now_ms);
        let applied = builder.write(&write, usize::MAX)?;
        if let Some(delta) = builder.finish() {
            let operations = self.history.update(seen, &write, writer, now_ms);
            seen.extend(&operations);
            self.deltas.push((delta, operations));
        }
        Ok(applied)
    }

    pub fn update(&mut self, node: usize, key: &str, update: &str, origin: WriteOrigin) -> Applied {
        self.try_update(node, key, update, origin).expect(update)
    }

    pub fn sweep(&mut self, node: usize) {
        let (writer, now_ms) = (self.writer(node), self.clock(node));
        let Node { state, seen, .. } = &mut self.nodes[node];
        let before = state.clone();
        let mut builder = DeltaBuilder::new(state, writer.id, now_ms);
        let keys = before.keys_to_sweep(Sweep { writer_id: writer.id, now_ms, is_in_charge: true });
        keys.for_each(|(collection, key)| builder.sweep(collection, key, true));
        if let Some(delta) = builder.finish() {
            let operations = self.history.sweep(seen, writer, now_ms);
            seen.extend(&operations);
            self.deltas.push((delta, operations));
        }
    }

    /// Gives a node the selected deltas that it lacks, as far as it has their contexts.
    pub fn deliver(&mut self, to: usize, mut is_selected: impl FnMut(&Delta) -> bool) {
        let Node { state, seen, .. } = &mut self.nodes[to];
        for (delta, operations) in &self.deltas {
            let version = state.version();
            if !version.contains(delta.last_dot())
                && version.includes(delta.context())
                && is_selected(delta)
            {
                state.apply(delta);
                seen.extend(operations);
            }
        }
    }

    /// Gives a node all that another one has, as deltas.
    pub fn send(&mut self, from: usize, to: usize) {
        let version = self.nodes[from].state.version().clone();
        self.deliver(to, |delta| version.contains(delta.last_dot()));
    }

    /// Gives a node all that another one has, as a state.
    pub fn join(&mut self, from: usize, to: usize) {
        if self.writer(from).epoch != self.writer(to).epoch {
            self.enter_epoch(from);
            self.enter_epoch(to);
        }
        let from = self.nodes[from].clone();
        self.nodes[to].state.join(&from.state);
        self.nodes[to].seen.extend(from.seen);
    }

    /// Begins an epoch as the leader does: when all nodes write in the present one, and have all of the previous one.
    pub fn begin_epoch(&mut self) {
        let epoch = self.epoch;
        for node in 0..NODES {
            self.enter_epoch(node);
            self.deliver(node, |delta| delta.last_dot().writer.epoch < epoch);
        }
        self.epoch += 1;
    }

    pub fn enter_epoch(&mut self, node: usize) {
        if self.writer(node).epoch < self.epoch {
            self.nodes[node].state.advance();
        }
    }

    /// Brings all nodes into the latest epoch, and gives them all deltas.
    pub fn converge(&mut self) {
        for node in 0..NODES {
            self.enter_epoch(node);
            self.deliver(node, |_| true);
        }
    }

    pub fn read(&self, node: usize, key: &str) -> Option<String> {
        self.nodes[node].state.read(COLLECTION, key, self.clock(node))
    }

    pub fn read_model(&self, node: usize, key: &str) -> Option<String> {
        self.history.read(&self.nodes[node].seen, &self.settings, key, self.clock(node))
    }

    fn clock(&self, node: usize) -> u64 {
        self.now_ms + self.nodes[node].clock_ahead_ms
    }

    fn writer(&self, node: usize) -> Writer {
        Writer { epoch: self.nodes[node].state.version().epoch(), id: self.nodes[node].writer_id }
    }
}

/// A caller whose idempotency key outlasts the test.
pub fn caller(key: &str) -> WriteOrigin {
    WriteOrigin::Caller { key: key.into(), retention_ms: 1_000_000 }
}

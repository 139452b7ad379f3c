//! Reads the logs and stores of all nodes, and reports changes to the properties.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use stead_model::{Entry, EntryId, LogIndex, PartitionId};

use crate::{
    layout::MachineId,
    node::Node,
    properties::{Observation, Properties},
    trace::Trace,
};

/// The maximum size of one read, in bytes of entries.
const READ_BYTES_MAX: usize = 1 << 20;

/// The position up to which a node's log of a partition was read.
#[derive(Default)]
struct LogPosition {
    last: EntryId,
    committed: LogIndex,
}

/// Puts the committed entries of one history in order.
#[derive(Default)]
struct CommitOrder {
    /// The last entry of each partition that was reported as committed.
    committed: BTreeMap<PartitionId, LogIndex>,
    /// Committed entries that wait for earlier ones.
    pending: BTreeMap<(PartitionId, LogIndex), Arc<Entry>>,
}

/// Observes all nodes.
#[derive(Default)]
pub struct Observer {
    logs: BTreeMap<(MachineId, PartitionId), LogPosition>,
    stores: BTreeMap<(MachineId, PartitionId), EntryId>,
    surviving: CommitOrder,
    abandoned: CommitOrder,
    /// The number of entries that were read.
    pub entries: u64,
    /// The number of stores that were compared.
    pub stores_compared: u64,
}

impl Observer {
    /// A machine's node has stopped. The next one is read from the start.
    pub fn forget(&mut self, machine: MachineId) {
        self.logs.retain(|(at, _), _| *at != machine);
        self.stores.retain(|(at, _), _| *at != machine);
    }

    /// A forced promotion continues the logs after `base`.
    pub fn fork(&mut self, base: BTreeMap<PartitionId, LogIndex>) {
        let promoted = CommitOrder { committed: base, pending: BTreeMap::new() };
        self.abandoned = std::mem::replace(&mut self.surviving, promoted);
    }

    /// Reads the new entries of a node's logs. Returns whether any log has changed.
    pub fn read_logs(&mut self, node: &Node, trace: &Trace, properties: &mut Properties) -> bool {
        let mut has_changed = false;
        for partition in node.count.all_and_metadata() {
            let state = node.consensus.journal().log(partition).state();
            let known = self.logs.entry((node.machine, partition)).or_default();
            if (state.last, state.committed) == (known.last, known.committed) {
                continue;
            }
            has_changed = true;
            let from = known.committed.next().max(state.purged_through.index.next());
            (known.last, known.committed) = (state.last, state.committed);
            trace.record(
                "log",
                &[
                    node.machine as u64,
                    u64::from(partition.get()),
                    state.last.term.get(),
                    state.last.index.get(),
                    state.committed.get(),
                ],
            );
            let entries = match read_entries(node, partition, from, state.last.index) {
                Ok(entries) => entries,
                Err(error) => {
                    let machine = node.machine;
                    properties
                        .observe(node.machine, &Observation::Failure { machine, error: &error });
                    continue;
                }
            };
            for entry in &entries {
                self.entries += 1;
                properties
                    .observe(node.machine, &Observation::Logged { machine: node.machine, entry });
                if entry.index <= state.committed {
                    properties.observe(
                        node.machine,
                        &Observation::CommittedOn { machine: node.machine, entry },
                    );
                    self.commit(node.machine, entry, properties);
                }
            }
        }
        has_changed
    }

    /// Reports committed entries once, in the order of the log.
    fn commit(&mut self, machine: MachineId, entry: &Arc<Entry>, properties: &mut Properties) {
        let is_abandoned = properties.is_abandoned(machine);
        let order = if is_abandoned { &mut self.abandoned } else { &mut self.surviving };
        let partition = entry.partition;
        let committed = order.committed.entry(partition).or_default();
        if entry.index <= *committed {
            return;
        }
        order.pending.entry((partition, entry.index)).or_insert_with(|| Arc::clone(entry));
        while let Some(next) = order.pending.remove(&(partition, committed.next())) {
            *committed = next.index;
            properties.observe(machine, &Observation::Committed { entry: &next });
        }
    }

    /// The last committed entry of a partition.
    pub fn committed(&self, partition: PartitionId) -> LogIndex {
        self.surviving.committed.get(&partition).copied().unwrap_or_default()
    }

    /// Reads a node's store of a partition, if it has changed.
    pub fn read_store(&mut self, node: &Node, partition: PartitionId, properties: &mut Properties) {
        let machine = node.machine;
        let rows = node.consensus.journal().reader(partition).export().and_then(|export| {
            if self.stores.get(&(machine, partition)) == Some(&export.last_applied()) {
                return Ok(None);
            }
            export.rows().map(|rows| Some((export.last_applied(), rows)))
        });
        match rows {
            Ok(None) => {}
            Ok(Some((position, rows))) => {
                self.stores.insert((machine, partition), position);
                self.stores_compared += 1;
                let rows = rows.as_slice();
                properties.observe(
                    node.machine,
                    &Observation::Store { machine, partition, position, rows },
                );
            }
            Err(error) => {
                let error = error.to_string();
                properties.observe(node.machine, &Observation::Failure { machine, error: &error });
            }
        }
    }

    /// The positions of the stores of a partition when they were read last.
    pub fn store_positions(&self, partition: PartitionId) -> BTreeSet<EntryId> {
        self.stores.iter().filter(|((_, of), _)| *of == partition).map(|(_, at)| *at).collect()
    }
}

fn read_entries(
    node: &Node,
    partition: PartitionId,
    mut from: LogIndex,
    last: LogIndex,
) -> Result<Vec<Arc<Entry>>, String> {
    let mut all = Vec::new();
    while from <= last {
        let entries =
            node.consensus.journal().log(partition).read(from, last.next(), READ_BYTES_MAX);
        let entries = entries.map_err(|error| error.to_string())?;
        let Some(read) = entries.last() else { break };
        from = read.index.next();
        all.extend(entries);
    }
    Ok(all)
}

//! Committed entries agree: at each index, all nodes commit the same entry.

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{Entry, LogIndex, PartitionId};

use super::{Observation, Property};
use crate::layout::MachineId;

#[derive(Default)]
pub(super) struct CommittedEntries {
    /// The committed entries, and the machine that reported each first.
    entries: BTreeMap<(PartitionId, LogIndex), (MachineId, Arc<Entry>)>,
}

impl Property for CommittedEntries {
    fn name(&self) -> &'static str {
        "committed entries agree"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        let Observation::CommittedOn { machine, entry } = observation else { return Ok(()) };
        let key = (entry.partition, entry.index);
        let (first, known) =
            self.entries.entry(key).or_insert_with(|| (*machine, Arc::clone(entry)));
        if known == *entry {
            return Ok(());
        }
        Err(format!(
            "entry {} of partition {} is {known:?} on m{first} and {entry:?} on m{machine}",
            entry.index, entry.partition
        ))
    }
}

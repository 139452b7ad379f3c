//! Raft's log matching: entries with the same term and index are identical on all nodes, committed
//! or not. Two leaders in one term would violate it.

use std::{collections::BTreeMap, sync::Arc};

use stead_model::{Entry, LogIndex, PartitionId, Term};

use super::{Observation, Property};
use crate::layout::MachineId;

#[derive(Default)]
pub(super) struct LogMatching {
    entries: BTreeMap<(PartitionId, Term, LogIndex), (MachineId, Arc<Entry>)>,
}

impl Property for LogMatching {
    fn name(&self) -> &'static str {
        "entries with equal term and index are identical"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        let Observation::Logged { machine, entry } = observation else { return Ok(()) };
        let key @ (partition, term, index) = (entry.partition, entry.term, entry.index);
        let (first, known) =
            self.entries.entry(key).or_insert_with(|| (*machine, Arc::clone(entry)));
        if known == *entry {
            return Ok(());
        }
        Err(format!(
            "partition {partition}, term {term}: entry {index} is {known:?} on m{first} and \
             {entry:?} on m{machine}"
        ))
    }
}

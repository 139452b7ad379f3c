//! Applying the log is deterministic: at the same entry, the stores of all replicas are equal.

use std::collections::BTreeMap;

use stead_journal::StoreRow;
use stead_model::{EntryId, PartitionId};

use super::{Observation, Property};
use crate::{layout::MachineId, trace::hash};

#[derive(Default)]
pub(super) struct StoreContents {
    /// The hash of the rows at each entry, and the machine that had them first.
    hashes: BTreeMap<(PartitionId, EntryId), (MachineId, u64)>,
    /// The last rows of each partition, to show a difference.
    last: BTreeMap<PartitionId, (EntryId, Vec<StoreRow>)>,
}

fn hash_rows(rows: &[StoreRow]) -> u64 {
    rows.iter().fold(rows.len() as u64, |sum, (table, key, value)| {
        hash(hash(hash(sum, &[*table]), key), value)
    })
}

impl Property for StoreContents {
    fn name(&self) -> &'static str {
        "stores are equal at the same entry"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        let Observation::Store { machine, partition, position, rows } = observation else {
            return Ok(());
        };
        let hash = hash_rows(rows);
        let (first, known) = self.hashes.entry((*partition, *position)).or_insert((*machine, hash));
        if *known != hash {
            let other = self.last.get(partition).filter(|(at, _)| at == position);
            let difference = other.and_then(|(_, other)| {
                let added = rows.iter().find(|row| !other.contains(row));
                added.or_else(|| other.iter().find(|row| !rows.contains(row)))
            });
            return Err(format!(
                "partition {partition} at {position} differs between m{first} and m{machine}: \
                 {difference:?}"
            ));
        }
        self.last.insert(*partition, (*position, rows.to_vec()));
        Ok(())
    }
}

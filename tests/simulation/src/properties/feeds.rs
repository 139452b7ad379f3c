//! The feed of a partition has every stored event and marked deletion once, in the order in which they were committed.

use std::collections::BTreeMap;

use stead_model::{Address, Item, PartitionId, SequenceNumber};

use super::{Observation, Property};

#[derive(Default)]
pub(super) struct Feeds {
    committed: BTreeMap<PartitionId, Vec<(Address, Option<SequenceNumber>)>>,
}

impl Property for Feeds {
    fn name(&self) -> &'static str {
        "feeds have all events in order"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => {
                let committed = self.committed.entry(entry.partition).or_default();
                for (outcome, is_marked) in Item::outcomes(&entry.items) {
                    let count = outcome.events.len() as u64;
                    let sequences = (0..count).map(|nth| outcome.first_sequence.plus(nth));
                    committed.extend(sequences.map(|at| (outcome.address.clone(), Some(at))));
                    committed.extend(is_marked.then(|| (outcome.address.clone(), None)));
                }
                Ok(())
            }
            Observation::Feed { machine, partition, events, first_stored } => {
                let is_stored = |(address, sequence): &&(Address, Option<SequenceNumber>)| {
                    first_stored
                        .get(address)
                        .is_some_and(|first| sequence.is_none_or(|at| *first <= at))
                };
                let committed = self.committed.get(partition).into_iter().flatten();
                let expected: Vec<_> = committed.filter(is_stored).collect();
                let difference = expected.iter().zip(*events).position(|(a, b)| **a != *b);
                if difference.is_none() && expected.len() == events.len() {
                    return Ok(());
                }
                Err(format!(
                    "the feed of partition {partition} on m{machine} has {} events, and {} are \
                     stored; the first difference is at {difference:?}",
                    events.len(),
                    expected.len()
                ))
            }
            _ => Ok(()),
        }
    }
}

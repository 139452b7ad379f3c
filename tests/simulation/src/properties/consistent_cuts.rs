//! What a standby has committed is a consistent cut. With each entry, it has the entries of other partitions on which
//! that one depends. Otherwise a promotion would lose or repeat messages.

use std::collections::BTreeMap;

use stead_model::{EffectId, Entry, Item, LogIndex, PartitionId, RequestId};

use super::{Observation, Property};

type Position = (PartitionId, LogIndex);

#[derive(Default)]
pub(super) struct ConsistentCuts {
    /// For an entry and all before it: the last entry of each partition on which they depend.
    dependencies: BTreeMap<Position, BTreeMap<PartitionId, LogIndex>>,
    /// Where the message of each effect was handled.
    handled: BTreeMap<(PartitionId, EffectId), Position>,
    /// Where each effect was completed.
    completed: BTreeMap<(PartitionId, EffectId), LogIndex>,
}

impl ConsistentCuts {
    fn dependencies_through(
        &self,
        (partition, index): Position,
    ) -> BTreeMap<PartitionId, LogIndex> {
        let mut earlier = self.dependencies.range((partition, LogIndex(0))..=(partition, index));
        earlier.next_back().map(|(_, dependencies)| dependencies.clone()).unwrap_or_default()
    }

    fn commit(&mut self, entry: &Entry) {
        let (here, mut needed) = ((entry.partition, entry.index), Vec::<Position>::new());
        for item in &entry.items {
            match item {
                Item::Outcome(outcome) => {
                    let RequestId::Message(id) = outcome.request_id else { continue };
                    let effect = (id.stream.partition, id.effect);
                    if id.stream.is_response {
                        needed.extend(self.handled.get(&effect));
                    } else {
                        needed.push((id.stream.partition, id.effect.entry.index));
                        self.handled.insert(effect, here);
                    }
                }
                Item::CompletedEffects(ids) => {
                    for effect in ids.iter().map(|id| (entry.partition, *id)) {
                        needed.extend(self.handled.get(&effect));
                        self.completed.entry(effect).or_insert(entry.index);
                    }
                }
                // The receiver forgets these messages, so the sender must not repeat them.
                Item::CompletedStream(stream, before) if !stream.is_response => {
                    let effect = |entry| (stream.partition, EffectId { entry, number: 0 });
                    let earlier = self.completed.range(effect(Default::default())..effect(*before));
                    let received = earlier.filter(|(effect, _)| {
                        self.handled.get(effect).is_some_and(|(by, _)| *by == entry.partition)
                    });
                    needed.extend(received.map(|(_, index)| (stream.partition, *index)).max());
                }
                _ => {}
            }
        }
        if needed.is_empty() {
            return;
        }
        let mut dependencies = self.dependencies_through(here);
        for (partition, index) in needed {
            let last = dependencies.entry(partition).or_default();
            *last = index.max(*last);
        }
        self.dependencies.insert(here, dependencies);
    }
}

impl Property for ConsistentCuts {
    fn name(&self) -> &'static str {
        "a standby has a consistent cut"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => self.commit(entry),
            Observation::Cut { machine, committed } => {
                for (partition, index) in *committed {
                    let dependencies = self.dependencies_through((*partition, *index));
                    let is_missing = |(other, needed): &(_, _)| committed.get(other) < Some(needed);
                    if let Some((other, needed)) = dependencies.into_iter().find(is_missing) {
                        return Err(format!(
                            "m{machine} has {committed:?}, but partition {partition} depends on entry \
                             {needed} of partition {other}"
                        ));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

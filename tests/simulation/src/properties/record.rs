//! The record of a history. After a forced promotion, new properties check the part that survives, and continue it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use stead_model::{Entry, Item, LogIndex, PartitionId};

use super::Observation;
use crate::{
    clients::{Operation, OperationResult},
    layout::MachineId,
};

enum Event {
    Started(Operation),
    Committed(MachineId, Arc<Entry>),
    /// Only of commands whose outcome is recorded.
    Completed(Operation, OperationResult),
    Acknowledged {
        operation: Operation,
        machine: MachineId,
        sent_at: u64,
        at: u64,
    },
    PromotionRequested(MachineId),
}

/// The observations on which later ones depend, in order.
#[derive(Default)]
pub(super) struct Record(Vec<Event>);

impl Record {
    pub fn add(&mut self, observed_on: MachineId, observation: &Observation<'_>) {
        self.0.push(match *observation {
            Observation::Started { operation } => Event::Started(operation.clone()),
            Observation::Committed { entry } => Event::Committed(observed_on, Arc::clone(entry)),
            Observation::Completed { operation, result } if result.recorded_reply().is_some() => {
                Event::Completed(operation.clone(), result.clone())
            }
            Observation::Acknowledged { operation, machine, sent_at, at } => {
                Event::Acknowledged { operation: operation.clone(), machine, sent_at, at }
            }
            Observation::PromotionRequested { machine } => Event::PromotionRequested(machine),
            _ => return,
        });
    }

    /// Removes the entries after `base`, and the responses that they have caused. Returns the operations that lose
    /// their outcome, and when each was acknowledged.
    pub fn truncate(&mut self, base: &BTreeMap<PartitionId, LogIndex>) -> BTreeMap<u64, u64> {
        let (mut outcomes, mut lost) = (BTreeSet::new(), BTreeMap::new());
        let key = |command: &Operation| (command.address.clone(), command.request_id.clone());
        self.0.retain(|event| match event {
            Event::Committed(_, entry) => {
                let survives = Some(&entry.index) <= base.get(&entry.partition);
                for (outcome, _) in Item::outcomes(&entry.items).filter(|_| survives) {
                    outcomes.insert((outcome.address.clone(), Some(outcome.request_id.clone())));
                }
                survives
            }
            Event::Completed(operation, _) => outcomes.contains(&key(operation)),
            Event::Acknowledged { operation, at, .. } => {
                let survives = outcomes.contains(&key(operation));
                lost.extend((!survives).then_some((operation.id, *at)));
                survives
            }
            Event::Started(_) | Event::PromotionRequested(_) => true,
        });
        lost
    }

    /// The recorded observations.
    pub fn replay(&self) -> impl Iterator<Item = Observation<'_>> {
        self.0.iter().flat_map(|event| match *event {
            Event::Started(ref operation) => vec![Observation::Started { operation }],
            Event::Committed(machine, ref entry) => vec![
                Observation::Logged { machine, entry },
                Observation::CommittedOn { machine, entry },
                Observation::Committed { entry },
            ],
            Event::Completed(ref operation, ref result) => {
                vec![Observation::Completed { operation, result }]
            }
            Event::Acknowledged { ref operation, machine, sent_at, at } => {
                vec![Observation::Acknowledged { operation, machine, sent_at, at }]
            }
            Event::PromotionRequested(machine) => vec![Observation::PromotionRequested { machine }],
        })
    }
}

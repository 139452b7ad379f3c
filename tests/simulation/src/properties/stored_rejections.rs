//! A stored rejection is the only answer under its key. An answer is forgotten only by a purge.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::CallError;
use stead_model::{Address, Item, Lifecycle, Rejection, RequestId};

use super::{Observation, Property};
use crate::clients::PURGED;

#[derive(Default)]
pub(super) struct StoredRejections {
    /// The committed answers to callers: a rejection, or `None` for an outcome.
    answers: BTreeMap<(Address, RequestId), Option<Rejection>>,
    /// The keys whose answers precede a purge.
    forgotten: BTreeSet<(Address, RequestId)>,
}

impl StoredRejections {
    fn commit(&mut self, items: &[Item]) -> Result<(), String> {
        for (index, item) in items.iter().enumerate() {
            let (key, answer) = match item {
                Item::Rejection(item) => {
                    let key = (item.address.clone(), RequestId::Caller(item.key.clone()));
                    (key, Some(item.rejection.clone()))
                }
                Item::Outcome(outcome) => {
                    if outcome.lifecycle == Lifecycle::DeletedPurgingEvents
                        && Item::is_marked(items, index)
                    {
                        let earlier = self.answers.keys().filter(|(of, _)| *of == outcome.address);
                        self.forgotten.extend(earlier.cloned());
                    }
                    ((outcome.address.clone(), outcome.request_id.clone()), None)
                }
                _ => continue,
            };
            if !key.1.is_for_effect() && self.answers.insert(key.clone(), answer).is_some() {
                return Err(format!("{key:?} has two committed answers"));
            }
        }
        Ok(())
    }
}

impl Property for StoredRejections {
    fn name(&self) -> &'static str {
        "a key keeps its first answer"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => self.commit(&entry.items),
            Observation::Failed { operation, error: CallError::Rejected(rejection) } => {
                let Some(id) = operation.request_id.clone() else { return Ok(()) };
                let key = (operation.address.clone(), id);
                let is_right = match self.answers.get(&key) {
                    _ if rejection.code == PURGED => self.forgotten.contains(&key),
                    Some(answer) => answer.as_ref() == Some(rejection),
                    // The key is generated, or the leader doesn't know the cluster's level yet.
                    None => true,
                };
                is_right.then_some(()).ok_or_else(|| format!("{operation:?} got {rejection:?}"))
            }
            Observation::StoredReply { machine, operation, reply } => {
                let key = operation.request_id.clone().map(|id| (operation.address.clone(), id));
                match reply.is_none() == key.is_some_and(|key| self.forgotten.contains(&key)) {
                    true => Ok(()),
                    false => {
                        Err(format!("for {operation:?}, the store of m{machine} has {reply:?}"))
                    }
                }
            }
            _ => Ok(()),
        }
    }
}

//! Acknowledged outcomes are committed exactly once, and every store has them at the end of a run.

use std::collections::BTreeMap;

use stead_model::{Address, Item, RequestId};

use super::{Observation, Property};
use crate::clients::Operation;

#[derive(Default)]
pub(super) struct AcknowledgedOutcomes {
    /// The committed replies.
    replies: BTreeMap<(Address, RequestId), Vec<u8>>,
}

impl AcknowledgedOutcomes {
    fn committed_reply(&self, operation: &Operation) -> Option<&[u8]> {
        let key = (operation.address.clone(), operation.request_id.clone()?);
        self.replies.get(&key).map(Vec::as_slice)
    }
}

impl Property for AcknowledgedOutcomes {
    fn name(&self) -> &'static str {
        "acknowledged outcomes survive"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => {
                for item in &entry.items {
                    let Item::Outcome(outcome) = item else { continue };
                    let key = (outcome.address.clone(), outcome.request_id.clone());
                    if self.replies.insert(key, outcome.reply.clone()).is_some() {
                        let (address, id) = (&outcome.address, &outcome.request_id);
                        return Err(format!("{address}: request {id} has two committed outcomes"));
                    }
                }
                Ok(())
            }
            Observation::Completed { operation, result } => {
                let Some(reply) = result.recorded_reply() else { return Ok(()) };
                match self.committed_reply(operation) {
                    Some(committed) if committed == reply => Ok(()),
                    Some(committed) => Err(format!(
                        "{operation:?} returned {:?}, but {:?} is committed",
                        String::from_utf8_lossy(reply),
                        String::from_utf8_lossy(committed)
                    )),
                    None => Err(format!("{operation:?} returned before its outcome was committed")),
                }
            }
            Observation::StoredReply { machine, operation, reply } => {
                // The property `stored_rejections` checks that only a purge forgets a reply.
                if reply.is_none() || self.committed_reply(operation) == *reply {
                    return Ok(());
                }
                Err(format!(
                    "{operation:?} was acknowledged; the store of m{machine} has {reply:?}"
                ))
            }
            _ => Ok(()),
        }
    }
}

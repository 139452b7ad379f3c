//! A command that was reported as not recorded is never recorded, unless its client sends it again.

use std::collections::{BTreeMap, BTreeSet};

use stead_api::{CallError, PossibleRecord};
use stead_model::{Address, Item, RequestId};

use super::{Observation, Property};
use crate::clients::PURGED;

#[derive(Default)]
pub(super) struct RefusedCommands {
    /// The number of attempts under each request id whose outcome may be recorded.
    open_attempts: BTreeMap<(Address, RequestId), u64>,
    /// The request ids with a committed outcome.
    committed: BTreeSet<(Address, RequestId)>,
}

impl RefusedCommands {
    fn check_outcome(&self, key: &(Address, RequestId)) -> Result<(), String> {
        if self.committed.contains(key) && self.open_attempts.get(key) == Some(&0) {
            let (address, id) = key;
            return Err(format!(
                "{address}: request {id} was refused, but its outcome is committed"
            ));
        }
        Ok(())
    }
}

impl Property for RefusedCommands {
    fn name(&self) -> &'static str {
        "refused commands are never recorded"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Started { operation } => {
                if let Some(id) = &operation.request_id {
                    let key = (operation.address.clone(), id.clone());
                    *self.open_attempts.entry(key).or_default() += 1;
                }
                Ok(())
            }
            // The command was answered before.
            Observation::Failed { error: CallError::Rejected(rejection), .. }
                if rejection.code == PURGED =>
            {
                Ok(())
            }
            Observation::Failed { operation, error } => {
                let Some(id) = &operation.request_id else { return Ok(()) };
                let key = (operation.address.clone(), id.clone());
                let open = self.open_attempts.entry(key.clone()).or_default();
                match error.possible_record() {
                    PossibleRecord::Nothing => *open = 0,
                    PossibleRecord::EarlierAttempt => *open = open.saturating_sub(1),
                    PossibleRecord::AnyAttempt => {}
                }
                self.check_outcome(&key)
            }
            Observation::Committed { entry } => entry.items.iter().try_for_each(|item| {
                let Item::Outcome(outcome) = item else { return Ok(()) };
                let key = (outcome.address.clone(), outcome.request_id.clone());
                self.committed.insert(key.clone());
                self.check_outcome(&key)
            }),
            _ => Ok(()),
        }
    }
}

//! After a marked deletion, an entity gets no response to an earlier request.

use std::collections::BTreeMap;

use stead_model::{Address, EffectId, Item, RequestId};

use super::{Observation, Property};

#[derive(Default)]
pub(super) struct LateResponses {
    /// The first effect after each entity's last deletion.
    deleted_before: BTreeMap<Address, EffectId>,
}

impl Property for LateResponses {
    fn name(&self) -> &'static str {
        "deleted entities get no responses"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        let Observation::Committed { entry } = observation else { return Ok(()) };
        // The effects of subscriptions follow those of all outcomes.
        let mut next = EffectId { entry: entry.id(), number: 0 };
        for (outcome, is_marked) in Item::outcomes(&entry.items) {
            let address = &outcome.address;
            if let RequestId::Message(id) = outcome.request_id
                && id.stream.is_response
                && self.deleted_before.get(address).is_some_and(|first| id.effect < *first)
            {
                return Err(format!(
                    "{address} got the response to {} after its deletion",
                    id.effect
                ));
            }
            next.number += outcome.effects.len() as u32;
            if is_marked {
                self.deleted_before.insert(address.clone(), next);
            }
        }
        Ok(())
    }
}

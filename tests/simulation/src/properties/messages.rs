//! Messages take effect once, and those from one entity to another in order.

use std::collections::{BTreeMap, VecDeque};

use stead_model::{Address, Effect, EffectId, Entry, Item, Message, RequestId};

use super::{Observation, Property};
use crate::test_entity::RECEIVE;

#[derive(Default)]
pub(super) struct Messages {
    /// The committed messages that have not taken effect, by sender and receiver, in order.
    pending: BTreeMap<(Address, Address), VecDeque<EffectId>>,
    /// The sender of each message.
    senders: BTreeMap<(u16, EffectId), Address>,
}

impl Messages {
    /// Adds an effect of a committed entry, if it is a message.
    fn add(&mut self, entry: &Entry, number: &mut u32, sender: &Address, effect: &Effect) {
        let id = EffectId { entry: entry.id(), number: *number };
        *number += 1;
        let Ok(message) = Message::parse(&effect.body) else { return };
        self.pending.entry((sender.clone(), message.to)).or_default().push_back(id);
        self.senders.insert((entry.partition.get(), id), sender.clone());
    }
}

impl Property for Messages {
    fn name(&self) -> &'static str {
        "messages take effect once, in order"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => {
                let mut number = 0;
                for item in &entry.items {
                    if let Item::SubscribedEvents { messages, .. } = item {
                        // The property `event_queues` checks these.
                        number += messages.len() as u32;
                    }
                    let Item::Outcome(outcome) = item else { continue };
                    if let RequestId::Message(id) = outcome.request_id
                        && !id.stream.is_response
                        && &*outcome.cause.command != RECEIVE
                    {
                        let receiver = &outcome.address;
                        let sender = self.senders.get(&(id.stream.partition.get(), id.effect));
                        let sender = sender.ok_or_else(|| format!("{id:?} was never sent"))?;
                        let pair = (sender.clone(), receiver.clone());
                        let next = self.pending.get_mut(&pair).and_then(VecDeque::pop_front);
                        if next != Some(id.effect) {
                            return Err(format!(
                                "{receiver} got {id:?} of {sender} instead of {next:?}"
                            ));
                        }
                    }
                    for effect in &outcome.effects {
                        self.add(entry, &mut number, &outcome.address, effect);
                    }
                }
                Ok(())
            }
            // The end of the run.
            Observation::StoredEvents { .. } => {
                match self.pending.iter().find(|(_, pending)| !pending.is_empty()) {
                    Some((pair, pending)) => Err(format!("{pair:?}: {pending:?} never arrived")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

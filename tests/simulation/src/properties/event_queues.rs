//! A subscriber gets the events of an entity once and in order. After it has rejected an event, it gets none until the
//! operator has retried or dropped that event.

use std::collections::{BTreeMap, VecDeque};

use stead_model::{
    Address, EffectId, Item, Message, OutcomeItem, PartitionId, RequestDigest, RequestId, Sender,
};

use super::{Observation, Property};
use crate::test_entity::RECEIVE;

#[derive(Default)]
pub(super) struct EventQueues {
    /// By sender and receiver.
    queues: BTreeMap<(Address, Address), Queue>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The commands of the events that were neither accepted nor dropped.
    events: VecDeque<RequestDigest>,
    /// Set if the first event was rejected.
    dead_letter: Option<(PartitionId, EffectId)>,
}

impl EventQueues {
    fn commit(&mut self, partition: PartitionId, item: &Item) -> Result<(), String> {
        match item {
            Item::SubscribedEvents { messages, .. } => {
                for sent in messages {
                    let message =
                        Message::parse(&sent.effect.body).map_err(|error| error.to_string())?;
                    let queue = self.queues.entry((sent.from.clone(), message.to)).or_default();
                    queue.events.push_back(RequestDigest::of(RECEIVE, &message.body));
                }
            }
            Item::Outcome(outcome) if &*outcome.cause.command == RECEIVE => {
                self.receive(outcome)?
            }
            Item::ResolvedDeadLetter { id, is_retried } => {
                let mut queues = self.queues.values_mut();
                if let Some(queue) =
                    queues.find(|queue| queue.dead_letter == Some((partition, *id)))
                {
                    queue.dead_letter = None;
                    if !is_retried {
                        queue.events.pop_front();
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn receive(&mut self, outcome: &OutcomeItem) -> Result<(), String> {
        let to = &outcome.address;
        let (Sender::Entity(from), RequestId::Message(id)) =
            (&outcome.cause.sender, &outcome.request_id)
        else {
            return Err(format!("{to} got an event that no entity has sent"));
        };
        let queue = self.queues.entry((from.clone(), to.clone())).or_default();
        if queue.dead_letter.is_some() || queue.events.front() != Some(&outcome.digest) {
            return Err(format!(
                "{to} got {:?} of {from} as {id:?}, but has {queue:?}",
                outcome.digest
            ));
        }
        if outcome.events.is_empty() {
            queue.dead_letter = Some((id.stream.partition, id.effect));
        } else {
            queue.events.pop_front();
        }
        Ok(())
    }
}

impl Property for EventQueues {
    fn name(&self) -> &'static str {
        "subscribers get events once, in order"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => {
                entry.items.iter().try_for_each(|item| self.commit(entry.partition, item))
            }
            // The end of the run.
            Observation::StoredEvents { .. } => {
                match self.queues.iter().find(|(_, queue)| !queue.events.is_empty()) {
                    Some((pair, queue)) => Err(format!("{pair:?}: {queue:?} never arrived")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

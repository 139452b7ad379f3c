//! A subscription sends each event once, in the order of the feed. It can only miss events that were dropped.

use std::collections::{BTreeMap, VecDeque};

use stead_model::{Address, Entry, Item, Lifecycle, Message, PartitionId, SequenceNumber};

use super::{Observation, Property};
use crate::test_entity::ANNOUNCED;

/// An event that the subscription includes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Announcement {
    from: Address,
    sequence: SequenceNumber,
    body: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// The committed events that were not sent, in the order of each partition's feed.
    unsent: BTreeMap<PartitionId, VecDeque<Announcement>>,
    /// The last dropped event of each entity.
    dropped: BTreeMap<Address, SequenceNumber>,
}

impl Subscriptions {
    fn is_dropped(&self, event: &Announcement) -> bool {
        self.dropped.get(&event.from).is_some_and(|through| event.sequence <= *through)
    }

    fn commit(&mut self, entry: &Entry) -> Result<(), String> {
        for item in &entry.items {
            match item {
                Item::Outcome(outcome) => {
                    let unsent = self.unsent.entry(entry.partition).or_default();
                    let announced = (0..).zip(&outcome.events).filter(|(_, e)| e.name == ANNOUNCED);
                    unsent.extend(announced.map(|(nth, event)| Announcement {
                        from: outcome.address.clone(),
                        sequence: outcome.first_sequence.plus(nth),
                        body: event.body.clone(),
                    }));
                    if outcome.lifecycle == Lifecycle::DeletedPurgingEvents {
                        self.dropped.insert(outcome.address.clone(), outcome.last_sequence());
                    }
                }
                Item::Snapshot(snapshot) => {
                    let through = snapshot.drop_events_through.unwrap_or_default();
                    let dropped = self.dropped.entry(snapshot.address.clone()).or_default();
                    *dropped = through.min(snapshot.sequence).max(*dropped);
                }
                Item::SubscribedEvents { messages, .. } => {
                    for sent in messages {
                        let body = Message::parse(&sent.effect.body).map(|message| message.body);
                        self.check_sent(entry, &sent.from, &body.unwrap_or_default())?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// The event must be the next one that was not dropped.
    fn check_sent(&mut self, entry: &Entry, from: &Address, body: &[u8]) -> Result<(), String> {
        loop {
            let next = self.unsent.entry(entry.partition).or_default().pop_front();
            match next {
                Some(next) if next.from == *from && next.body == body => return Ok(()),
                Some(next) if self.is_dropped(&next) => {}
                next => {
                    let body = String::from_utf8_lossy(body);
                    return Err(format!(
                        "{} sent {body} of {from} instead of {next:?}",
                        entry.id()
                    ));
                }
            }
        }
    }
}

impl Property for Subscriptions {
    fn name(&self) -> &'static str {
        "subscriptions send each event once"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Committed { entry } => self.commit(entry),
            // The end of the run.
            Observation::StoredEvents { .. } => {
                let mut unsent = self.unsent.values().flatten();
                match unsent.find(|event| !self.is_dropped(event)) {
                    Some(event) => Err(format!("{event:?} was never sent")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

//! Operations are linearizable. Each entity's committed outcomes equal those of a sequential
//! execution. Each result shows a state that the entity had between the start and the end of the
//! operation; that includes queries, rejections and retries.

use std::collections::BTreeMap;

use stead_model::{
    Address, Effect, EffectId, Entry, Item, Message, MessageId, MessageStream, Outcome,
    OutcomeItem, OutgoingRequest, RequestDigest, RequestId, Timer,
};

use super::{Observation, Property};
use crate::{
    clients::{Operation, OperationResult},
    test_entity::{State, TYPE},
};

/// The sequential execution of an entity's committed commands.
#[derive(Default)]
struct History {
    state: State,
    /// The state after each outcome.
    states: Vec<String>,
    /// The number of each request's outcome, from 1.
    outcomes: BTreeMap<RequestId, usize>,
    /// The number of the latest outcome that some client has seen.
    seen: usize,
}

impl History {
    fn state_after(&self, outcome: usize) -> String {
        match outcome.checked_sub(1) {
            None => State::default().to_text(),
            Some(index) => self.states.get(index).cloned().unwrap_or_default(),
        }
    }
}

#[derive(Default)]
pub(super) struct Linearizable {
    histories: BTreeMap<Address, History>,
    /// The senders and the contents of committed messages that have no result yet.
    messages: BTreeMap<MessageId, (Address, OutgoingRequest)>,
    /// The name and body of each command, by its digest. All bodies differ.
    commands: BTreeMap<(Address, u128), (String, String)>,
    /// The latest outcome that clients had seen when each operation started.
    seen_at_start: BTreeMap<u64, usize>,
}

impl Linearizable {
    fn commit(&mut self, outcome: &OutcomeItem) -> Result<(), String> {
        let address = &outcome.address;
        let Some((name, body)) = self.commands.get(&(address.clone(), outcome.digest.0)) else {
            return Err(format!("{address}: no client sent request {}", outcome.request_id));
        };
        let history = self.histories.entry(address.clone()).or_default();
        let expected = match (history.state.handle(name, body), outcome.request_id.is_for_effect())
        {
            (Ok(expected), false) => expected,
            (Ok(expected), true) => {
                Outcome { reply: Message::encode_result(&Ok(expected.reply)), ..expected }
            }
            (Err(rejection), true) => {
                Outcome { reply: Message::encode_result(&Err(rejection)), ..Outcome::default() }
            }
            (Err(_), false) => {
                return Err(format!("{address}: {name} was recorded, but must be rejected"));
            }
        };
        if (&expected.events, &expected.reply, &expected.effects, expected.lifecycle)
            != (&outcome.events, &outcome.reply, &outcome.effects, outcome.lifecycle)
        {
            return Err(format!(
                "{address}: the reply to {name} {body} is {:?}, and should be {:?}",
                String::from_utf8_lossy(&outcome.reply),
                String::from_utf8_lossy(&expected.reply),
            ));
        }
        if outcome.lifecycle.is_deleted() {
            history.state = State::default();
        }
        history.states.push(history.state.to_text());
        history.outcomes.insert(outcome.request_id.clone(), history.states.len());
        Ok(())
    }

    /// Expects the commands that an outcome leads to: its messages, and the response to a message.
    fn expect_commands(&mut self, entry: &Entry, number: &mut u32, outcome: &OutcomeItem) {
        for effect in &outcome.effects {
            self.expect_effect(entry, number, &outcome.address, effect);
        }
        if let RequestId::Message(id) = outcome.request_id
            && let Some((sender, message)) = self.messages.remove(&id)
            && let Some(command) = message.respond_with()
            && let Some(result) = Message::decode_result(&outcome.reply)
        {
            self.expect(&sender, command, &message.response_body(&result));
        }
    }

    fn expect_effect(&mut self, entry: &Entry, number: &mut u32, from: &Address, effect: &Effect) {
        let id = MessageId {
            stream: MessageStream { partition: entry.partition, is_response: false },
            effect: EffectId { entry: entry.id(), number: *number },
        };
        *number += 1;
        if let Ok(timer) = Timer::parse(&effect.body) {
            self.expect(from, &timer.command, &timer.body);
        }
        let Ok(message) = Message::parse(&effect.body) else { return };
        self.expect(&message.to, &message.command, &message.body);
        self.messages.insert(id, (from.clone(), OutgoingRequest::Message(message)));
    }

    fn expect(&mut self, address: &Address, command: &str, body: &[u8]) {
        let digest = RequestDigest::of(command, body);
        let content = (command.to_owned(), String::from_utf8_lossy(body).into_owned());
        self.commands.insert((address.clone(), digest.0), content);
    }

    fn complete(&mut self, operation: &Operation, result: &OperationResult) -> Result<(), String> {
        let start = self.seen_at_start.remove(&operation.id).unwrap_or(0);
        let history = self.histories.entry(operation.address.clone()).or_default();
        if result.recorded_reply().is_some() {
            let outcome =
                operation.request_id.as_ref().and_then(|id| history.outcomes.get(id).copied());
            let Some(outcome) = outcome else {
                return Err(format!("{operation:?} returned before its outcome was committed"));
            };
            if outcome <= start {
                return Err(format!(
                    "{operation:?} has outcome {outcome}, but {start} was seen before its start"
                ));
            }
            history.seen = history.seen.max(outcome);
            return Ok(());
        }
        let Some(state) = result.state() else { return Ok(()) };
        let possible = start..=history.states.len();
        match possible.clone().find(|outcome| history.state_after(*outcome) == state) {
            Some(outcome) => {
                history.seen = history.seen.max(outcome);
                Ok(())
            }
            None => Err(format!(
                "{operation:?} returned {state:?}; since its start the entity had the states {:?}",
                possible.map(|outcome| history.state_after(outcome)).collect::<Vec<_>>()
            )),
        }
    }
}

impl Property for Linearizable {
    fn name(&self) -> &'static str {
        "operations are linearizable"
    }

    fn check(&mut self, observation: &Observation<'_>) -> Result<(), String> {
        match observation {
            Observation::Started { operation } => {
                self.expect(&operation.address, &operation.name, operation.body.as_bytes());
                let seen = self.histories.get(&operation.address).map_or(0, |known| known.seen);
                // A retry belongs to the operation that started before.
                self.seen_at_start.entry(operation.id).or_insert(seen);
                Ok(())
            }
            Observation::Committed { entry } => {
                let mut number = 0;
                entry.items.iter().try_for_each(|item| match item {
                    Item::Outcome(outcome) if outcome.address.entity_type.as_str() == TYPE => {
                        self.commit(outcome)?;
                        self.expect_commands(entry, &mut number, outcome);
                        Ok(())
                    }
                    Item::SubscribedEvents { messages, .. } => {
                        for sent in messages {
                            self.expect_effect(entry, &mut number, &sent.from, &sent.effect);
                        }
                        Ok(())
                    }
                    // The other outcomes are the cluster's metadata.
                    _ => Ok(()),
                })
            }
            Observation::Completed { operation, result } => self.complete(operation, result),
            _ => Ok(()),
        }
    }
}

//! Turns messages and responses into commands, with what their receivers need to handle each once and in order.

use std::collections::BTreeSet;

use stead_model::{
    Command, EffectId, EntryId, MessageId, MessageOrder, MessageStream, Origin, RequestId,
};

use super::Outbox;
use crate::{Delivery, PlantedBug};

impl Outbox {
    /// The command of a message or a response, and those of the messages that are pipelined behind it.
    pub(super) fn commands(&self, id: EffectId, following: &[EffectId]) -> Option<Delivery> {
        let first = Box::new(self.command(id, None)?);
        if following.is_empty() {
            return Some(Delivery::Command(first));
        }
        let following = following.iter().zip(std::iter::once(&id).chain(following));
        let following = following.map_while(|(id, previous)| self.command(*id, Some(*previous)));
        Some(Delivery::PipelinedMessages { first, following: following.collect() })
    }

    fn command(&self, id: EffectId, predecessor: Option<EffectId>) -> Option<Command> {
        let pending = self.requests.get(&id)?;
        let (from, message) = (&pending.key.from, pending.request.as_message());
        let request_id = |is_response, effect| MessageId {
            stream: MessageStream { partition: self.partition, is_response },
            effect,
        };
        let mut completed_before = match pending.response {
            // Responses return to this partition, whatever the receiver was.
            Some(_) => {
                let first = self.uncompleted.values().filter_map(BTreeSet::first).min();
                first.map(|first| first.entry).unwrap_or_default()
            }
            None => self.completed_before(pending.stream),
        };
        if self.planted_bug == Some(PlantedBug::MessageRepliesDeletedEarly) {
            completed_before = EntryId { index: id.entry.index.next(), ..id.entry };
        }
        let predecessor = predecessor.map(|effect| Box::new(request_id(false, effect)));
        let order = MessageOrder { completed_before, predecessor };
        let sent = RequestId::Message(request_id(false, id));
        if let Some(response) = &pending.response {
            // The receiver's outcome has caused the response.
            let trace =
                message.map_or(pending.trace, |message| pending.trace.child(&message.to, &sent));
            return Some(Command {
                address: from.clone(),
                name: pending.request.respond_with()?.clone(),
                body: response.clone(),
                request_id: RequestId::Message(request_id(true, id)),
                origin: Origin::Response(order),
                trace: Some(trace),
                principal: None,
            });
        }
        let message = message?;
        // An entity can claim a response, or act for a client, only towards itself.
        let (origin, principal) = if message.is_response && message.to == *from {
            (Origin::Response(order), None)
        } else if message.deferred_by(from).is_some() {
            (Origin::Deferred(order), message.principal.clone())
        } else if pending.key.subscription.is_some() {
            (Origin::Subscription(from.clone(), order), None)
        } else {
            (Origin::Message(from.clone(), order), None)
        };
        Some(Command {
            address: message.to.clone(),
            name: message.command.clone(),
            body: message.body.clone(),
            request_id: sent,
            origin,
            trace: Some(pending.trace),
            principal,
        })
    }
}

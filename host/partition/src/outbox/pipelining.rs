//! Pipelining: consecutive messages from one entity to another are sent together, so that they share a commit.
//!
//! Each names the previous one, and the receiver handles it only if it has accepted that one. So a failed or rejected
//! message is never overtaken. The result is that of the last message that was handled.

use stead_model::{EffectId, OutgoingRequest};

use super::{Outbox, PendingRequest};

/// The most bytes of the messages that are sent together with a first one.
const FOLLOWING_BYTES_MAX: usize = 64 << 10;

impl Outbox {
    /// The first request of a pair and the messages to send with it: `count_max` in all, but at least the first.
    pub(super) fn sendable_with(&self, first: EffectId, count_max: usize) -> Vec<EffectId> {
        let mut ids = vec![first];
        // After a failure, the others would probably be refused.
        let can_lead = |first: &PendingRequest| first.can_be_pipelined() && first.failures == 0;
        if self.messages.get(&first).is_some_and(can_lead) {
            let mut bytes = 0;
            let following = self.requests_of_pair(first).skip(1).take_while(|(_, pending)| {
                bytes += pending.bytes;
                pending.can_be_pipelined() && bytes <= FOLLOWING_BYTES_MAX
            });
            ids.extend(following.take(count_max.saturating_sub(1)).map(|(id, _)| id));
        }
        ids
    }

    /// The requests that were sent together with this one, in order, including itself.
    pub(super) fn sent_with(&self, id: EffectId) -> Vec<EffectId> {
        let sent = self.requests_of_pair(id).take_while(|(_, pending)| pending.is_sending);
        sent.map(|(id, _)| id).collect()
    }

    /// The pending requests that have the sender and the receiver of this one, oldest first.
    fn requests_of_pair(&self, id: EffectId) -> impl Iterator<Item = (EffectId, &PendingRequest)> {
        let pair = self.messages.get(&id).map(|pending| (pending.from.clone(), pending.receiver()));
        let queue = pair.and_then(|pair| self.pairs.get(&pair)).into_iter().flatten();
        queue.filter_map(|id| Some((*id, self.messages.get(id)?)))
    }
}

impl PendingRequest {
    /// Whether this is a message whose reply nobody needs.
    fn can_be_pipelined(&self) -> bool {
        let OutgoingRequest::Message(message) = &self.request else { return false };
        self.request.respond_with().is_none() && message.deferred_by(&self.from).is_none()
    }
}

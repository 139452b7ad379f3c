//! Pipelining: consecutive messages from one entity to another are sent together, so that they share a commit.
//!
//! Each message names its predecessor. The receiver refuses a message unless it has accepted the predecessor. So a
//! failed or rejected message is never overtaken.

use stead_model::EffectId;

use super::{Outbox, PendingRequest};

/// The most bytes in a pipeline, not counting its first message.
const FOLLOWING_BYTES_MAX: usize = 64 << 10;

impl Outbox {
    /// The messages to send together with `first`, which is the oldest request with its ordering key.
    pub(super) fn pipeline_behind(&self, first: EffectId, count_max: usize) -> Vec<EffectId> {
        // After a failure or a rejection, another is likely, and the receiver would refuse the rest. So send the message alone.
        let can_start_pipeline = |first: &PendingRequest| {
            first.can_be_pipelined() && first.failures == 0 && !first.follows_rejection
        };
        if !self.requests.get(&first).is_some_and(can_start_pipeline) {
            return Vec::new();
        }
        let mut bytes = 0;
        let following = self.queued_behind(first).take(count_max).take_while(|(_, pending)| {
            bytes += pending.bytes;
            pending.can_be_pipelined() && bytes <= FOLLOWING_BYTES_MAX
        });
        following.map(|(id, _)| id).collect()
    }

    /// Lets the message behind a rejected one be sent alone.
    pub(super) fn mark_next_after_rejection(&mut self, rejected: EffectId) {
        let Some((next, _)) = self.queued_behind(rejected).next() else { return };
        self.requests.entry(next).and_modify(|next| next.follows_rejection = true);
    }

    /// The requests behind the oldest request with an ordering key, in order.
    pub(super) fn queued_behind(
        &self,
        first: EffectId,
    ) -> impl Iterator<Item = (EffectId, &PendingRequest)> {
        let queue = self.requests.get(&first).and_then(|first| self.ordered.get(&first.key));
        queue.into_iter().flatten().skip(1).filter_map(|id| Some((*id, self.requests.get(id)?)))
    }
}

impl PendingRequest {
    /// Whether this is a message whose reply nobody needs.
    fn can_be_pipelined(&self) -> bool {
        let Some(message) = self.request.as_message() else { return false };
        message.respond_with.is_none() && message.deferred_by(&self.key.from).is_none()
    }
}

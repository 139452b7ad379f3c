//! Starts the requests that are due, within the concurrency limits of their receivers.

use std::collections::VecDeque;

use stead_model::{EffectId, MessageId, MessageStream, TimestampMs};

use super::{Outbox, SendQueueId, StreamId};
use crate::{Delivery, PlantedBug, ServiceDelivery};

/// The requests to one partition or service.
#[derive(Default)]
pub(super) struct SendQueue {
    /// How many are being sent.
    sending: usize,
    /// How many later messages are being sent with them. Counted apart from `sending`, with an equal limit.
    pipelined: usize,
    /// The requests and responses that wait until fewer are being sent.
    waiting: VecDeque<EffectId>,
}

impl Outbox {
    /// What to send now.
    pub fn start_sending(&mut self, now: TimestampMs) -> Vec<Delivery> {
        self.set_now(now);
        let mut deliveries = Vec::new();
        while let Some((at, id)) = self.due.first().copied()
            && at <= now
        {
            self.due.pop_first();
            let Some(pending) = self.requests.get(&id) else { continue };
            let queue_id = pending.queue_id(self.partition);
            let is_in_cluster = matches!(queue_id, SendQueueId::Partition(..));
            let factor = if is_in_cluster { self.window_factor } else { 1 };
            let sending_max = pending.policy().sending_max * factor;
            let queue = self.queues.entry(queue_id.clone()).or_default();
            if queue.sending >= sending_max {
                queue.waiting.push_back(id);
                continue;
            }
            queue.sending += 1;
            assert!(queue.pipelined <= sending_max, "the requests of a queue have one limit");
            // A pipeline takes at most half of the free slots, so that other pipelines get some, too.
            let count_max = (sending_max - queue.pipelined) / 2;
            let following = self.pipeline_behind(id, count_max);
            self.queues.entry(queue_id.clone()).or_default().pipelined += following.len();
            deliveries.extend(self.start(id, &following));
            if self.planted_bug == Some(PlantedBug::EffectsCompletedEarly) {
                self.finish_sending(&queue_id, following.len(), now);
                self.complete(id, None, None, now);
            }
        }
        deliveries
    }

    /// Starts a request, and the messages that are pipelined behind it.
    fn start(&mut self, id: EffectId, following: &[EffectId]) -> Option<Delivery> {
        let pending = self.requests.get_mut(&id)?;
        (pending.is_sending, pending.pipelined) = (true, following.len());
        pending.first_sent.get_or_insert(self.now);
        if matches!(pending.stream, StreamId::Partition(_)) || pending.response.is_some() {
            return self.commands(id, following);
        }
        let pending = self.requests.get(&id)?;
        let stream = MessageStream { partition: self.partition, is_response: false };
        Some(Delivery::Service(Box::new(ServiceDelivery {
            id: MessageId { stream, effect: id },
            from: pending.key.from.clone(),
            subscription: pending.key.subscription.clone(),
            trace: pending.trace,
            request: pending.request.clone(),
            term: self.term,
            completed_before: self.completed_before(pending.stream),
        })))
    }

    /// A request of a queue has a result, so another one may be sent.
    pub(super) fn finish_sending(
        &mut self,
        queue_id: &SendQueueId,
        pipelined: usize,
        now: TimestampMs,
    ) {
        let Some(queue) = self.queues.get_mut(queue_id) else { return };
        queue.sending -= 1;
        queue.pipelined -= pipelined;
        if let Some(next) = queue.waiting.pop_front() {
            self.due.insert((now, next));
        } else if queue.sending == 0 {
            self.queues.remove(queue_id);
        }
    }

    pub(super) fn set_now(&mut self, now: TimestampMs) {
        if now < self.now {
            // The clock was set back. All delays stay as they are.
            let back_ms = self.now.get() - now.get();
            let moved = |at: TimestampMs| TimestampMs(at.get().saturating_sub(back_ms));
            let due = std::mem::take(&mut self.due);
            self.due.extend(due.into_iter().map(|(at, id)| (moved(at), id)));
            for pending in self.requests.values_mut() {
                pending.first_sent = pending.first_sent.map(moved);
            }
        }
        self.now = now;
    }
}

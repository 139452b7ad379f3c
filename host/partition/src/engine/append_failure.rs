//! Failed appends: drops everything that was built on batches that are not in the log.

use super::{
    Engine, EngineContext,
    entities::{Activation, EntityKey},
};
use crate::{AppendError, BatchNumber, Guests, PlantedBug, Response, StoreReader};

impl<G: Guests, C> Engine<G, C> {
    /// Drops the batches from `from` on, the entities that they changed, and the responses
    /// that waited for them.
    pub(super) fn append_failed<S: StoreReader>(
        &mut self,
        from: BatchNumber,
        error: &AppendError,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let (responses, last_remaining) = self.batches.fail(from);
        for (caller, _) in responses {
            let response = match error {
                AppendError::DiskFull(reason) => Response::DiskFull(reason.clone()),
                AppendError::OutcomeUnknown(reason) => Response::OutcomeUnknown(reason.clone()),
            };
            cx.respond(caller, response);
        }
        if !self.config.has_bug(PlantedBug::ProducersSurviveFailedAppends) {
            self.producers.roll_back_to(last_remaining);
        }
        let refusal = match error {
            AppendError::DiskFull(reason) => Response::DiskFull(reason.clone()),
            AppendError::OutcomeUnknown(reason) => Response::Unavailable(reason.clone()),
        };
        self.abort_runs(&refusal, cx);
        if self.snapshot_check.as_ref().is_some_and(|check| check.needs_batch >= from) {
            self.abort_snapshot_check("the events that it covers were not written", cx);
        }
        self.drop_changed_entities(from, last_remaining, cx);
        // Entities that waited for a lost batch to be applied must not wait any longer.
        self.replay_queue.append(&mut self.awaiting_store);
        if let AppendError::OutcomeUnknown(reason) = error {
            self.log_failure = Some(reason.clone());
            self.refuse_queued(reason, cx);
        }
    }

    fn drop_changed_entities<S: StoreReader>(
        &mut self,
        from: BatchNumber,
        last_remaining: BatchNumber,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let changed = self.entities.iter_mut().filter(|(_, entity)| entity.last_batch >= from);
        let keys: Vec<EntityKey> = changed
            .map(|(key, entity)| {
                entity.last_batch = last_remaining;
                key
            })
            .collect();
        for key in keys {
            // A queued entity has no state in memory, and keeps its place in the queue.
            let is_queued = self
                .entities
                .get(key)
                .is_some_and(|entity| matches!(entity.activation, Activation::Queued));
            if !is_queued && !self.config.has_bug(PlantedBug::ActivationsSurviveFailedAppends) {
                self.passivate(key, cx);
            }
            self.wake(key);
        }
    }
}

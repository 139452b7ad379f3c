//! Mailboxes: admits requests, and queues those that an entity can't serve yet.

use stead_model::EntityRequest;

use super::{Engine, EngineContext, entities::EntityKey, types};
use crate::{Guests, RequestEnvelope, Response, StoreReader};

/// The most queued requests that are served in one turn.
const SERVED_PER_TURN: usize = 256;

impl<G: Guests, C> Engine<G, C> {
    /// Accepts or refuses a request, and serves it at once if no other request waits.
    pub(super) fn admit<S: StoreReader>(
        &mut self,
        envelope: RequestEnvelope<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        if let Some(refusal) = self.refusal() {
            return cx.respond(envelope.caller, refusal);
        }
        self.serve_or_enqueue(envelope, !self.runnable.is_empty(), cx);
    }

    /// Serves or refuses a request, or puts it into its entity's mailbox and returns the entity. With `yields`, the
    /// runnable entities go first.
    pub(super) fn serve_or_enqueue<S: StoreReader>(
        &mut self,
        envelope: RequestEnvelope<C>,
        yields: bool,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<EntityKey> {
        if let Some(refusal) = types::unknown_name(&self.types, &envelope.request) {
            self.refuse_unknown(envelope, refusal, cx);
            return None;
        }
        if self.queued >= self.config.queued_max {
            cx.respond(envelope.caller, Response::MailboxFull);
            return None;
        }
        let key = self.entities.find_or_add(envelope.request.address());
        let entity = self.entities.get_mut(key)?;
        entity.used_at = cx.now;
        entity.recently_used = true;
        if entity.mailbox_len() >= self.config.mailbox_max {
            cx.respond(envelope.caller, Response::MailboxFull);
            return None;
        }
        let unserved = if entity.has_requests() {
            envelope
        } else if yields {
            self.make_runnable(key);
            envelope
        } else {
            self.try_serve(key, envelope, cx)?
        };
        self.entities.get_mut(key)?.push_request(unserved);
        self.queued += 1;
        Some(key)
    }

    /// The response to all requests if the partition accepts none.
    pub(super) fn refusal(&self) -> Option<Response> {
        if let Some(reason) = &self.log_failure {
            return Some(Response::Unavailable(reason.clone()));
        }
        self.is_draining.then(|| Response::Unavailable("the node is stopping".into()))
    }

    /// Serves the mailboxes of runnable entities, up to [`SERVED_PER_TURN`] requests.
    pub(super) fn serve_mailboxes<S: StoreReader>(&mut self, cx: &mut EngineContext<'_, G, S, C>) {
        // The time that replays took must not count as time of the first request.
        cx.read_clock();
        self.awaiting_budget.start_turn();
        let mut left = SERVED_PER_TURN;
        while left > 0
            && self.has_capacity()
            && self.has_time(cx)
            && let Some(key) = self.awaiting_budget.pop().or_else(|| self.runnable.pop_front())
        {
            if let Some(entity) = self.entities.get_mut(key) {
                entity.is_runnable = false;
            }
            while let Some(envelope) = self.pop_request(key) {
                left = left.saturating_sub(1);
                cx.read_clock();
                let run = self.runs.waiting_for(key, &envelope.request);
                if let Some(envelope) = self.try_serve(key, envelope, cx) {
                    if let Some(entity) = self.entities.get_mut(key) {
                        entity.return_request(envelope);
                        self.queued += 1;
                    }
                    break;
                }
                if let Some(run) = run {
                    self.runs.resume(run);
                }
                if left == 0 {
                    self.wake(key);
                    break;
                }
            }
        }
    }

    /// Takes the oldest request out of an entity's mailbox.
    pub(super) fn pop_request(&mut self, key: EntityKey) -> Option<RequestEnvelope<C>> {
        let envelope = self.entities.get_mut(key)?.pop_request()?;
        self.queued -= 1;
        Some(envelope)
    }

    /// Makes an entity runnable if it has queued requests.
    pub(super) fn wake(&mut self, key: EntityKey) {
        if self.entities.get(key).is_some_and(|entity| entity.has_requests()) {
            self.make_runnable(key);
        }
    }

    /// Queues an entity's mailbox for the next turn with capacity.
    pub(super) fn make_runnable(&mut self, key: EntityKey) {
        let Some(entity) = self.entities.get_mut(key) else { return };
        if !entity.is_runnable {
            entity.is_runnable = true;
            self.runnable.push_back(key);
        }
    }

    /// Refuses some of the requests in an entity's mailbox.
    pub(super) fn refuse_in_mailbox<S>(
        &mut self,
        key: EntityKey,
        is_refused: impl Fn(&EntityRequest) -> bool,
        refusal: &Response,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get_mut(key) else { return };
        for _ in 0..entity.mailbox_len() {
            let Some(envelope) = entity.pop_request() else { break };
            if is_refused(&envelope.request) {
                self.queued -= 1;
                cx.respond(envelope.caller, refusal.clone());
            } else {
                entity.push_request(envelope);
            }
        }
    }

    /// Refuses all queued requests.
    pub(super) fn refuse_queued<S>(&mut self, reason: &str, cx: &mut EngineContext<'_, G, S, C>) {
        for (_, entity) in self.entities.iter_mut() {
            entity.is_runnable = false;
            while let Some(envelope) = entity.pop_request() {
                self.queued -= 1;
                cx.respond(envelope.caller, Response::Unavailable(reason.to_owned()));
            }
        }
        self.runnable.clear();
        self.awaiting_budget.clear();
    }
}

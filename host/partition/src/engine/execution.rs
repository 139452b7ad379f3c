//! Execution: serves one request of an entity and records the outcome.

use stead_model::{
    Cause, Command, EntityRequest, EntryId, Event, FormatLevel, Item, Lifecycle, Message,
    MessageStream, Origin, Outcome, OutcomeItem, Query, Rejection, RejectionItem, RequestDigest,
    RequestId, SequenceNumber, Timer,
};

use super::{
    Engine, EngineContext,
    circuit_breakers::StartCallError,
    entities::{Activation, EntityKey},
    producers::rejection_key,
    snapshot_check::SnapshotPurpose,
    types,
};
use crate::{GuestFault, Guests, ReplyOrigin, RequestEnvelope, Response, StoreReader};

/// Bytes that an outcome adds to its batch besides events, effects, reply and id.
const OUTCOME_OVERHEAD_BYTES: usize = 64;

/// The approximate size of [`Item::CompletedStream`].
const COMPLETED_STREAM_BYTES: usize = 24;

impl<G: Guests, C> Engine<G, C> {
    /// Serves a request, or returns it if it has to wait in the mailbox.
    pub(super) fn try_serve<S: StoreReader>(
        &mut self,
        key: EntityKey,
        envelope: RequestEnvelope<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<RequestEnvelope<C>> {
        let unserved = self.serve_or_return(key, envelope, cx);
        if let (None, Some(read_only)) = (&unserved, &mut self.read_only) {
            read_only.query_served(key);
        }
        unserved
    }

    fn serve_or_return<S: StoreReader>(
        &mut self,
        key: EntityKey,
        envelope: RequestEnvelope<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<RequestEnvelope<C>> {
        if cx.now > envelope.deadline {
            cx.respond(envelope.caller, Response::DeadlinePassed);
            return None;
        }
        // The type may have changed while the request was in the mailbox.
        if let Some(refusal) = types::unknown_name(&self.types, &envelope.request) {
            self.refuse_unknown(envelope, refusal, cx);
            return None;
        }
        self.passivate_outdated(key, cx);
        match self.entities.get(key)?.activation {
            Activation::Queued | Activation::Replaying(_) => return Some(envelope),
            // A recorded reply can be returned even if the entity can't be activated.
            Activation::Inactive
            | Activation::Empty
            | Activation::Active { .. }
            | Activation::Failed(_) => {}
        }
        if !self.has_capacity() || !self.has_time(cx) {
            self.make_runnable(key);
            return Some(envelope);
        }
        // The entity isn't activated, because its snapshot may be what prevents that.
        if let EntityRequest::DiscardSnapshot(_) = envelope.request {
            self.discard_snapshot(key, envelope.caller, cx);
            return None;
        }
        if self.awaits_deletion(&envelope.request, cx) {
            self.passivate(key, cx);
            self.await_store(key, cx);
            return Some(envelope);
        }
        let envelope = self.respond_from_record(envelope, cx)?;
        if self.would_overtake(&envelope.request, cx) {
            let reason = "the entity has not accepted the previous message".into();
            cx.respond(envelope.caller, Response::Unavailable(reason));
            return None;
        }
        let _active_call = match self.start_call(key, cx) {
            Ok(active_call) => active_call,
            Err(StartCallError::Busy) => {
                self.awaiting_budget.push(&envelope.request.address().entity_type, key);
                return Some(envelope);
            }
            Err(StartCallError::CircuitOpen(response)) => {
                cx.respond(envelope.caller, response);
                return None;
            }
        };
        self.catch_up(key, cx);
        self.activate(key, cx);
        match &self.entities.get(key)?.activation {
            Activation::Active { .. } => {
                self.execute(key, envelope, cx);
                None
            }
            Activation::Failed(failure) => {
                cx.respond(envelope.caller, failure.response());
                None
            }
            Activation::Inactive
            | Activation::Empty
            | Activation::Queued
            | Activation::Replaying(_) => Some(envelope),
        }
    }

    /// Refuses a request whose type, command or query doesn't exist. But an earlier attempt of a command
    /// may have been handled when it existed.
    pub(super) fn refuse_unknown<S: StoreReader>(
        &mut self,
        envelope: RequestEnvelope<C>,
        refusal: Response,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        if let Some(envelope) = self.respond_from_record(envelope, cx) {
            cx.respond(envelope.caller, refusal);
        }
    }

    fn execute<S: StoreReader>(
        &mut self,
        key: EntityKey,
        envelope: RequestEnvelope<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let caller = envelope.caller;
        match envelope.request {
            EntityRequest::Command(command) => self.execute_command(key, command, caller, cx),
            EntityRequest::Query(query) => self.execute_query(key, &query, caller, cx),
            EntityRequest::TakeSnapshot(_) => {
                self.take_snapshot(key, SnapshotPurpose::Store, Some(caller), cx);
            }
            // It is answered without the entity.
            EntityRequest::DiscardSnapshot(_) => {
                cx.respond(caller, Response::Unavailable("the node is stopping".into()));
            }
        }
    }

    fn execute_query<S: StoreReader>(
        &mut self,
        key: EntityKey,
        query: &Query,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.counters.queries += 1;
        let result =
            self.with_active(key, |instance, handle, _| cx.guests.query(instance, handle, query));
        if let Some(Ok(_)) = result {
            self.call_completed(key);
        }
        match result {
            Some(Ok(Ok(reply))) => {
                let batch = self.last_batch(key);
                self.respond_after(batch, caller, Response::QueryReply(reply), cx);
            }
            Some(Ok(Err(rejection))) => self.reject(key, caller, rejection, cx),
            Some(Err(fault)) => self.guest_failed(key, Some(caller), fault, cx),
            None => cx.respond(caller, instance_discarded()),
        }
    }

    fn execute_command<S: StoreReader>(
        &mut self,
        key: EntityKey,
        command: Command,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.counters.commands += 1;
        self.counters.messages += u64::from(matches!(command.request_id, RequestId::Message(_)));
        self.counters.timer_commands +=
            u64::from(matches!(command.request_id, RequestId::Timer(_)));
        if let Origin::DeferringClient(_) = command.origin {
            let effects = vec![Message::deferred_effect(&command)];
            let accepted = Outcome { effects, ..Outcome::default() };
            let command = Command { request_id: command.request_id.deferred(), ..command };
            return self.record(key, command, accepted, caller, cx);
        }
        let result = self
            .with_active(key, |instance, handle, _| cx.guests.handle(instance, handle, &command));
        if let Some(Ok(_)) = result {
            self.call_completed(key);
        }
        match result {
            Some(Ok(result)) if command.request_id.is_for_effect() => {
                if let Err(rejection) = &result {
                    self.counters.rejections += 1;
                    warn_of_lost_rejection(&command, rejection);
                }
                self.record(key, command, message_outcome(result), caller, cx);
            }
            Some(Ok(Ok(outcome))) => self.record(key, command, outcome, caller, cx),
            Some(Ok(Err(rejection))) => {
                self.record_rejection(key, command, &rejection, cx);
                self.reject(key, caller, rejection, cx);
            }
            Some(Err(fault)) => self.guest_failed(key, Some(caller), fault, cx),
            None => cx.respond(caller, instance_discarded()),
        }
    }

    /// Adds a rejection to the open batch, if the caller has chosen a key or the command is in a run. Otherwise a retry
    /// might be accepted.
    fn record_rejection<S>(
        &mut self,
        key: EntityKey,
        command: Command,
        rejection: &Rejection,
        cx: &EngineContext<'_, G, S, C>,
    ) {
        let requests = &self.config.requests;
        let retention_ms = match (&command.request_id, &command.origin) {
            (RequestId::Caller(_) | RequestId::Produced(..), _) => requests.caller_key_retention_ms,
            (RequestId::Generated(_), Origin::Run(_)) => requests.generated_id_retention_ms,
            (RequestId::Generated(_) | RequestId::Message(_) | RequestId::Timer(_), _) => return,
        };
        let request_id = match self.advance_producer(&command, cx).zip(command.producer()) {
            Some((state, (name, _))) => rejection_key(name, state),
            None => command.request_id,
        };
        let entity = self.entities.get_mut(key);
        let Some(entity) = entity.filter(|_| self.level >= FormatLevel::DELETIONS) else { return };
        entity.last_batch = self.batches.open_number();
        let (address, digest) = (command.address, RequestDigest::of(&command.name, &command.body));
        let answer = Err(rejection.clone());
        self.batches.remember(&address, &request_id, digest, answer, entity.last_sequence);
        let bytes = rejection.size() + address.id.as_str().len() + OUTCOME_OVERHEAD_BYTES;
        let item = RejectionItem {
            address,
            key: request_id.to_string().into(),
            digest,
            expires_at: cx.now.plus_ms(retention_ms),
            rejection: rejection.clone(),
        };
        self.batches.push(Item::Rejection(item), bytes);
    }

    /// A rejection shows the entity's state, so it waits for the last batch, too.
    fn reject<S>(
        &mut self,
        key: EntityKey,
        caller: C,
        rejection: Rejection,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.counters.rejections += 1;
        self.respond_after(self.last_batch(key), caller, Response::Rejected(rejection), cx);
    }

    /// Adds an outcome to the open batch, and responds once the batch is committed.
    fn record<S: StoreReader>(
        &mut self,
        key: EntityKey,
        command: Command,
        outcome: Outcome,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let retention_ms = match command.request_id {
            RequestId::Caller(_) => self.config.requests.caller_key_retention_ms,
            RequestId::Generated(_)
                if changes_nothing(&outcome) && !matches!(command.origin, Origin::Run(_)) =>
            {
                return self.respond_unrecorded(key, outcome.reply, caller, cx);
            }
            RequestId::Generated(_) => self.config.requests.generated_id_retention_ms,
            // Retained until the effect is completed.
            RequestId::Message(_) | RequestId::Timer(_) => 0,
            // Not stored.
            RequestId::Produced(..) => 0,
        };
        let checked = self.check_level(&outcome);
        let due_times = match checked.and_then(|()| self.zoned_due_times(&command, &outcome, cx)) {
            Ok(items) => items,
            Err(fault) => return self.guest_failed(key, Some(caller), fault, cx),
        };
        if let RequestId::Message(message) = &command.request_id
            && let Some(order) = command.origin.order()
        {
            self.record_completed_stream(message.stream, order.completed_before);
        }
        let is_produced = self.advance_producer(&command, cx).is_some();
        let batch = self.batches.open_number();
        let Some(entity) = self.entities.get_mut(key) else { return };
        let event_bytes: usize = outcome.events.iter().map(Event::size).sum();
        let Outcome { events, reply, lifecycle, effects } = outcome;
        let item = OutcomeItem {
            address: entity.address.clone(),
            version: entity.version,
            digest: RequestDigest::of(&command.name, &command.body),
            request_id: command.request_id,
            cause: Cause {
                command: command.name,
                sender: command.origin.sender(),
                trace: command.trace,
            },
            reply_expires_at: cx.now.plus_ms(retention_ms),
            first_sequence: entity.last_sequence.next(),
            events,
            reply: if is_produced { Vec::new() } else { reply.clone() },
            lifecycle,
            effects,
        };
        let sequence = item.last_sequence();
        entity.last_sequence = sequence;
        entity.last_batch = batch;
        entity.bytes_since_snapshot = entity
            .bytes_since_snapshot
            .saturating_add(u32::try_from(event_bytes).unwrap_or(u32::MAX));
        for effect in &item.effects {
            if let Some(name) = Timer::changed_by(effect) {
                self.batches.change_timer(&item.address, &name);
            }
        }
        if lifecycle.is_deleted() {
            self.batches.change_timer(&item.address, "");
        }
        let event_count = item.events.len() as u64;
        self.counters.events += event_count;
        if !is_produced {
            let OutcomeItem { address, request_id, digest, .. } = &item;
            self.batches.remember(address, request_id, *digest, Ok(reply.clone()), sequence);
        }
        let bytes = item_bytes(&item, event_bytes);
        self.batches.push(Item::Outcome(item), bytes);
        if lifecycle.is_deleted() && self.level >= FormatLevel::DELETIONS {
            self.batches.push(Item::DeletionMark, 1);
        }
        due_times.into_iter().for_each(|item| self.batches.push(item, OUTCOME_OVERHEAD_BYTES));
        let response = Response::Reply { body: reply, sequence, origin: ReplyOrigin::Recorded };
        self.respond_after(batch, caller, response, cx);
        if lifecycle.is_deleted() {
            self.delete_entity(key, sequence, cx);
        } else if self.snapshot_is_due(key) {
            self.take_snapshot(key, SnapshotPurpose::Store, None, cx);
        } else if self.replay_check_is_due(key, event_count) {
            self.take_snapshot(key, SnapshotPurpose::ReplayCheck, None, cx);
        }
    }

    /// Refuses an effect that the next leader might not know.
    fn check_level(&self, outcome: &Outcome) -> Result<(), GuestFault> {
        match outcome.effects.iter().find(|effect| effect.level() > self.level) {
            None => Ok(()),
            Some(effect) => Err(GuestFault::Trap(format!(
                "the effect {} needs format level {}: upgrade all nodes",
                effect.kind,
                effect.level().0
            ))),
        }
    }

    /// Records how far the sender of a message has completed its stream, if that is news.
    fn record_completed_stream(&mut self, stream: MessageStream, before: EntryId) {
        let recorded = self.completed_streams.entry(stream).or_default();
        if before > *recorded {
            *recorded = before;
            self.batches.push(Item::CompletedStream(stream, before), COMPLETED_STREAM_BYTES);
        }
    }

    /// Responds to a command that changed nothing, without a log entry. A retry under the same
    /// generated id handles the command again, which does no harm.
    fn respond_unrecorded<S>(
        &mut self,
        key: EntityKey,
        reply: Vec<u8>,
        caller: C,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        let Some(entity) = self.entities.get(key) else { return };
        let (batch, sequence) = (entity.last_batch, entity.last_sequence);
        let response = Response::Reply { body: reply, sequence, origin: ReplyOrigin::Unrecorded };
        self.respond_after(batch, caller, response, cx);
    }

    /// Ends an entity's incarnation. The next command starts a new one, without events.
    fn delete_entity<S: StoreReader>(
        &mut self,
        key: EntityKey,
        last_sequence: SequenceNumber,
        cx: &mut EngineContext<'_, G, S, C>,
    ) {
        self.passivate(key, cx);
        self.set_activation(key, Activation::Empty);
        if let Some(entity) = self.entities.get_mut(key) {
            entity.last_sequence = last_sequence;
            entity.deleted_through = last_sequence;
            entity.snapshot_sequence = last_sequence;
            entity.bytes_since_snapshot = 0;
        }
    }

    /// The last batch with an item of an entity.
    fn last_batch(&self, key: EntityKey) -> crate::BatchNumber {
        self.entities.get(key).map(|entity| entity.last_batch).unwrap_or_default()
    }
}

/// Nobody gets the rejection of a response or of a timer's command.
fn warn_of_lost_rejection(command: &Command, rejection: &Rejection) {
    let sent_by = match &command.request_id {
        RequestId::Message(id) if id.stream.is_response => "the response to a message",
        RequestId::Timer(_) => "a timer",
        _ => return,
    };
    let (entity, name, code) = (&command.address, &command.name, &rejection.code);
    tracing::warn!(%entity, command = %name, code, "the entity rejected the command of {sent_by}");
}

/// The outcome to record for a message. Its reply is the encoded result. Rejections are recorded, too,
/// so that a late copy of the message isn't accepted.
fn message_outcome(result: Result<Outcome, Rejection>) -> Outcome {
    let (result, outcome) = match result {
        Ok(mut outcome) => (Ok(std::mem::take(&mut outcome.reply)), outcome),
        Err(rejection) => (Err(rejection), Outcome::default()),
    };
    Outcome { reply: Message::encode_result(&result), ..outcome }
}

fn changes_nothing(outcome: &Outcome) -> bool {
    outcome.events.is_empty()
        && outcome.effects.is_empty()
        && outcome.lifecycle == Lifecycle::Continues
}

fn item_bytes(item: &OutcomeItem, event_bytes: usize) -> usize {
    let effects = item.effects.iter().map(|effect| effect.kind.len() + effect.body.len());
    let effect_bytes: usize = effects.sum();
    let id_bytes = item.address.id.as_str().len();
    event_bytes + effect_bytes + item.reply.len() + id_bytes + OUTCOME_OVERHEAD_BYTES
}

fn instance_discarded() -> Response {
    Response::Unavailable("the entity's instance was discarded; try again".into())
}

//! Recorded answers: finds the commands that the entity must not handle, because they are retries or come too late.

use stead_model::{
    Address, Command, EntityRequest, FormatLevel, Message, Origin, Rejection, RequestDigest,
    RequestId, SequenceNumber,
};

use super::{Engine, EngineContext};
use crate::{
    BatchNumber, Guests, PlantedBug, ReplyOrigin, RequestEnvelope, Response, StoreFault,
    StoreReader,
};

/// A response, and the batch that must be committed before it is sent.
type Answer = (BatchNumber, Response);

impl<G: Guests, C> Engine<G, C> {
    /// Responds to a command that has its answer already; returns all other requests.
    pub(super) fn respond_from_record<S: StoreReader>(
        &mut self,
        envelope: RequestEnvelope<C>,
        cx: &mut EngineContext<'_, G, S, C>,
    ) -> Option<RequestEnvelope<C>> {
        let EntityRequest::Command(command) = &envelope.request else { return Some(envelope) };
        if command.origin.is_first_attempt() || self.config.has_bug(PlantedBug::RequestIdsIgnored) {
            return Some(envelope);
        }
        let (batch, response) = match self.find_answer(command, cx) {
            Ok(Some(answer)) => answer,
            Ok(None) => return Some(envelope),
            Err(fault) => at_once(Response::Unavailable(fault.to_string())),
        };
        self.respond_after(batch, envelope.caller, response, cx);
        None
    }

    /// Whether a request must wait until the store shows a deletion. Only the store knows which answers a purge
    /// forgets, and which requests precede a deletion.
    pub(super) fn awaits_deletion<S: StoreReader>(
        &self,
        request: &EntityRequest,
        cx: &EngineContext<'_, G, S, C>,
    ) -> bool {
        let EntityRequest::Command(command) = request else { return false };
        let is_retry = || {
            !command.request_id.is_for_effect()
                && matches!(self.recorded_answer(command, cx), Ok(Some(_)))
        };
        !command.origin.is_first_attempt()
            && self.level >= FormatLevel::DELETIONS
            && self.batches.has_unapplied_deletion(&command.address)
            && (matches!(command.origin, Origin::Response(_)) || is_retry())
    }

    fn find_answer<S: StoreReader>(
        &mut self,
        command: &Command,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<Option<Answer>, StoreFault> {
        if let Some(producer) = command.producer() {
            return self.producer_answer(command, producer, cx);
        }
        let recorded = self.recorded_answer(command, cx)?;
        self.counters.duplicate_requests += u64::from(recorded.is_some());
        if recorded.is_none()
            && matches!(command.origin, Origin::Response(_))
            && let RequestId::Message(id) = &command.request_id
            && !self.config.has_bug(PlantedBug::LateResponsesHandled)
            && cx.store.is_deleted_after(&command.address, id.effect)?
        {
            tracing::debug!(entity = %command.address, "a response to a deleted entity is dropped");
            let taken = Ok(Message::encode_result(&Ok(Vec::new())));
            return Ok(Some(at_once(replayed(taken, SequenceNumber::default()))));
        }
        Ok(recorded)
    }

    /// Answers that the store doesn't show yet are found in the batches.
    fn recorded_answer<S: StoreReader>(
        &self,
        command: &Command,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<Option<Answer>, StoreFault> {
        let Command { address, name, body, request_id, .. } = command;
        let deferred_id = (!request_id.is_for_effect()).then(|| request_id.deferred());
        let (request_id, other_id) = match &deferred_id {
            Some(deferred) if matches!(command.origin, Origin::DeferringClient(_)) => {
                (deferred, Some(request_id))
            }
            deferred => (request_id, deferred.as_ref()),
        };
        if other_id.map_or(Ok(false), |id| self.is_recorded(address, id, cx))? {
            // A client has repeated the request with another preference.
            return Ok(Some(at_once(Response::RequestIdReused)));
        }
        let response = |digest, reply, sequence| match digest == RequestDigest::of(name, body) {
            true => replayed(reply, sequence),
            false => Response::RequestIdReused,
        };
        if let Some(recent) = self.batches.recent(address, request_id) {
            let response = response(recent.digest, recent.reply.clone(), recent.sequence);
            return Ok(Some((recent.batch, response)));
        }
        if let RequestId::Timer(timer) = request_id
            && let Some(batch) = self.batches.timer_change(address, &timer.name)
        {
            // It was cancelled, or set again.
            return Ok(Some((batch, replayed(Ok(Vec::new()), SequenceNumber::default()))));
        }
        let ignores_rejections = self.config.has_bug(PlantedBug::StoredRejectionsIgnored);
        let record = cx.store.reply(address, request_id)?.filter(|record| {
            // A caller may use an expired key for another command. Other ids are never used for
            // another command, and this leader's clock may be wrong.
            let has_expired = record.expires_at <= cx.now && request_id.is_from_caller();
            !(has_expired || ignores_rejections && record.reply.is_err())
        });
        Ok(record.map(|record| at_once(response(record.digest, record.reply, record.sequence))))
    }

    /// Whether a request is a pipelined message whose predecessor is not known to be accepted.
    pub(super) fn would_overtake<S: StoreReader>(
        &self,
        request: &EntityRequest,
        cx: &EngineContext<'_, G, S, C>,
    ) -> bool {
        let EntityRequest::Command(Command { address, origin, .. }) = request else { return false };
        let Some(id) = origin.predecessor() else { return false };
        let previous = RequestId::Message(*id);
        let is_accepted = |reply: &[u8]| matches!(Message::decode_result(reply), Some(Ok(_)));
        let was_accepted = match self.batches.recent(address, &previous) {
            Some(recent) => recent.reply.as_deref().is_ok_and(is_accepted),
            None => {
                let stored = cx.store.reply(address, &previous).ok().flatten();
                stored.is_some_and(|stored| stored.reply.as_deref().is_ok_and(is_accepted))
            }
        };
        !was_accepted && !self.config.has_bug(PlantedBug::PredecessorIgnored)
    }

    fn is_recorded<S: StoreReader>(
        &self,
        address: &Address,
        request_id: &RequestId,
        cx: &EngineContext<'_, G, S, C>,
    ) -> Result<bool, StoreFault> {
        if self.batches.recent(address, request_id).is_some() {
            return Ok(true);
        }
        let reply = cx.store.reply(address, request_id)?;
        Ok(reply.is_some_and(|reply| reply.expires_at > cx.now))
    }
}

fn at_once(response: Response) -> Answer {
    (BatchNumber::default(), response)
}

fn replayed(reply: Result<Vec<u8>, Rejection>, sequence: SequenceNumber) -> Response {
    match reply {
        Ok(body) => Response::Reply { body, sequence, origin: ReplyOrigin::Replayed },
        Err(rejection) => Response::Rejected(rejection),
    }
}

//! Takes the result of an attempt: completes the effect, returns the response, retries, or gives up.

use stead_model::{
    EffectId, Message, MessageId, MessageResult, Rejection, RequestId, RetryPolicy, TimestampMs,
};

use super::{
    Outbox, PendingRequest,
    completions::{DeadLetter, DeferredResult},
};
use crate::{
    SendError,
    retry_delay::{retry_delay_ms, with_jitter},
};

/// Failures that the receiver didn't cause are usual while leaders change. So many are a problem of a subscription.
const USUAL_FAILURES_MAX: u32 = 8;

impl Outbox {
    /// Takes the encoded result of a request, or why there is none. If messages were pipelined behind the request, the
    /// result is that of the message at `position`, and all earlier messages are completed.
    pub fn finish(
        &mut self,
        id: MessageId,
        position: usize,
        result: Result<Vec<u8>, SendError>,
        now: TimestampMs,
    ) {
        self.set_now(now);
        let Some(pending) = self.requests.get_mut(&id.effect) else { return };
        // The result may be that of a command from an earlier term.
        if !pending.is_sending
            || pending.response.is_some() != id.stream.is_response
            || position > pending.pipelined
        {
            return;
        }
        pending.is_sending = false;
        let (queue_id, pipelined) = (pending.queue_id(self.partition), pending.pipelined);
        self.finish_sending(&queue_id, pipelined, now);
        let mut id = id.effect;
        for _ in 0..position {
            let Some((next, _)) = self.queued_behind(id).next() else { return };
            self.complete(std::mem::replace(&mut id, next), None, None, now);
            // `complete` has made `next` due, but `next` was part of this delivery.
            self.due.remove(&(now, next));
        }
        let malformed = || SendError::Receiver("the result is malformed".into());
        let decode = |reply: Vec<u8>| Message::decode_result(&reply).ok_or_else(malformed);
        match result.and_then(decode) {
            Ok(result) => {
                if result.is_err() {
                    self.mark_next_after_rejection(id);
                }
                self.take_result(id, &result, now);
            }
            Err(error) => self.send_failed(id, error, now),
        }
    }

    /// Sends the response to the sender, if there is one to send. Otherwise the effect is completed.
    fn take_result(&mut self, id: EffectId, result: &MessageResult, now: TimestampMs) {
        let Some(pending) = self.requests.get_mut(&id) else { return };
        if pending.response.is_some() || pending.request.respond_with().is_none() {
            return match result {
                // Nobody else would learn of the rejection.
                Err(rejection) if pending.policy().keeps_rejected => {
                    let reason = format!("{}: {}", rejection.code, rejection.message);
                    self.give_up(id, reason, now);
                }
                _ => {
                    let deferred = deferred_result(pending, result);
                    self.complete(id, None, deferred, now);
                }
            };
        }
        let response = pending.request.response_body(result);
        pending.bytes += response.len();
        self.quotas.add_response(response.len());
        pending.response = Some(response);
        (pending.failures, pending.receiver_failures) = (0, 0);
        self.due.insert((now, id));
    }

    /// Sends a request again later, or gives it up.
    fn send_failed(&mut self, id: EffectId, error: SendError, now: TimestampMs) {
        let Some(pending) = self.requests.get_mut(&id) else { return };
        pending.failures += 1;
        let (retry, mut delay_ms) = (pending.policy().retry, retry_delay_ms(pending.failures));
        let is_problem =
            !matches!(error, SendError::Other(_)) || pending.failures >= USUAL_FAILURES_MAX;
        let (reason, is_given_up) = match (error, retry) {
            (SendError::Other(reason), _) => {
                // The receiver didn't get the request.
                pending.first_sent = None;
                (reason, false)
            }
            (SendError::Receiver(reason), RetryPolicy::ForMs(retry_ms)) => {
                let since = pending.first_sent.unwrap_or(now).get();
                let jitter_seed = id.entry.index.get() ^ u64::from(id.number);
                let left_ms = retry_ms.saturating_sub(now.get().saturating_sub(since));
                delay_ms = with_jitter(delay_ms, jitter_seed).min(left_ms);
                (reason, left_ms == 0)
            }
            (SendError::Receiver(reason), RetryPolicy::Attempts(attempts_max)) => {
                pending.receiver_failures += 1;
                (reason, pending.receiver_failures >= attempts_max)
            }
            (SendError::LeadersCrashed(reason), _) => (reason, true),
        };
        let (from, to) = (&pending.key.from, pending.request.receiver_text());
        tracing::debug!(%from, to, failures = pending.failures, reason, "a request failed");
        if !is_given_up {
            self.problems.extend(pending.failure(&reason).filter(|_| is_problem));
            self.due.insert((now.plus_ms(delay_ms), id));
        } else if let RetryPolicy::ForMs(_) = retry {
            let (code, message) = ("request-failed".into(), reason);
            self.take_result(
                id,
                &Err(Rejection { status: 502, code, message, details: None }),
                now,
            );
        } else {
            self.give_up(id, reason, now);
        }
    }

    /// Makes a request a dead letter, or the response to it.
    fn give_up(&mut self, id: EffectId, reason: String, now: TimestampMs) {
        let Some(pending) = self.requests.get(&id) else { return };
        let (from, to) = (&pending.key.from, pending.request.receiver_text());
        tracing::warn!(%from, to, reason, "a request has become a dead letter");
        self.problems.extend(pending.failure(&reason));
        let response = pending.response.as_deref();
        let response = response.and_then(|body| pending.request.response_effect(from, body));
        let rejection = Rejection {
            status: 500,
            code: "dead-letter".into(),
            message: reason.clone(),
            details: None,
        };
        let deferred = deferred_result(pending, &Err(rejection));
        let dead_letter = DeadLetter { reason: reason.into(), response, key: pending.key.clone() };
        self.complete(id, Some(dead_letter), deferred, now);
    }
}

/// What to record for the client, if the request is its deferred command.
fn deferred_result(pending: &PendingRequest, result: &MessageResult) -> Option<DeferredResult> {
    let from = &pending.key.from;
    let accepted = RequestId::parse(pending.request.as_message()?.deferred_by(from)?).ok()?;
    Some(DeferredResult {
        address: from.clone(),
        request_id: accepted.deferred().to_string().into(),
        result: Message::encode_result(result),
    })
}

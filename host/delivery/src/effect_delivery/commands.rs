//! Sends messages, responses and the commands of timers to their entities.

use std::time::Duration;

use stead_api::{CallError, CommandReply};
use stead_model::{Command, Message};
use stead_node::SendError;
use tokio::time::Instant;

use super::{EffectDelivery, SentResult};
use crate::MessageRouter;

/// How long the router tries to deliver a message. Then the sender's partition retries later.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

impl<R: MessageRouter> EffectDelivery<R> {
    pub(super) async fn send_command(&self, command: &Command) -> SentResult {
        // The router would wait for the type to be deployed.
        self.check_type(&command.address.entity_type)?;
        result_of(self.router.command(command, Instant::now() + DELIVERY_TIMEOUT).await)
    }

    pub(super) async fn send_pipelined(
        &self,
        first: &Command,
        following: &[Command],
    ) -> (usize, SentResult) {
        if let Err(error) = self.check_type(&first.address.entity_type) {
            return (0, Err(error));
        }
        let (position, reply) = self.router.send_pipeline(first, following, DELIVERY_TIMEOUT).await;
        (position, result_of(reply))
    }
}

fn result_of(reply: Result<CommandReply, CallError>) -> SentResult {
    let error = match reply {
        Ok(reply) => return Ok(reply.body),
        // A timer was handled before, or an earlier response to the same HTTP request.
        Err(CallError::KeyReused(_)) => return Ok(Message::encode_result(&Ok(Vec::new()))),
        Err(error) => error,
    };
    let reason = error.to_string();
    Err(match error {
        CallError::Guest { .. }
        | CallError::ReplayFailed { .. }
        | CallError::UnknownOperation { .. } => SendError::Receiver(reason),
        CallError::LeadersCrashed { .. } => SendError::LeadersCrashed(reason),
        _ => SendError::Other(reason),
    })
}

#[cfg(test)]
mod tests {
    use stead_model::RequestId;

    use super::*;

    /// The next leader sends an HTTP request again, and the second response differs from the first. The
    /// entity has handled the first one, so the effect must be completed and not become a dead letter.
    #[test]
    fn second_response_to_an_http_request_completes_it() {
        let reused = CallError::KeyReused(RequestId::Caller("a".into()));
        let result = result_of(Err(reused)).expect("the effect is completed");
        assert!(Message::decode_result(&result).is_some());
    }
}

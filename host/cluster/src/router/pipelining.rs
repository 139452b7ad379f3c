//! Sends consecutive messages from one entity to another in one request.

use std::time::Duration;

use stead_api::{CallError, CommandReply};
use stead_model::{Command, Message, Origin};
use tokio::time::Instant;

use super::{Attempt, EarlierAttempts, Router, attempt, crashes::Crash, is_retried};
use crate::requests::pipelined_messages::PipelinedMessages;

impl Router {
    /// Sends pipelined messages. Returns the position of the last message that has a result, and that result. Later
    /// messages must be sent again.
    ///
    /// Retries send each message alone. So the router gives up only the message that crashes leaders. Each message then has
    /// a `timeout` of its own, so that slow predecessors don't use it up.
    pub async fn send_pipeline(
        &self,
        first: &Command,
        following: &[Command],
        timeout: Duration,
    ) -> (usize, Result<CommandReply, CallError>) {
        let deadline = || Instant::now() + timeout;
        let commands = || std::iter::once(first).chain(following);
        let mut earlier = EarlierAttempts::default();
        let partition = self.count.partition_of(&first.address);
        if let Some(leader) = self.leaders.leader(partition) {
            let request = PipelinedMessages(commands().cloned().map(Into::into).collect());
            let result = self.call_leader(partition, leader, request, deadline()).await;
            if let Some(crash) = Crash::of_attempt(&result)
                && let Err(error) = earlier.crashes.add(leader, crash)
            {
                return (0, Err(error));
            }
            let request = first.request_id.clone();
            match attempt(result, |reason| CallError::OutcomeUnknown {
                request: request.clone(),
                reason,
            }) {
                Attempt::Final(Ok(reply)) => {
                    let position =
                        commands().position(|command| command.request_id == reply.request);
                    return (position.unwrap_or_default(), Ok(reply));
                }
                Attempt::Refused(error) if is_retried(&error) => {}
                Attempt::Final(Err(error)) | Attempt::Refused(error) => return (0, Err(error)),
                Attempt::OutcomeUnknown(error) => earlier.unknown = Some(error),
            }
        }
        let (mut position, mut result) =
            (0, self.command_with_history(earlier.clone(), first, deadline()).await);
        for command in following {
            if !result.as_ref().is_ok_and(|reply| may_send_next(&first.origin, reply)) {
                break;
            }
            let mut command = command.clone();
            command.origin.set_predecessor(None);
            (position, result) = (
                position + 1,
                self.command_with_history(earlier.clone(), &command, deadline()).await,
            );
        }
        (position, result)
    }
}

/// A rejected event becomes a dead letter, and later events wait for that. A rejected message of an entity doesn't
/// delay the next message.
fn may_send_next(origin: &Origin, reply: &CommandReply) -> bool {
    let is_event = matches!(origin, Origin::Subscription(..));
    Message::decode_result(&reply.body).is_some_and(|result| result.is_ok() || !is_event)
}

//! Sends consecutive messages from one entity to another in one request.

use stead_api::{CallError, CommandReply};
use stead_model::{Command, Message};
use tokio::time::Instant;

use super::{Attempt, EarlierAttempts, Router, attempt, crashes::Crash, is_retried};
use crate::rpc::messages::{Request, expect_response};

impl Router {
    /// Sends pipelined messages. Returns the index of a message and its result. The messages before it were handled, and
    /// those after it must be sent again.
    ///
    /// Only the first attempt has all messages. Then each is sent alone, so only one that crashes leaders is given up.
    pub async fn pipelined_messages(
        &self,
        first: &Command,
        following: &[Command],
        deadline: Instant,
    ) -> (usize, Result<CommandReply, CallError>) {
        let commands = || std::iter::once(first).chain(following);
        let mut earlier = EarlierAttempts::default();
        if let Some(leader) = self.leaders.leader(self.count.partition_of(&first.address)) {
            let request = Request::PipelinedMessages(commands().cloned().collect());
            let result = self.rpc.call(leader, request, deadline, expect_response!(Command)).await;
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
                    let index = commands().position(|command| command.request_id == reply.request);
                    return (index.unwrap_or_default(), Ok(reply));
                }
                Attempt::Refused(error) if is_retried(&error) => {}
                Attempt::Final(Err(error)) | Attempt::Refused(error) => return (0, Err(error)),
                Attempt::OutcomeUnknown(error) => earlier.unknown = Some(error),
            }
        }
        let (mut index, mut result) =
            (0, self.command_after(earlier.clone(), first, deadline).await);
        for command in following {
            if !result.as_ref().is_ok_and(|reply| lets_next_follow(first, reply)) {
                break;
            }
            let command = Command { previous_message: None, ..command.clone() };
            (index, result) =
                (index + 1, self.command_after(earlier.clone(), &command, deadline).await);
        }
        (index, result)
    }
}

/// A rejected event becomes a dead letter, and later events wait for that. Other rejections stop nothing.
fn lets_next_follow(message: &Command, reply: &CommandReply) -> bool {
    Message::decode_result(&reply.body).is_some_and(|result| result.is_ok() || !message.is_event)
}

//! Sends the first commands of a run in one request.

use std::sync::atomic::{AtomicBool, Ordering};

use stead_api::{CallError, PossibleRecord, Run, RunResult};
use stead_model::{Command, PartitionId};
use stead_node::RUN_BYTES_MAX;
use tokio::time::Instant;

use super::{EarlierAttempts, RETRY_DELAYS, Router};
use crate::requests::run::{self, RunCommand};

/// The most commands in one request. So many, and the item of their producer, fit in one log entry.
const COMMANDS_MAX: usize = 500;
/// The size of a command's request id, producer and trace, at most.
const COMMAND_OVERHEAD_BYTES: usize = 384;

impl Router {
    /// See [`BatchService::run`](stead_api::BatchService::run). A full mailbox delays the run until the deadline.
    pub async fn run(&self, run: &mut Run, deadline: Instant) -> Vec<RunResult> {
        let Some(first) = run.commands.front() else { return Vec::new() };
        let partition = self.count.partition_of(&first.address);
        let (count, mut delays) = (count_to_send(run), RETRY_DELAYS);
        let mut results = loop {
            let (result, delay) =
                (self.send_run(partition, run, count, deadline).await, delays.next_delay());
            match result {
                Err(CallError::MailboxFull { .. }) if Instant::now() + delay < deadline => {
                    tokio::time::sleep(delay).await;
                }
                result => break result.unwrap_or_else(|error| vec![Err(error)]),
            }
        };
        results.truncate(count);
        if let Some(Err(error)) = results.last() {
            let record = error.possible_record();
            match (record, error) {
                (_, CallError::Rejected(_)) => {}
                // No attempt has passed this command.
                (PossibleRecord::Nothing, _) => run.uncertain = 0,
                (PossibleRecord::AnyAttempt, _) => run.uncertain = run.uncertain.max(count),
                (PossibleRecord::EarlierAttempt, _) => {}
            }
            // The command comes first in the next call, which retries it.
            if record != PossibleRecord::Nothing && results.len() > 1 {
                results.pop();
            }
        }
        run.commands.drain(..results.len());
        run.uncertain = run.uncertain.saturating_sub(results.len());
        results
    }

    /// Sends `count` commands until the first one has a result.
    async fn send_run(
        &self,
        partition: PartitionId,
        run: &mut Run,
        count: usize,
        deadline: Instant,
    ) -> Result<Vec<RunResult>, CallError> {
        let Some(first) = run.commands.front() else { return Ok(Vec::new()) };
        let outcome_unknown =
            |reason| CallError::OutcomeUnknown { request: first.request_id.clone(), reason };
        let unknown = (run.uncertain > 0)
            .then(|| outcome_unknown("the response to an earlier attempt was lost".into()));
        let was_repeated = AtomicBool::new(false);
        let request = |may_have_executed: bool| {
            was_repeated.store(may_have_executed, Ordering::Relaxed);
            let commands = run.commands.iter().take(count);
            run::Run(commands.map(|one| RunCommand::new(one, may_have_executed)).collect())
        };
        let earlier = EarlierAttempts { unknown, ..EarlierAttempts::default() };
        let result = self.route(partition, deadline, earlier, request, outcome_unknown).await;
        if was_repeated.into_inner() {
            run.uncertain = run.uncertain.max(count);
        }
        result
    }
}

/// How many of the first commands fit in a request.
fn count_to_send(run: &Run) -> usize {
    let mut bytes = 0;
    let fits = |command: &&Command| {
        let is_open = bytes < RUN_BYTES_MAX;
        let principal = command.principal.as_ref();
        bytes += principal.map_or(0, |principal| principal.subject.len() + principal.claims.len());
        bytes += command.address.id.as_str().len() + command.body.len() + COMMAND_OVERHEAD_BYTES;
        is_open
    };
    run.commands.iter().take(COMMANDS_MAX).take_while(fits).count()
}

//! Submits runs of commands, and lists and deletes their producers.

use std::collections::VecDeque;

use stead_api::{CallError, PossibleRecord, ProducerStatus, RunReply, RunResult};
use stead_model::{Command, PartitionId, ProducerName};
use stead_partition::Request;
use stead_telemetry::CommandSpan;
use tokio::{sync::oneshot, time::Instant};

use super::{Partitions, calls::end_span};
use crate::{call_result::CallContext, partition_actor::ActorGuests};

impl<G: ActorGuests> Partitions<G> {
    /// Handles the commands of one partition in order. Returns their results, up to the first error that is no
    /// rejection. Later commands may be recorded only if that error says [`PossibleRecord::AnyAttempt`].
    pub async fn run(&self, commands: Vec<Command>, deadline: Instant) -> Vec<RunResult> {
        let mut commands = commands.into_iter();
        let Some(first) = commands.next() else { return Vec::new() };
        let id = self.0.count.partition_of(&first.address);
        let describe = |command: &Command| {
            let context = CallContext::of_command(command, id, &self.0.incident_prefix);
            (context, CommandSpan::start(command))
        };
        let first_call = describe(&first);
        let (later, later_calls): (VecDeque<_>, Vec<_>) = commands
            .map(|command| {
                let (call, (caller, response)) = (describe(&command), oneshot::channel());
                ((command, caller), (call, response))
            })
            .unzip();
        let first_call = match self.start(id, Request::Run(first, later), deadline) {
            Ok(response) => (first_call, response),
            Err(refusal) => return vec![Err(refusal)],
        };
        let mut results = Vec::with_capacity(later_calls.len() + 1);
        let mut calls = std::iter::once(first_call).chain(later_calls);
        while let Some(((context, span), response)) = calls.next() {
            let response = self.response(id, response, deadline).await;
            let result =
                response.map_or(Err(CallError::EngineCrashed), |one| context.run_reply(one));
            let is_recorded = |reply: &_| matches!(reply, RunReply::Reply { replayed: false, .. });
            end_span(span, result.as_ref().map(is_recorded));
            match result {
                Ok(_) | Err(CallError::Rejected(_)) => results.push(result),
                Err(mut error) => {
                    // An answer can be lost after the run has gone on, for example with its read index.
                    if error.possible_record() == PossibleRecord::EarlierAttempt
                        && let Some((_, next)) = calls.next()
                        && self.response(id, next, deadline).await.is_some()
                    {
                        error = context.outcome_unknown(error.to_string());
                    }
                    results.push(Err(error));
                    break;
                }
            }
        }
        results
    }

    /// Returns the first producers of some partitions after a name, in order.
    pub async fn producers(
        &self,
        partitions: Vec<PartitionId>,
        after: Option<ProducerName>,
        count_max: usize,
    ) -> Result<Vec<ProducerStatus>, CallError> {
        let mut merged = Vec::new();
        for partition in partitions {
            let after = after.clone();
            let stored =
                self.read(partition, move |store| store.producers(after.as_ref(), count_max));
            merged.extend(stored.await?.into_iter().map(|producer| ProducerStatus {
                name: producer.name,
                sequence: producer.state.sequence,
                partitions: 1,
                created_at: producer.state.created_at,
                updated_at: producer.updated_at,
            }));
            merged = ProducerStatus::merge(merged, count_max);
        }
        Ok(merged)
    }

    /// Makes a partition forget a producer. Returns whether the partition knew it.
    pub async fn delete_producer(
        &self,
        partition: PartitionId,
        name: ProducerName,
    ) -> Result<bool, CallError> {
        self.operate_on(partition, move |leader| leader.delete_producer(&name)).await
    }
}

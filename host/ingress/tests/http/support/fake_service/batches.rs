//! Runs of commands. An entity's partition is the length of its id.

use std::time::Instant;

use futures::future::BoxFuture;
use stead_api::{
    BatchService, CallError, CallService as _, ProducerStatus, Run, RunReply, RunResult,
};
use stead_model::{Address, PartitionId, ProducerName, ProducerSequence, TimestampMs};

use super::FakeService;

impl BatchService for FakeService {
    fn partition_of(&self, address: &Address) -> PartitionId {
        PartitionId(address.id.as_str().len() as u16)
    }

    /// Handles one command. The number 0 of a producer is a duplicate. If the outcome is unknown, so is that of the
    /// next command.
    fn run<'a>(&'a self, run: &'a mut Run, deadline: Instant) -> BoxFuture<'a, Vec<RunResult>> {
        Box::pin(async move {
            let command = run.commands.pop_front().unwrap();
            if command.producer().is_some_and(|(_, sequence)| sequence == ProducerSequence(0, 0)) {
                return vec![Ok(RunReply::Duplicate)];
            }
            let result = self.command(command, deadline).await;
            run.uncertain = usize::from(matches!(result, Err(CallError::OutcomeUnknown { .. })));
            vec![result.map(|reply| RunReply::Reply {
                body: reply.body,
                sequence: reply.sequence,
                replayed: reply.replayed,
            })]
        })
    }

    /// There are 1,500 producers, from `p0000` on.
    fn producers(
        &self,
        after: Option<ProducerName>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<ProducerStatus>, CallError>> {
        let names = (0..1_500).map(|number| ProducerName::stored(&format!("p{number:04}")));
        let statuses =
            names.filter(|name| Some(name) > after.as_ref()).map(|name| ProducerStatus {
                name,
                sequence: ProducerSequence(17, 3),
                partitions: 2,
                created_at: TimestampMs(1),
                updated_at: TimestampMs(2),
            });
        Box::pin(std::future::ready(Ok(statuses.take(count_max).collect())))
    }

    fn delete_producer(&self, name: ProducerName) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(std::future::ready(Ok(name.as_str() == "kafka/orders")))
    }
}

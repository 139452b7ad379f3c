//! Implements [`BatchService`] for a node.

use std::time::Instant;

use futures::future::BoxFuture;
use stead_api::{BatchService, CallError, ProducerStatus, Run, RunResult};
use stead_model::{Address, PartitionId, ProducerName};

use crate::{
    cluster::Cluster,
    requests::{delete_producer::DeleteProducer, producers::Producers},
};

impl BatchService for Cluster {
    fn partition_of(&self, address: &Address) -> PartitionId {
        self.0.core.partition_of(address)
    }

    fn run<'a>(&'a self, run: &'a mut Run, deadline: Instant) -> BoxFuture<'a, Vec<RunResult>> {
        Box::pin(self.0.core.run_commands(run, deadline.into()))
    }

    fn producers(
        &self,
        after: Option<ProducerName>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<ProducerStatus>, CallError>> {
        Box::pin(async move {
            let core = &self.0.core;
            core.check_leaders()?;
            core.check_producers_level().await?;
            let request = |partitions| Producers {
                partitions,
                after: after.clone(),
                count_max: count_max as u64,
            };
            Ok(ProducerStatus::merge(core.router.on_all_leaders(request).await?, count_max))
        })
    }

    fn delete_producer(&self, name: ProducerName) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            let core = &self.0.core;
            core.check_producers_level().await?;
            let request = |partitions| DeleteProducer { partitions, name: name.clone() };
            Ok(core.router.on_all_leaders(request).await?.contains(&true))
        })
    }
}

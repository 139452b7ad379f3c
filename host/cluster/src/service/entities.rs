//! Implements [`EntityService`] for a node.

use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

use futures::future::BoxFuture;
use stead_api::{
    CallError, EntityService, EntitySnapshot, EntityStatus, EntityTimer, EventPage, TracedCommand,
};
use stead_model::{Address, EntityId, EntityType, SequenceNumber, TimerFailure, TraceId};

use crate::{
    cluster::Cluster,
    requests::{
        cancel_timer::CancelTimer, discard_snapshot::DiscardSnapshot, entities::Entities,
        entity_status, events::Events, snapshot::Snapshot, take_snapshot::TakeSnapshot,
        timer_failures::TimerFailures, timers::Timers, trace::Trace,
    },
    rpc::{client::needs_level, request::Request as _},
};

/// How often a caller polls another node for new events of an entity.
const EVENTS_POLL_INTERVAL: Duration = Duration::from_millis(200);

impl EntityService for Cluster {
    fn entities(
        &self,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>> {
        Box::pin(async move {
            let request = |partitions| Entities {
                partitions,
                entity_type: entity_type.clone(),
                after: after.clone(),
                count_max: count_max as u64,
            };
            self.0.core.check_leaders()?;
            let mut entities = self.0.core.router.on_all_leaders(request).await?;
            entities.sort_unstable();
            entities.truncate(count_max);
            Ok(entities)
        })
    }

    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>> {
        Box::pin(self.0.core.on_leader(address, entity_status::EntityStatus))
    }

    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>> {
        let ((from, to), count_max) = (range.into_inner(), count_max as u64);
        Box::pin(self.0.core.on_leader(address, move |address| Events {
            address,
            from,
            to,
            count_max,
        }))
    }

    fn wait_for_events(&self, address: Address, _after: SequenceNumber) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let node = &self.0.node;
            let partition = node.partition_count().partition_of(&address);
            if node.consensus().leading_term(partition).borrow().is_some() {
                node.partitions().wait_for_events(&address).await;
            } else {
                tokio::time::sleep(EVENTS_POLL_INTERVAL).await;
            }
        })
    }

    fn trace(
        &self,
        mut ids: Vec<TraceId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>> {
        Box::pin(async move {
            let commands = self.traced(&ids, count_max).await?;
            // If an id is that of a request, the request's trace is returned.
            let mentioned =
                commands.iter().filter_map(|command| command.cause.trace_id.parse().ok());
            let others: BTreeSet<TraceId> = mentioned.filter(|id| !ids.contains(id)).collect();
            if others.is_empty() {
                return Ok(commands);
            }
            ids.extend(others);
            self.traced(&ids, count_max).await
        })
    }

    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>> {
        Box::pin(self.0.core.on_leader(address, Snapshot))
    }

    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            self.0.core.on_leader(address, TakeSnapshot).await
        })
    }

    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            if !self.0.core.level.reaches(DiscardSnapshot::LEVEL).await {
                return Err(CallError::unavailable(needs_level(
                    "discarding a snapshot",
                    DiscardSnapshot::LEVEL,
                )));
            }
            self.0.core.on_leader(address, DiscardSnapshot).await
        })
    }

    fn timers(&self, address: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>> {
        Box::pin(self.0.core.on_leader(address, Timers))
    }

    fn timer_failures(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>> {
        Box::pin(async move {
            if self.0.core.level.report().cluster < TimerFailures::LEVEL {
                return Ok(Vec::new());
            }
            self.0.core.on_leader(address, TimerFailures).await
        })
    }

    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(self.0.core.on_leader(address, |address| CancelTimer(address, name)))
    }
}

impl Cluster {
    /// Lists the commands that belong to one of the traces, ordered by time.
    async fn traced(
        &self,
        ids: &[TraceId],
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        let request =
            |partitions| Trace { partitions, ids: ids.to_vec(), count_max: count_max as u64 };
        self.0.core.check_leaders()?;
        let mut commands = self.0.core.router.on_all_leaders(request).await?;
        commands.sort_by_key(|command| command.recorded_at);
        commands.truncate(count_max);
        Ok(commands)
    }
}

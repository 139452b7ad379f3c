//! Implements [`EntityService`] for a node.

use std::{ops::RangeInclusive, time::Duration};

use futures::future::BoxFuture;
use stead_api::{
    CallError, EntityService, EntitySnapshot, EntityStatus, EntityTimer, EventPage, TracedCommand,
};
use stead_model::{
    Address, EntityId, EntityType, FormatLevel, SequenceNumber, TimerFailure, TraceId,
};

use super::needs_deletions_level;
use crate::{
    cluster::Cluster,
    rpc::messages::{Request, expect_response},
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
        Box::pin(self.0.core.router.entities(entity_type, after, count_max))
    }

    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>> {
        Box::pin(async move {
            let request = Request::EntityStatus(address.clone());
            self.0.core.read(&address, request, expect_response!(EntityStatus)).await
        })
    }

    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>> {
        Box::pin(async move {
            let (from, to) = (*range.start(), *range.end());
            let count_max = count_max as u64;
            let request = Request::Events { address: address.clone(), from, to, count_max };
            self.0.core.read(&address, request, expect_response!(Events)).await
        })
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
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>> {
        Box::pin(self.0.core.trace(ids, count_max))
    }

    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>> {
        Box::pin(async move {
            let request = Request::Snapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(Snapshot)).await
        })
    }

    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            let request = Request::TakeSnapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(SnapshotTaken)).await
        })
    }

    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            self.0.core.check_type(&address.entity_type)?;
            if !self.0.core.level.reaches(FormatLevel::DELETIONS).await {
                return Err(CallError::unavailable(needs_deletions_level("discarding a snapshot")));
            }
            let request = Request::DiscardSnapshot(address.clone());
            self.0.core.read(&address, request, expect_response!(SnapshotDiscarded)).await
        })
    }

    fn timers(&self, address: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>> {
        Box::pin(async move {
            let request = Request::Timers(address.clone());
            self.0.core.read(&address, request, expect_response!(Timers)).await
        })
    }

    fn timer_failures(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>> {
        Box::pin(async move {
            if self.0.core.level.report().cluster < FormatLevel::DELETIONS {
                return Ok(Vec::new());
            }
            let request = Request::TimerFailures(address.clone());
            self.0.core.read(&address, request, expect_response!(TimerFailures)).await
        })
    }

    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move {
            let request = Request::CancelTimer(address.clone(), name);
            self.0.core.read(&address, request, expect_response!(TimerCancelled)).await
        })
    }
}

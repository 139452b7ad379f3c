//! Events, snapshots and timers of entities.

use std::{ops::RangeInclusive, time::Duration};

use futures::future::BoxFuture;
use stead_api::{
    CallError, EntityService, EntitySnapshot, EntityStatus, EntityTimer, EventPage, TracedCommand,
};
use stead_model::{
    Address, EntityId, EntityType, SequenceNumber, TimerFailure, TimestampMs, TraceId,
};

use super::FakeService;

impl EntityService for FakeService {
    fn entities(
        &self,
        _: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<Vec<EntityId>, CallError>> {
        Box::pin(async move {
            let ids = (0..250).map(|n| EntityId::new(&format!("id {n:03}")).expect("an id"));
            Ok(ids
                .filter(|id| after.as_ref().is_none_or(|after| id > after))
                .take(count_max)
                .collect())
        })
    }

    fn entity_status(&self, address: Address) -> BoxFuture<'_, Result<EntityStatus, CallError>> {
        Box::pin(async move {
            if address.entity_type.as_str() != "cart" {
                return Err(CallError::UnknownType(address.entity_type));
            }
            Ok(EntityStatus {
                address: address.to_string(),
                partition: 9,
                active: true,
                last_sequence: SequenceNumber(3),
                snapshot_sequence: None,
                queued_requests: 0,
                last_replay_events: None,
                last_replay_us: None,
                instance_memory_bytes: None,
                quarantined: false,
                circuit_open_ms: None,
                replay_error: None,
                replay_mismatch: None,
            })
        })
    }

    fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> BoxFuture<'_, Result<EventPage, CallError>> {
        Box::pin(async move {
            if address.entity_type.as_str() != "cart" {
                return Err(CallError::UnknownType(address.entity_type));
            }
            if address.id.as_str() == "broken" && *range.start() > 1 {
                return Err(CallError::ReplayFailed { reason: "it is broken".into() });
            }
            let events = self.0.events.borrow();
            let history = events.get(&address.to_string()).cloned().unwrap_or_default();
            let last = SequenceNumber(history.len() as u64);
            let within = history.into_iter().filter(|event| range.contains(&event.sequence.get()));
            Ok(EventPage {
                events: within.take(count_max).collect(),
                last_sequence: last,
                first_stored: SequenceNumber(1),
                deleted_through: SequenceNumber(0),
            })
        })
    }

    fn wait_for_events(&self, address: Address, after: SequenceNumber) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut events = self.0.events.subscribe();
            let grown = events.wait_for(|events| {
                events.get(&address.to_string()).is_some_and(|h| h.len() as u64 > after.get())
            });
            let _ = tokio::time::timeout(Duration::from_secs(1), grown).await;
        })
    }

    fn trace(
        &self,
        _: Vec<TraceId>,
        _: usize,
    ) -> BoxFuture<'_, Result<Vec<TracedCommand>, CallError>> {
        Box::pin(async move { Ok(Vec::new()) })
    }

    fn snapshot(
        &self,
        address: Address,
    ) -> BoxFuture<'_, Result<Option<EntitySnapshot>, CallError>> {
        Box::pin(
            async move { Ok(self.0.snapshots.lock().unwrap().get(&address.to_string()).cloned()) },
        )
    }

    fn take_snapshot(&self, address: Address) -> BoxFuture<'_, Result<EntitySnapshot, CallError>> {
        Box::pin(async move {
            self.put_snapshot(&address.to_string(), br#"{"taken":true}"#);
            Ok(self.snapshot(address).await?.expect("it was just taken"))
        })
    }

    fn discard_snapshot(&self, address: Address) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(async move { Ok(self.snapshot(address).await?.is_some()) })
    }

    fn timers(&self, _: Address) -> BoxFuture<'_, Result<Vec<EntityTimer>, CallError>> {
        Box::pin(async move {
            let timer = EntityTimer {
                name: "remind".into(),
                due: TimestampMs(5),
                every_ms: None,
                cron: None,
                command: "add".into(),
            };
            Ok(vec![timer])
        })
    }

    fn timer_failures(&self, _: Address) -> BoxFuture<'_, Result<Vec<TimerFailure>, CallError>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn cancel_timer(
        &self,
        address: Address,
        name: String,
    ) -> BoxFuture<'_, Result<bool, CallError>> {
        Box::pin(
            async move { Ok(self.timers(address).await?.iter().any(|timer| timer.name == name)) },
        )
    }
}

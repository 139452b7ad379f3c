//! What operators do with one entity on the leader of its partition.

use stead_api::{CallError, EntitySnapshot, EntityStatus};
use stead_model::{Address, EffectId, EntityRequest, TimerFailure};
use stead_partition::Response;
use tokio::time::Instant;

use super::Partitions;
use crate::{entity_reader, partition_actor::ActorGuests};

impl<G: ActorGuests> Partitions<G> {
    /// Stores a snapshot of an entity, and returns it.
    pub async fn take_snapshot(&self, address: Address) -> Result<EntitySnapshot, CallError> {
        self.store_snapshot(EntityRequest::TakeSnapshot(address.clone())).await?;
        let stored = self.snapshot(address).await?;
        stored.ok_or_else(|| CallError::unavailable("the entity was deleted meanwhile"))
    }

    /// Replaces an entity's snapshot by one that is computed from all its events. Returns whether it had a snapshot.
    ///
    /// # Errors
    /// A rejection if the events don't give a state.
    pub async fn discard_snapshot(&self, address: Address) -> Result<bool, CallError> {
        if self.snapshot(address.clone()).await?.is_none() {
            return Ok(false);
        }
        self.store_snapshot(EntityRequest::DiscardSnapshot(address)).await.map(|()| true)
    }

    async fn store_snapshot(&self, request: EntityRequest) -> Result<(), CallError> {
        match self.call(request, Instant::now() + self.0.timeout).await? {
            (_, Response::SnapshotStored(_)) => Ok(()),
            (context, response) => Err(context.error(response)),
        }
    }

    /// Returns the timers of an entity whose commands have failed.
    pub async fn timer_failures(&self, address: Address) -> Result<Vec<TimerFailure>, CallError> {
        self.operate(address, |leader, address| leader.timer_failures(address)).await
    }

    /// Cancels a timer of an entity. Returns whether the entity had a timer with this name.
    pub async fn cancel_timer(&self, address: Address, name: String) -> Result<bool, CallError> {
        let key = name.clone();
        let timer = self.read_entity(address.clone(), move |store, of| store.timer(of, &key));
        if timer.await?.is_none() {
            return Ok(false);
        }
        self.operate(address, move |leader, of| leader.cancel_timer(of, &name)).await.map(|()| true)
    }

    /// Drops a dead letter that an entity sent, or sends it again. Returns whether it exists.
    pub async fn resolve_dead_letter(
        &self,
        from: Address,
        id: EffectId,
        is_retried: bool,
    ) -> Result<bool, CallError> {
        if !self.read_entity(from.clone(), move |store, of| store.has_dead_letter(of, id)).await? {
            return Ok(false);
        }
        self.operate(from, move |leader, _| leader.resolve_dead_letter(id, is_retried)).await?;
        Ok(true)
    }

    /// Returns an entity's status, without activating the entity.
    pub async fn entity_status(&self, address: Address) -> Result<EntityStatus, CallError> {
        let activation =
            self.operate(address.clone(), |leader, of| leader.activation_status(of)).await?;
        let (last_sequence, snapshot_sequence) =
            self.read_entity(address.clone(), entity_reader::last_sequences).await?;
        Ok(EntityStatus {
            address: address.to_string(),
            partition: self.0.count.partition_of(&address).get(),
            active: activation.active,
            last_sequence,
            snapshot_sequence,
            queued_requests: activation.queued as u64,
            last_replay_events: activation.last_replay_events,
            last_replay_us: activation.last_replay_us,
            instance_memory_bytes: activation.instance_memory_bytes,
            quarantined: activation.quarantined,
            circuit_open_ms: activation.circuit_open_ms,
            replay_error: activation.activation_error,
            replay_mismatch: activation.replay_mismatch.map(|reason| reason.as_ref().to_owned()),
        })
    }
}

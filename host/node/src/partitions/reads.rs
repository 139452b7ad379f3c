//! Reads the stores of this node's replicas. Each read fails if a store can't be read, or stays behind its log.

use std::{ops::RangeInclusive, sync::Arc};

use stead_api::{
    CallError, DeadLetter, EntitySnapshot, EntityTimer, EventPage, SubscriptionStatus,
    TracedCommand,
};
use stead_journal::{JournalError, StoreReader};
use stead_model::{
    Address, DeployedSubscription, EntityId, EntityType, EventNames, PartitionId, SubscriptionId,
    TraceId,
};

use super::Partitions;
use crate::{
    blocking::run_blocking, causes, entity_reader, entity_timers, partition_actor::ActorGuests,
    subscription_status,
};

impl<G: ActorGuests> Partitions<G> {
    /// Reads a partition's store once it shows everything that is committed.
    pub async fn read<T: Send + 'static>(
        &self,
        partition: PartitionId,
        read: impl FnOnce(&StoreReader) -> Result<T, JournalError> + Send + 'static,
    ) -> Result<T, CallError> {
        let (_, actor) = self.actor(partition)?;
        let Ok(store) = tokio::time::timeout(self.0.timeout, actor.up_to_date_store()).await else {
            let reason = format!("the store of partition {partition} is still behind its log");
            return Err(CallError::unavailable(reason));
        };
        match run_blocking(move || read(&store)).await {
            Ok(result) => result.map_err(|error| CallError::unavailable(error.to_string())),
            Err(error) => Err(CallError::unavailable(format!("reading the store failed: {error}"))),
        }
    }

    /// [Reads](Self::read) the store of an entity's partition.
    pub async fn read_entity<T: Send + 'static>(
        &self,
        address: Address,
        read: impl FnOnce(&StoreReader, &Address) -> Result<T, JournalError> + Send + 'static,
    ) -> Result<T, CallError> {
        self.read(self.0.count.partition_of(&address), move |store| read(store, &address)).await
    }

    /// [Reads](Self::read) a list from each of some partitions, and joins the lists.
    pub async fn read_each<T: Send + 'static>(
        &self,
        partitions: Vec<PartitionId>,
        read: impl Fn(&StoreReader, PartitionId) -> Result<Vec<T>, JournalError> + Send + Sync + 'static,
    ) -> Result<Vec<T>, CallError> {
        let (read, mut all) = (Arc::new(read), Vec::new());
        for partition in partitions {
            let read = Arc::clone(&read);
            all.extend(self.read(partition, move |store| read(store, partition)).await?);
        }
        Ok(all)
    }

    /// Returns at most `count_max` committed events of an entity.
    pub async fn events(
        &self,
        address: Address,
        range: RangeInclusive<u64>,
        count_max: usize,
    ) -> Result<EventPage, CallError> {
        self.read_entity(address, move |store, of| {
            entity_reader::events(store, of, &range, count_max)
        })
        .await
    }

    /// Returns an entity's latest snapshot.
    pub async fn snapshot(&self, address: Address) -> Result<Option<EntitySnapshot>, CallError> {
        self.read_entity(address, entity_reader::latest_snapshot).await
    }

    /// Returns the timers of an entity, by name.
    pub async fn timers(&self, address: Address) -> Result<Vec<EntityTimer>, CallError> {
        self.read_entity(address, entity_timers::timers).await
    }

    /// Returns the oldest dead letters of some partitions, at most `count_max`.
    pub async fn dead_letters(
        &self,
        partitions: Vec<PartitionId>,
        of: Option<SubscriptionId>,
        count_max: usize,
    ) -> Result<Vec<DeadLetter>, CallError> {
        let read = move |store: &StoreReader, _| {
            entity_reader::dead_letters(store, of.as_ref(), count_max)
        };
        let mut letters = self.read_each(partitions, read).await?;
        letters.sort_unstable_by_key(|letter| letter.since);
        letters.truncate(count_max);
        Ok(letters)
    }

    /// Returns how far subscriptions have read the events of some partitions.
    pub async fn subscriptions(
        &self,
        partitions: Vec<PartitionId>,
        subscriptions: Vec<(DeployedSubscription, EventNames)>,
    ) -> Result<Vec<SubscriptionStatus>, CallError> {
        let read =
            move |store: &StoreReader, id| subscription_status::read(store, id, &subscriptions);
        self.read_each(partitions, read).await
    }

    /// Returns the commands in some partitions that belong to one of the traces.
    pub async fn traced(
        &self,
        partitions: Vec<PartitionId>,
        ids: Vec<TraceId>,
        count_max: usize,
    ) -> Result<Vec<TracedCommand>, CallError> {
        let read = move |store: &StoreReader, _| causes::traced(store, &ids, count_max);
        let mut commands = self.read_each(partitions, read).await?;
        commands.sort_by_key(|command| command.recorded_at);
        commands.truncate(count_max);
        Ok(commands)
    }

    /// Lists at most `count_max` entities of a type in some partitions, ordered by id.
    pub async fn entities(
        &self,
        partitions: Vec<PartitionId>,
        entity_type: EntityType,
        after: Option<EntityId>,
        count_max: usize,
    ) -> Result<Vec<EntityId>, CallError> {
        let read =
            move |store: &StoreReader, _| store.entities(&entity_type, after.as_ref(), count_max);
        let mut ids = self.read_each(partitions, read).await?;
        ids.sort_unstable();
        ids.truncate(count_max);
        Ok(ids)
    }
}

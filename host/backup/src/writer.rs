//! Copies what a cluster has recorded since the last restore point.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::{StreamExt as _, stream};
use stead_api::{BackupRequest, BackupResponse, Cut, ReplicaRead};
use stead_model::{EntryId, NodeId, PartitionId, TimestampMs};

use crate::{
    collections_copy::CollectionsCopy,
    error::BackupError,
    repository::Repository,
    restore_point::{PartitionCopy, RestorePoint, component_path},
};

const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
const CONCURRENT_PARTITIONS: usize = 4;
/// A new copy of a store may be ahead of the cut, so another cut follows.
const CUTS_MAX: usize = 4;
/// A store is copied again when its log has this many objects, or exceeds the store by this size. That limits the time of
/// a restore.
const LOG_OBJECTS_MAX: u64 = 10_000;
const LOG_EXCESS_BYTES_MAX: u64 = 4 << 20;
/// The new copies of the collections that one point begins, and the parts that it adds to one copy.
const COLLECTIONS_ATTEMPTS_MAX: usize = 3;
const COLLECTIONS_PARTS_MAX: usize = 1_000_000;

/// A cluster to read from.
pub trait BackupSource {
    /// The error of a request, or of the backup.
    type Error: From<BackupError>;

    /// Sends a request to a node.
    fn call(
        &self,
        request: BackupRequest,
    ) -> impl Future<Output = Result<BackupResponse, Self::Error>>;
}

/// Writes restore points. Only one writer may use a repository at a time.
pub struct BackupWriter<'a> {
    repository: &'a Repository,
    /// What the repository has. After an error, this is ahead of the latest restore point.
    next_point: RestorePoint,
}

impl<'a> BackupWriter<'a> {
    /// Continues after the latest restore point. With `is_full`, no earlier object is relied on.
    ///
    /// # Errors
    /// If that point can't be read.
    pub async fn open(repository: &'a Repository, is_full: bool) -> Result<Self, BackupError> {
        let mut next_point = match RestorePoint::latest(repository, None).await {
            Err(BackupError::NoRestorePoint) => RestorePoint::default(),
            latest => latest?,
        };
        // After a rotation, the new key alone must suffice.
        let is_full = is_full || next_point.key_id != repository.key_id;
        next_point.key_id = repository.key_id;
        let stored = repository.list("components").await?;
        next_point.components.retain(|hash| !is_full && stored.contains(&hash.to_string()));
        for (partition, copy) in &mut next_point.partitions {
            // For example, a lifecycle rule of the bucket may have deleted old objects.
            if is_full || !copy.is_complete(repository, *partition).await? {
                *copy = PartitionCopy::default();
            }
        }
        if let Some(copy) = next_point.collections.take().filter(|_| !is_full) {
            next_point.collections = match copy.paths(repository).await {
                Err(BackupError::LogGap(_)) => None,
                paths => paths.map(|_| Some(copy))?,
            };
        }
        Ok(Self { repository, next_point })
    }

    /// Writes a restore point with the cluster's present state.
    ///
    /// # Errors
    /// If the cluster or the storage fails. The next call reuses the partitions that were copied.
    pub async fn write_point<S: BackupSource>(
        &mut self,
        source: &S,
    ) -> Result<RestorePoint, S::Error> {
        for nth in 0..CUTS_MAX {
            let (cut, has_collections) = self.next_cut(source).await?;
            let (repository, time) = (self.repository, self.next_point.time);
            let copies = self.next_point.partitions.iter_mut().zip(cut.partitions.values());
            let updates = copies.map(|((partition, copy), (leader, end))| async move {
                let replica = Replica { source, repository, partition: *partition, node: *leader };
                let needs_store = copy.store.count == 0 || nth == 0 && has_long_log(copy);
                if needs_store || !replica.copy_log(copy, *end).await? {
                    *copy = replica.copy_store(time).await?;
                }
                Ok::<_, S::Error>(copy.last == *end)
            });
            // One failure doesn't cancel the other copies.
            let results: Vec<_> =
                stream::iter(updates).buffer_unordered(CONCURRENT_PARTITIONS).collect().await;
            let reached: Vec<bool> = results.into_iter().collect::<Result<_, _>>()?;
            if !reached.contains(&false) {
                self.copy_components(source, &cut).await?;
                // After the cut, so that the copy has each update whose effect the partitions have completed.
                if has_collections {
                    self.next_point.collections = Some(self.copy_collections(source).await?);
                }
                repository.put(&RestorePoint::path(time), &self.next_point).await?;
                return Ok(self.next_point.clone());
            }
        }
        Err(BackupError::LogPurged.into())
    }

    /// Returns the cut, and whether the cluster has collections.
    async fn next_cut<S: BackupSource>(&mut self, source: &S) -> Result<(Cut, bool), S::Error> {
        let next_point = &mut self.next_point;
        let positions = next_point
            .partitions
            .iter()
            .map(|(partition, copy)| (*partition, copy.last.index))
            .collect();
        let (cut, has_collections) = match source.call(BackupRequest::Cut(positions)).await? {
            BackupResponse::Cut(cut) => (cut, false),
            BackupResponse::CutWithCollections(cut) => (cut, true),
            _ => return Err(BackupError::UnexpectedResponse("a cut").into()),
        };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        if now.abs_diff(Duration::from_millis(cut.time.get())) > CLOCK_SKEW_MAX {
            return Err(BackupError::ClockSkew.into());
        }
        if !next_point.cluster.is_empty() && next_point.cluster != cut.cluster {
            return Err(BackupError::OtherCluster(next_point.cluster.clone()).into());
        }
        // The time orders points and generations, also if a node's clock is behind.
        next_point.time = cut.time.max(next_point.time.plus_ms(1));
        (next_point.cluster, next_point.level) = (cut.cluster.clone(), cut.level);
        for partition in cut.partitions.keys() {
            next_point.partitions.entry(*partition).or_default();
        }
        // Collections never end, so a node that knows none is only behind.
        Ok((cut, has_collections || next_point.collections.is_some()))
    }

    /// Continues the copy of the previous point, or begins a new copy if the node can't continue it.
    async fn copy_collections<S: BackupSource>(
        &self,
        source: &S,
    ) -> Result<CollectionsCopy, S::Error> {
        let RestorePoint { time, collections: earlier, .. } = &self.next_point;
        let earlier = earlier.clone().filter(|copy| copy.count < LOG_OBJECTS_MAX);
        let new = (0..COLLECTIONS_ATTEMPTS_MAX).map(|attempt| CollectionsCopy::new(*time, attempt));
        for mut copy in earlier.into_iter().chain(new) {
            for _ in 0..COLLECTIONS_PARTS_MAX {
                let request = BackupRequest::Collections(copy.position.clone());
                let BackupResponse::Collections(part) = source.call(request).await? else { break };
                if !part.content.is_empty() {
                    copy.append(self.repository, *time, &part.content).await?;
                }
                copy.position = part.position;
                if part.is_last {
                    return Ok(copy);
                }
            }
        }
        Err(BackupError::CollectionsInterrupted.into())
    }

    async fn copy_components<S: BackupSource>(
        &mut self,
        source: &S,
        cut: &Cut,
    ) -> Result<(), S::Error> {
        self.next_point.components.retain(|hash| cut.components.contains_key(hash));
        for (hash, is_deployed) in &cut.components {
            if self.next_point.components.contains(hash) {
                continue;
            }
            match source.call(BackupRequest::Component(*hash)).await? {
                BackupResponse::Bytes(component) => {
                    self.repository.put(&component_path(*hash), &component).await?;
                    self.next_point.components.insert(*hash);
                }
                // New nodes fetch only the deployed versions.
                BackupResponse::Missing if !is_deployed => {}
                _ => return Err(BackupError::UnexpectedResponse("a deployed component").into()),
            }
        }
        Ok(())
    }
}

fn has_long_log(copy: &PartitionCopy) -> bool {
    copy.log.count >= LOG_OBJECTS_MAX || copy.log.bytes > copy.store.bytes + LOG_EXCESS_BYTES_MAX
}

/// The replica from which a partition is copied.
struct Replica<'a, S> {
    source: &'a S,
    repository: &'a Repository,
    partition: PartitionId,
    node: NodeId,
}

impl<S: BackupSource> Replica<'_, S> {
    async fn read(&self, read: ReplicaRead) -> Result<BackupResponse, S::Error> {
        self.source.call(BackupRequest::Replica(self.node, self.partition, read)).await
    }

    /// Returns whether the replica still had all entries up to `end`.
    async fn copy_log(&self, copy: &mut PartitionCopy, end: EntryId) -> Result<bool, S::Error> {
        while copy.last != end {
            let BackupResponse::Entries(entries, last) =
                self.read(ReplicaRead::Entries(copy.last, end.index)).await?
            else {
                return Ok(false);
            };
            copy.log.add(
                self.repository.put(&copy.next_log_path(self.partition, last), &entries).await?,
            );
            copy.last = last;
        }
        Ok(true)
    }

    async fn copy_store(&self, time: TimestampMs) -> Result<PartitionCopy, S::Error> {
        let unexpected = || Err(BackupError::UnexpectedResponse("a store").into());
        let BackupResponse::Export(export, last) = self.read(ReplicaRead::OpenExport).await? else {
            return unexpected();
        };
        let generation = format!("{:015}-{export:x}", time.get());
        let mut copy = PartitionCopy { generation, base: last, last, ..PartitionCopy::default() };
        loop {
            let index = copy.store.count;
            match self.read(ReplicaRead::Chunk { export, index }).await? {
                BackupResponse::Bytes(chunk) => copy.store.add(
                    self.repository.put(&copy.chunk_path(self.partition, index), &chunk).await?,
                ),
                BackupResponse::Missing => return Ok(copy),
                _ => return unexpected(),
            }
        }
    }
}

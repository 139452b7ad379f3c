//! Deletes old restore points, and the generations that only they need.

use futures::TryStreamExt as _;
use stead_model::TimestampMs;

use crate::{
    collections_copy,
    error::BackupError,
    repository::Repository,
    restore_point::{RestorePoint, partition_directory},
};

/// How many of the oldest remaining points are read, besides the latest point. With one writer, the oldest point has the
/// oldest generations. But the points of a manual backup can lie between those of a continuous backup.
const COMPARED_POINTS: usize = 100;

/// Deletes the restore points before a time, unless there is no later point. Components are kept.
///
/// # Errors
/// If the storage fails. The remaining points are complete, and the next call continues.
pub async fn delete_points_before(
    repository: &Repository,
    time: TimestampMs,
) -> Result<(), BackupError> {
    let points = RestorePoint::list(repository).await?;
    let compared =
        points.range(time..).take(COMPARED_POINTS).chain(points.range(time..).next_back());
    let kept: Vec<RestorePoint> = repository
        .get_all(compared.copied().map(RestorePoint::path).collect())
        .try_collect()
        .await?;
    let Some(oldest) = kept.first() else { return Ok(()) };
    for expired in points.range(..time) {
        repository.delete(&RestorePoint::path(*expired)).await?;
    }
    for partition in oldest.partitions.keys().copied() {
        let needed = kept
            .iter()
            .filter_map(|point| point.partitions.get(&partition))
            .map(|copy| copy.generation.clone())
            .min();
        delete_generations(repository, &partition_directory(partition), needed).await?;
    }
    // If the oldest point has no collections, points that weren't read may have the oldest generation.
    let copies = kept.iter().filter_map(|point| point.collections.as_ref());
    let needed = copies.map(|copy| copy.generation.clone()).min();
    let needed = needed.filter(|_| oldest.collections.is_some());
    delete_generations(repository, collections_copy::DIRECTORY, needed).await
}

async fn delete_generations(
    repository: &Repository,
    directory: &str,
    before: Option<String>,
) -> Result<(), BackupError> {
    let Some(before) = before else { return Ok(()) };
    for generation in repository.list(directory).await?.range(..before) {
        repository.delete_directory(&format!("{directory}/{generation}")).await?;
    }
    Ok(())
}

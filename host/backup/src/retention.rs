//! Deletes old restore points, and the generations that only they need.

use stead_model::TimestampMs;

use crate::{
    error::BackupError,
    repository::Repository,
    restore_point::{RestorePoint, partition_directory},
};

/// Deletes the restore points before a time, unless there is no later point. Components are kept.
///
/// # Errors
/// If the storage fails. The remaining points are complete, and the next call continues.
pub async fn delete_points_before(
    repository: &Repository,
    time: TimestampMs,
) -> Result<(), BackupError> {
    let points = RestorePoint::list(repository).await?;
    let Some(oldest_kept) = points.range(time..).next() else { return Ok(()) };
    let oldest_kept: RestorePoint = repository.get(&RestorePoint::path(*oldest_kept)).await?;
    for expired in points.range(..time) {
        repository.delete(&RestorePoint::path(*expired)).await?;
    }
    for (partition, copy) in oldest_kept.partitions {
        let directory = partition_directory(partition);
        for generation in repository.list(&directory).await?.range(..copy.generation) {
            repository.delete_directory(&format!("{directory}/{generation}")).await?;
        }
    }
    Ok(())
}

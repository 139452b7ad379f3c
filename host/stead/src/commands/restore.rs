//! `stead restore`: creates the first node of a new cluster from a backup.

use bytes::Bytes;
use futures::TryStreamExt as _;
use serde_json::json;
use stead_backup::{PartitionCopy, Repository, RestorePoint, component_path};
use stead_config::{BackupSection, NodeConfig};
use stead_model::{FormatLevel, PartitionId, TimestampMs, format_timestamp, parse_timestamp};
use stead_node::JournalOptions;
use stead_server::{Restore, RestoreError};
use stead_terminal::{CliError, Screen, count_bar, format_bytes};

use super::{backup_failure::BackupFailure, node::NodeFlags};

/// Restore a backup into the data directory of a new node.
///
/// Run it with the settings of that node, and then start or restart the node. With cluster.enabled, it is the first node
/// of a new cluster, which any number of new nodes can join.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A directory, or s3://BUCKET/PREFIX
    from: String,
    /// Use the last restore point up to this time, as in 2026-12-24T18:00:00Z [default: the latest]
    #[arg(long, value_name = "TIME", value_parser = parse_timestamp)]
    at: Option<TimestampMs>,
    /// Only list the restore points
    #[arg(long, conflicts_with = "at")]
    list: bool,
    #[command(flatten)]
    node: NodeFlags,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Lists the restore points, or restores one.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let (screen, settings) =
        (Screen::new(args.json), stead_config::load(&args.node.config_sources())?.settings);
    if !args.from.contains("://") && !std::path::Path::new(&args.from).is_dir() {
        return Err(BackupFailure::from(stead_backup::BackupError::NoRestorePoint).into());
    }
    let repository = Repository::open(&args.from, settings.section::<BackupSection>().key.as_ref())
        .map_err(BackupFailure::from)?;
    repository.warnings.iter().for_each(|warning| screen.warning(warning));
    if args.list {
        let points = RestorePoint::list(&repository).await.map_err(BackupFailure::from)?;
        let times: Vec<_> = points.into_iter().map(format_timestamp).collect();
        return if args.json {
            screen.json(&json!(times))
        } else {
            times.iter().try_for_each(|time| screen.line(time))
        };
    }
    let config = NodeConfig::from_settings(&settings);
    let point = RestorePoint::latest(&repository, args.at).await.map_err(BackupFailure::from)?;
    check(&point, &config)?;
    restore(&repository, &point, &config, &screen).await?;
    let (time, bytes) = (format_timestamp(point.time), repository.transferred_bytes());
    if args.json {
        return screen.json(&json!({"time": time, "read-bytes": bytes}));
    }
    screen.line(format_args!(
        "restored the state of {time} ({}) into {}",
        format_bytes(bytes),
        config.node.data.display()
    ))?;
    screen.line(match config.cluster.enabled {
        true => "start or restart this node; new nodes then join its cluster",
        false => "start this node; it runs alone, because cluster.enabled is false",
    })
}

fn check(point: &RestorePoint, config: &NodeConfig) -> Result<(), CliError> {
    if point.level > FormatLevel::LATEST {
        return Err(CliError::failed(format!(
            "the backup has format level {}, which needs a newer program",
            point.level.0
        )));
    }
    if !point.partitions.keys().copied().eq(config.partitions().all_and_metadata()) {
        let count = point.partitions.len().saturating_sub(1);
        return Err(CliError::usage(format!(
            "the backup has {count} partitions, and node.partitions is {}",
            config.node.partitions
        ))
        .hint(format!("set node.partitions={count} on all nodes")));
    }
    Ok(())
}

async fn restore(
    repository: &Repository,
    point: &RestorePoint,
    config: &NodeConfig,
    screen: &Screen,
) -> Result<(), BackupFailure> {
    stead_server::make_new_files_private();
    stead_server::raise_open_files_limit();
    let options = JournalOptions {
        partitions: config.partitions(),
        segment_bytes: config.journal.segment_size.0,
        ..JournalOptions::default()
    };
    let mut restore = Restore::begin(&config.node.data, options)?;
    let progress = count_bar(screen, point.partitions.len() as u64, "restoring partitions");
    for hash in &point.components {
        restore
            .components
            .put(&repository.get::<Bytes>(&component_path(*hash)).await?)
            .map_err(RestoreError::from)?;
    }
    for (partition, copy) in &point.partitions {
        restore_partition(repository, &restore, *partition, copy).await?;
        progress.advance(1);
    }
    if let Some(copy) = &point.collections {
        let mut parts = repository.get_all::<Bytes>(copy.paths(repository).await?);
        while let Some(part) = parts.try_next().await? {
            restore.add_to_collections(&part)?;
        }
    }
    Ok(restore.finish(config.cluster.enabled)?)
}

async fn restore_partition(
    repository: &Repository,
    restore: &Restore,
    partition: PartitionId,
    copy: &PartitionCopy,
) -> Result<(), BackupFailure> {
    let mut import = restore.journal.import_store(partition).map_err(RestoreError::from)?;
    let mut chunks = repository.get_all::<Bytes>(copy.chunk_paths(partition).collect());
    while let Some(chunk) = chunks.try_next().await? {
        import.push_chunk(&chunk).map_err(RestoreError::from)?;
    }
    restore.journal.install_store(partition, import).map_err(RestoreError::from)?;
    let mut log = repository.get_all::<Vec<Bytes>>(copy.log_paths(repository, partition).await?);
    while let Some(entries) = log.try_next().await? {
        restore.apply(partition, &entries)?;
    }
    Ok(())
}

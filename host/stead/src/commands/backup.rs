//! `stead backup`: copies a running cluster to a directory or to object storage.

use std::time::{Duration, Instant};

use http::{HeaderValue, Method};
use serde_json::json;
use stead_api::{BackupRequest, BackupResponse};
use stead_backup::{BackupSource, BackupWriter, Repository, RestorePoint, delete_points_before};
use stead_client::{Client, Request};
use stead_config::{BackupSection, ConfigSources, duration};
use stead_model::{TimestampMs, format_timestamp};
use stead_terminal::{CliError, ExitCode, Progress, format_bytes, spinner};

use super::backup_failure::BackupFailure;
use crate::client_flags::{ClientFlags, Session};

const ACTION: &str = "backing up";
/// All attempts together take longer than a failover.
const ATTEMPTS_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How often a continuous backup checks that its earlier objects still exist.
const REOPEN_INTERVAL: Duration = Duration::from_secs(300);
const RETENTION_INTERVAL: Duration = Duration::from_secs(3_600);
/// A continuous backup ends when it has failed for this long, so that its supervisor notices.
const FAILING_MAX: Duration = Duration::from_secs(300);

/// Back up a running cluster.
///
/// Adds a restore point to the location, and copies only what is new if possible. STEAD_BACKUP_KEY encrypts the backup.
/// Object storage is configured by AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A directory, or s3://BUCKET/PREFIX
    to: String,
    /// Keep running, and add a restore point at this interval
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    every: Option<Duration>,
    /// Delete restore points that are older than this [default: keep all]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    keep: Option<Duration>,
    /// Copy everything, not only what is new
    #[arg(long)]
    full: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Writes one restore point, or one in each interval.
pub async fn run(args: &Args) -> Result<(), CliError> {
    if args.every.is_some_and(|every| every < Duration::from_secs(1)) {
        return Err(CliError::usage(
            "--every must be at least 1s, because each backup pauses messages briefly",
        ));
    }
    stead_server::make_new_files_private();
    let loaded =
        stead_config::load(&ConfigSources::from_process(args.client.config.clone(), Vec::new()))?;
    let repository =
        &Repository::open(&args.to, loaded.settings.section::<BackupSection>().key.as_ref())
            .map_err(BackupFailure::from)?;
    let session = args.client.open()?;
    repository.warnings.iter().for_each(|warning| session.screen.warning(warning));
    let writer = BackupWriter::open(repository, args.full).await.map_err(BackupFailure::from)?;
    let mut backup = Backup {
        session,
        repository,
        writer,
        keep: args.keep,
        retention_due: Instant::now(),
        opened_at: Instant::now(),
    };
    backup.add_point().await?;
    let Some(every) = args.every else { return Ok(()) };
    let (mut delay, mut failing_since) = (every, None);
    loop {
        tokio::time::sleep(delay).await;
        let start = Instant::now();
        match backup.add_point().await {
            Ok(()) => (delay, failing_since) = (every.saturating_sub(start.elapsed()), None),
            Err(error)
                if is_permanent(&error)
                    || failing_since.get_or_insert(start).elapsed() >= FAILING_MAX =>
            {
                return Err(error);
            }
            Err(error) => {
                backup.session.screen.warning(format_args!("{}; trying again", error.message));
                delay = every.min(RETRY_DELAY * ATTEMPTS_MAX);
            }
        }
    }
}

fn is_permanent(error: &CliError) -> bool {
    error.broken_pipe || matches!(error.exit_code, ExitCode::Usage | ExitCode::Unauthorized)
}

struct Backup<'a> {
    session: Session,
    repository: &'a Repository,
    writer: BackupWriter<'a>,
    keep: Option<Duration>,
    retention_due: Instant,
    opened_at: Instant,
}

impl Backup<'_> {
    async fn add_point(&mut self) -> Result<(), CliError> {
        if self.opened_at.elapsed() >= REOPEN_INTERVAL {
            self.writer =
                BackupWriter::open(self.repository, false).await.map_err(BackupFailure::from)?;
            self.opened_at = Instant::now();
        }
        let (start, before) = (Instant::now(), self.repository.transferred_bytes());
        let point = self.write_with_retries().await?;
        let (time, written, screen) = (
            format_timestamp(point.time),
            self.repository.transferred_bytes() - before,
            &self.session.screen,
        );
        let encryption = if self.repository.is_encrypted() { "encrypted" } else { "not encrypted" };
        match screen.json {
            true => screen.json(&json!({"time": time, "written-bytes": written, "duration-ms": duration::as_ms(start.elapsed())}))?,
            false => screen.line(format_args!("restore point {time}: wrote {} ({encryption}) in {:.1} s", format_bytes(written), start.elapsed().as_secs_f64()))?,
        }
        if let Some(keep) = self.keep
            && Instant::now() >= self.retention_due
        {
            self.retention_due = Instant::now() + RETENTION_INTERVAL.min(keep);
            let before = TimestampMs(point.time.get().saturating_sub(duration::as_ms(keep)));
            if let Err(error) = delete_points_before(self.repository, before).await {
                screen.warning(format_args!("old restore points were not deleted: {error}"));
            }
        }
        Ok(())
    }

    async fn write_with_retries(&mut self) -> Result<RestorePoint, BackupFailure> {
        let source = AdminSource {
            admin: &self.session.admin,
            progress: spinner(&self.session.screen, ACTION),
        };
        for _ in 1..ATTEMPTS_MAX {
            match self.writer.write_point(&source).await {
                Err(BackupFailure(error))
                    if matches!(
                        error.exit_code,
                        ExitCode::Unavailable | ExitCode::OutcomeUnknown
                    ) =>
                {
                    tokio::time::sleep(RETRY_DELAY).await
                }
                written => return written,
            }
        }
        self.writer.write_point(&source).await
    }
}

struct AdminSource<'a> {
    admin: &'a Client,
    progress: Progress,
}

impl BackupSource for AdminSource<'_> {
    type Error = BackupFailure;

    async fn call(&self, request: BackupRequest) -> Result<BackupResponse, BackupFailure> {
        if let BackupRequest::Replica(_, partition, _) = &request {
            self.progress.set_message(format!("{ACTION} partition {partition}"));
        }
        let body = postcard::to_stdvec(&request).expect("plain data can be encoded");
        let request = Request::new(Method::POST, "/backup")
            .body(HeaderValue::from_static("application/octet-stream"), body);
        postcard::from_bytes(&self.admin.send(ACTION, request).await?.body).map_err(|_| {
            CliError::failed(
                "the node's response can't be decoded; use `stead` of the node's version",
            )
            .into()
        })
    }
}

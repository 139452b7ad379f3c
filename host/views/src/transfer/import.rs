//! Fetches the database of a view from another node.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use rusqlite::Connection;
use stead_model::{NodeId, SequenceNumber, ViewName};
use tokio::time::Instant;

use super::{CopyPart, CopyRequest, CopySource};

/// How long a node may take to prepare a transfer, including the wait for other transfers.
const PENDING_TIMEOUT: Duration = Duration::from_secs(1_800);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often all nodes are tried, if some of them fail.
const ROUNDS_MAX: u32 = 10;
const ROUND_DELAY: Duration = Duration::from_secs(1);

type TransferError = Box<dyn std::error::Error + Send + Sync>;

/// The transfer of one view to this node.
pub struct Import {
    pub source: Arc<dyn CopySource>,
    pub view: ViewName,
    pub version: SequenceNumber,
}

impl Import {
    /// Creates the database from another node's copy. Creates nothing if no node can send one.
    pub async fn run(&self, database: &Path) {
        let mut incoming = database.as_os_str().to_owned();
        incoming.push("-incoming");
        let (view, incoming) = (&self.view, PathBuf::from(incoming));
        for round in 1..=ROUNDS_MAX {
            let mut failure = None;
            for node in self.source.nodes() {
                match self.fetch(node, &incoming, database).await {
                    Ok(true) => {
                        return tracing::info!(%view, from = %node.short(), "copied a view");
                    }
                    Ok(false) => {}
                    Err(error) => failure = Some(format!("node {}: {error}", node.short())),
                }
                let _ = fs::remove_file(&incoming);
            }
            match failure {
                None => return,
                Some(_) if round < ROUNDS_MAX => tokio::time::sleep(ROUND_DELAY).await,
                Some(reason) => tracing::warn!(
                    %view, reason,
                    "a view can't be copied; it is built from the events that retention has left"
                ),
            }
        }
    }

    /// Returns false if the node has no copy.
    async fn fetch(
        &self,
        node: NodeId,
        incoming: &Path,
        database: &Path,
    ) -> Result<bool, TransferError> {
        let (started, mut offset) = (Instant::now(), 0);
        loop {
            let request = CopyRequest { view: self.view.clone(), version: self.version, offset };
            let (bytes, total_bytes) = match self.source.request(node, request).await {
                CopyPart::Absent => return Ok(false),
                CopyPart::Failed(reason) => return Err(reason.into()),
                CopyPart::Pending if offset == 0 && started.elapsed() < PENDING_TIMEOUT => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                CopyPart::Bytes { bytes, total_bytes } if !bytes.is_empty() => (bytes, total_bytes),
                CopyPart::Pending | CopyPart::Bytes { .. } => return Err("it has stalled".into()),
            };
            let (is_first, incoming, database) =
                (offset == 0, incoming.to_owned(), database.to_owned());
            offset += bytes.len() as u64;
            let is_last = offset >= total_bytes;
            let store = move || {
                let file = append(&incoming, &bytes, is_first)?;
                if is_last { install(&file, &incoming, &database) } else { Ok(()) }
            };
            tokio::task::spawn_blocking(store).await??;
            if is_last {
                return Ok(true);
            }
        }
    }
}

fn append(path: &Path, bytes: &[u8], is_first: bool) -> std::io::Result<File> {
    if is_first && let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut file =
        if is_first { File::create(path)? } else { File::options().append(true).open(path)? };
    file.write_all(bytes)?;
    Ok(file)
}

/// The copy answers queries only when it has caught up with the feeds.
fn install(file: &File, incoming: &Path, database: &Path) -> Result<(), TransferError> {
    Connection::open(incoming)?.execute("update stead_view set is_complete = 0", [])?;
    file.sync_all()?;
    Ok(fs::rename(incoming, database)?)
}

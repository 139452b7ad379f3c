//! Writes a consistent snapshot of a view's database, and returns it in parts.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use parking_lot::Mutex;
use rusqlite::{Connection, OpenFlags};
use stead_model::{NodeId, ViewName};
use tokio::time::Instant;

use super::{CopyPart, CopyRequest};

const PART_BYTES: u64 = 512 << 10;
/// Each snapshot takes as much disk space as its view. Further transfers wait.
const EXPORTS_MAX: usize = 3;
/// A snapshot is dropped when its receiver hasn't asked for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

type Key = (NodeId, ViewName);
type Snapshot = Arc<OnceLock<Result<File, String>>>;

/// The transfers that this node sends.
#[derive(Default)]
pub struct Exports {
    /// The snapshots by receiver and view, and when each was last asked for.
    snapshots: Mutex<BTreeMap<Key, (Snapshot, Instant)>>,
    /// Held while a snapshot is written.
    writing: Mutex<()>,
}

impl Exports {
    /// Responds to a node. `database` is the file of the requested copy.
    pub async fn part(
        self: &Arc<Self>,
        to: NodeId,
        request: CopyRequest,
        database: &Path,
    ) -> CopyPart {
        let (key, offset) = ((to, request.view), request.offset);
        let Some(snapshot) = self.snapshot(&key, offset == 0, database) else {
            return if offset == 0 {
                CopyPart::Pending
            } else {
                CopyPart::Failed("it has expired".into())
            };
        };
        let read = tokio::task::spawn_blocking(move || match snapshot.get() {
            None => CopyPart::Pending,
            Some(Err(reason)) => CopyPart::Failed(reason.clone()),
            Some(Ok(file)) => {
                read(file, offset).unwrap_or_else(|error| CopyPart::Failed(error.to_string()))
            }
        });
        let part = read.await.unwrap_or_else(|error| CopyPart::Failed(error.to_string()));
        let has_more = match &part {
            CopyPart::Pending => true,
            CopyPart::Bytes { total_bytes, .. } => offset.saturating_add(PART_BYTES) < *total_bytes,
            CopyPart::Absent | CopyPart::Failed(_) => false,
        };
        if !has_more {
            self.snapshots.lock().remove(&key);
        }
        part
    }

    /// The snapshot of a transfer. At the transfer's start it is created, if there is room.
    fn snapshot(self: &Arc<Self>, key: &Key, is_start: bool, database: &Path) -> Option<Snapshot> {
        let mut snapshots = self.snapshots.lock();
        if let Some((snapshot, asked_at)) = snapshots.get_mut(key) {
            *asked_at = Instant::now();
            return Some(Arc::clone(snapshot));
        }
        if !is_start || snapshots.len() >= EXPORTS_MAX {
            return None;
        }
        let snapshot = Snapshot::default();
        snapshots.insert(key.clone(), (Arc::clone(&snapshot), Instant::now()));
        let (exports, written, database) =
            (Arc::clone(self), Arc::clone(&snapshot), database.to_owned());
        // Not on the runtime's threads: a stopping node must not wait for the snapshot.
        let writer =
            std::thread::Builder::new().name("stead-view-export".into()).spawn(move || {
                let _writing = exports.writing.lock();
                written.get_or_init(|| write(&database).map_err(|error| error.to_string()));
            });
        if let Err(error) = writer {
            snapshot.get_or_init(|| Err(error.to_string()));
        }
        tokio::spawn(Arc::clone(self).expire(key.clone()));
        Some(snapshot)
    }

    async fn expire(self: Arc<Self>, key: Key) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT).await;
            let mut snapshots = self.snapshots.lock();
            if snapshots.get(&key).is_none_or(|(_, asked_at)| asked_at.elapsed() >= IDLE_TIMEOUT) {
                snapshots.remove(&key);
                return;
            }
        }
    }
}

/// Writes the snapshot into a file without a name. `vacuum into` keeps the row ids, unlike `vacuum`.
fn write(database: &Path) -> Result<File, Box<dyn std::error::Error>> {
    let mut path = database.as_os_str().to_owned();
    path.push("-export");
    let path = PathBuf::from(path);
    // A crash may have left the file.
    let _ = fs::remove_file(&path);
    let connection = Connection::open_with_flags(database, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let written =
        connection.execute("vacuum into ?", [path.to_str().ok_or("the path is not UTF-8")?]);
    let file = File::open(&path);
    let _ = fs::remove_file(&path);
    written?;
    Ok(file?)
}

fn read(file: &File, offset: u64) -> std::io::Result<CopyPart> {
    let total_bytes = file.metadata()?.len();
    let mut bytes = vec![0; total_bytes.saturating_sub(offset).min(PART_BYTES) as usize];
    file.read_exact_at(&mut bytes, offset)?;
    Ok(CopyPart::Bytes { bytes: bytes.into(), total_bytes })
}

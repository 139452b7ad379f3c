//! Ends the drain that a node began itself, if the node returns with its disk.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use stead_node::ActorGuests;

use crate::{core::Core, operations::node_details::Phase};

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// A file that marks the drain of this node as its own. An operator's drain outlives restarts.
#[derive(Clone)]
pub struct OwnDrain {
    marker: PathBuf,
}

impl OwnDrain {
    pub fn of(directory: &Path) -> Self {
        Self { marker: directory.join("handing-over") }
    }

    pub fn mark(&self) -> io::Result<()> {
        std::fs::write(&self.marker, "")
    }

    pub fn is_marked(&self) -> bool {
        self.marker.exists()
    }

    /// Cancels the drain of an earlier process. Returns when that is done, or this process leaves, too.
    pub async fn cancel<G: ActorGuests>(&self, core: &Core<G>) {
        let is_staying = || core.details.phase() == Phase::Staying;
        while self.is_marked() && is_staying() {
            if core.cancel_drain(core.rpc().own_id()).await.is_ok() && is_staying() {
                if let Err(error) = std::fs::remove_file(&self.marker) {
                    tracing::warn!(%error, path = ?self.marker, "a file could not be removed");
                }
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

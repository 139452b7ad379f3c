//! What a node must have loaded before it can serve the partitions that it leads.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use stead_collections::Collections;

use crate::metadata::type_sync::TypeSync;

/// How often a node checks that it still has the collections.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The deployed types, and the collections that their entities read and update.
pub struct LeaderPrerequisites {
    pub types: Arc<TypeSync>,
    pub collections: Arc<OnceLock<Arc<Collections>>>,
}

impl LeaderPrerequisites {
    /// Whether the node has all of it.
    pub fn are_met(&self) -> bool {
        let is_usable = |copy: &Arc<Collections>| !copy.is_loading() && copy.failure().is_none();
        self.types.is_synced() && self.collections.get().is_none_or(is_usable)
    }

    /// Waits until the node lacks something, however long that takes.
    pub async fn wait_until_unmet(&self) {
        while self.are_met() {
            let _ = tokio::time::timeout(POLL_INTERVAL, self.types.wait_until_unsynced()).await;
        }
    }
}

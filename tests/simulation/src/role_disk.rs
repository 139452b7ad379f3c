//! The role of a node in a pair of clusters, on its machine's disk.

use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicBool, Ordering},
};

use stead_cluster::{RoleStorage, RoleStorageError};

/// One value that survives crashes.
#[derive(Default)]
pub struct RoleDisk {
    value: Mutex<Option<Vec<u8>>>,
    has_changed: AtomicBool,
}

impl RoleDisk {
    /// Whether the node's role or cut may have changed since the last call. A node stores each change.
    pub fn take_change(&self) -> bool {
        self.has_changed.swap(false, Ordering::Relaxed)
    }

    /// A node has taken up the stored role.
    pub fn mark_changed(&self) {
        self.has_changed.store(true, Ordering::Relaxed);
    }
}

impl RoleStorage for RoleDisk {
    fn load(&self) -> Result<Option<Vec<u8>>, RoleStorageError> {
        Ok(self.value.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }

    fn store(&self, bytes: &[u8]) -> Result<(), RoleStorageError> {
        *self.value.lock().unwrap_or_else(PoisonError::into_inner) = Some(bytes.to_vec());
        self.mark_changed();
        Ok(())
    }
}

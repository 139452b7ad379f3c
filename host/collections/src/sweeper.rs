//! Removes what has expired or is no longer needed.

use std::{sync::Arc, time::Duration};

use stead_crdt::Sweep;

use crate::{Collections, blocking::run_blocking, replica::Work};

/// The pause between two sweeps, and its growth for each key that a sweep examines. So sweeps take a few percent of a core.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_PER_KEY: Duration = Duration::from_micros(10);
/// The most keys that one sweep removes. If there are more, the next sweep follows at once.
const KEYS_MAX: usize = 200_000;
/// The keys in one commit, which callers may have to wait for.
const KEYS_AT_ONCE: usize = 500;

impl Collections {
    /// Sweeps for ever.
    pub(crate) async fn sweep(&self) {
        loop {
            let size = u32::try_from(self.published().state().sweep_size()).unwrap_or(u32::MAX);
            tokio::time::sleep(INTERVAL_MIN.max(INTERVAL_PER_KEY * size)).await;
            while self.sweep_once().await >= KEYS_MAX {}
        }
    }

    /// Returns the number of swept keys.
    async fn sweep_once(&self) -> usize {
        let published = self.published();
        if !self.may_write(&published) || published.state().sweep_size() == 0 {
            return 0;
        }
        let is_in_charge = self
            .peers
            .lock()
            .members(published.roster())
            .all(|(node, peer)| self.own_id < node || !peer.responds());
        let (writer_id, now_ms) = (self.writer_id(published.reloads), self.cluster.now_ms());
        let keys: Vec<_> = run_blocking(move || {
            let keys = published.state().keys_to_sweep(Sweep { writer_id, now_ms, is_in_charge });
            keys.take(KEYS_MAX).map(|(name, key)| (Arc::clone(name), Arc::clone(key))).collect()
        })
        .await;
        for keys in keys.chunks(KEYS_AT_ONCE) {
            if !self.submit(Work::Sweep { keys: keys.to_vec(), is_in_charge }).await {
                return 0;
            }
        }
        keys.len()
    }
}

//! A simulated disk.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use stead_collections::{Commit, Row, Storage, StorageError, UnsentUpdates};

pub(crate) type Rows = BTreeMap<Row, Vec<u8>>;

/// The disk as one process sees it. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<Drive>>);

#[derive(Default)]
struct Drive {
    rows: Rows,
    power_loss: Option<PowerLoss>,
    is_off: bool,
    unsent_keys: Vec<String>,
}

pub(crate) struct PowerLoss {
    /// The commits that still succeed.
    pub commits_left: u64,
    /// Whether the interrupted commit is on the disk.
    pub is_written: bool,
}

impl Disk {
    pub fn new(rows: Rows) -> Self {
        Self(Arc::new(Drive { rows, ..Drive::default() }.into()))
    }

    pub fn rows(&self) -> Rows {
        self.0.lock().rows.clone()
    }

    pub fn bytes(&self) -> usize {
        self.0.lock().rows.values().map(Vec::len).sum()
    }

    /// The keys that the process has saved for the operator.
    pub fn unsent_keys(&self) -> Vec<String> {
        self.0.lock().unsent_keys.clone()
    }

    pub fn plan(&self, power_loss: PowerLoss) {
        self.0.lock().power_loss = Some(power_loss);
    }

    pub fn is_off(&self) -> bool {
        self.0.lock().is_off
    }

    /// Fails all further commits of the process. Returns the disk for the next process.
    pub fn detach(&self) -> Self {
        let mut drive = self.0.lock();
        drive.is_off = true;
        Self::new(std::mem::take(&mut drive.rows))
    }
}

impl Storage for Disk {
    fn get(&self, row: Row) -> Result<Option<Vec<u8>>, StorageError> {
        Ok(self.0.lock().rows.get(&row).cloned())
    }

    fn commit(&mut self, Commit { puts, removals }: Commit) -> Result<(), StorageError> {
        let drive = &mut *self.0.lock();
        let mut is_written = !drive.is_off;
        match &mut drive.power_loss {
            Some(loss) if loss.commits_left > 0 => loss.commits_left -= 1,
            Some(loss) => (drive.is_off, is_written) = (true, is_written && loss.is_written),
            None => {}
        }
        if is_written {
            drive.rows.extend(puts);
            removals
                .into_iter()
                .for_each(|rows| drive.rows.extract_if(rows, |_, _| true).for_each(drop));
        }
        if drive.is_off { Err(StorageError::Io("no power".into())) } else { Ok(()) }
    }

    fn keep_unsent(&mut self, unsent: &UnsentUpdates<'_>) -> Result<(), StorageError> {
        let keys = unsent.state.keys_changed_since(unsent.confirmed);
        self.0.lock().unsent_keys.extend(keys.map(|(_, key)| key.into()));
        Ok(())
    }
}

//! A disk in memory for tests. It distinguishes live from durable data and injects faults.
//!
//! Every change is a *write point*: a write, a change of length, a sync, a created, renamed or
//! removed name. A test runs once to count the write points, and then once more for each of them
//! with a power loss exactly there.

mod faults;
mod file;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};

use faults::Faults;
use file::FileState;
use parking_lot::{Mutex, MutexGuard};
use stead_model::Random;

use super::{Disk, DiskFile, DiskLock};

/// A disk in memory. Clones share the same disk.
#[derive(Debug, Clone)]
pub struct SimDisk {
    shared: Arc<Mutex<State>>,
    /// The machine's boot that this handle belongs to. Handles of earlier boots fail.
    boot: u64,
}

/// Which unsynced writes survive a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsyncedWrites {
    /// None.
    Lost,
    /// All.
    Kept,
    /// Chosen by a seed: a write survives, is lost, or survives in some of its sectors.
    Random(u64),
}

#[derive(Debug, Default)]
struct State {
    files: BTreeMap<u64, FileState>,
    next_file: u64,
    names: BTreeMap<String, u64>,
    durable_names: BTreeMap<String, u64>,
    /// Unsynced changes of names, in order.
    pending_names: Vec<NameChange>,
    locks: BTreeSet<String>,
    faults: Faults,
    boot: u64,
}

#[derive(Debug, Clone)]
enum NameChange {
    Set(String, u64),
    Remove(String),
    Rename(String, String),
}

impl NameChange {
    fn dir(&self) -> &str {
        let (Self::Set(path, _) | Self::Remove(path) | Self::Rename(path, _)) = self;
        dir_of(path)
    }

    fn apply(self, names: &mut BTreeMap<String, u64>) {
        match self {
            Self::Set(path, id) => {
                names.insert(path, id);
            }
            Self::Remove(path) => {
                names.remove(&path);
            }
            Self::Rename(from, to) => {
                if let Some(id) = names.remove(&from) {
                    names.insert(to, id);
                }
            }
        }
    }
}

fn dir_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(dir, _)| dir)
}

impl Default for SimDisk {
    fn default() -> Self {
        Self::new()
    }
}

impl SimDisk {
    /// An empty disk without faults.
    #[must_use]
    pub fn new() -> Self {
        Self { shared: Arc::default(), boot: 0 }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.lock()
    }

    /// The state, unless the machine has lost power or was restarted.
    fn running(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.state();
        if state.boot != self.boot || state.faults.power_is_off() {
            return Err(io::Error::other("the power is off"));
        }
        Ok(state)
    }

    /// The number of write points so far.
    #[must_use]
    pub fn write_points(&self) -> u64 {
        self.state().faults.write_points
    }

    /// The number of injected faults so far.
    #[must_use]
    pub fn faults_injected(&self) -> u64 {
        self.state().faults.injected
    }

    /// Loses power after this many more write points. The write at that point may or may not
    /// survive; all later operations fail.
    pub fn lose_power_after(&self, write_points: u64) {
        let mut state = self.state();
        state.faults.power_lost_at = Some(state.faults.write_points + write_points);
    }

    /// Whether the power is off.
    #[must_use]
    pub fn power_is_off(&self) -> bool {
        self.state().faults.power_is_off()
    }

    /// After this many more write points, every sync fails for files whose path begins with
    /// `prefix`.
    pub fn fail_sync_after(&self, write_points: u64, prefix: &str) {
        let mut state = self.state();
        state.faults.syncs_fail_from =
            Some((state.faults.write_points + write_points, prefix.to_owned()));
    }

    /// Makes syncs of files whose path begins with `prefix` hang until [`Self::heal`], or until the
    /// machine restarts.
    pub fn hang_syncs(&self, prefix: &str) {
        self.state().faults.hanging_syncs = Some(prefix.to_owned());
    }

    fn wait_while_hanging(&self, path: &str) {
        while self.state().faults.is_hanging(path) {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Fills the disk after this many more write points. Writes into allocated space still succeed.
    pub fn fill_after(&self, write_points: u64) {
        let mut state = self.state();
        state.faults.fills_at = Some(state.faults.write_points + write_points);
    }

    /// Makes every sync succeed without an effect: a broken disk, by which tests prove that they
    /// would notice one.
    pub fn ignore_syncs(&self, ignore: bool) {
        self.state().faults.syncs_ignored = ignore;
    }

    /// Ends all faults.
    pub fn heal(&self) {
        let mut state = self.state();
        let (write_points, injected) = (state.faults.write_points, state.faults.injected);
        state.faults = Faults { write_points, injected, ..Faults::default() };
    }

    /// Restarts the machine after a power loss. Unsynced writes survive as `unsynced` says. Handles
    /// from before fail. All faults end.
    #[must_use]
    pub fn restart_after_power_loss(&self, unsynced: UnsyncedWrites) -> Self {
        let mut state = self.state();
        state.lose_power(unsynced);
        self.reboot(state)
    }

    /// Restarts the process after a kill. The operating system has all writes, synced or not.
    #[must_use]
    pub fn restart_after_kill(&self) -> Self {
        self.reboot(self.state())
    }

    fn reboot(&self, mut state: MutexGuard<'_, State>) -> Self {
        state.boot += 1;
        state.locks.clear();
        let (write_points, injected) = (state.faults.write_points, state.faults.injected);
        state.faults = Faults { write_points, injected, ..Faults::default() };
        Self { shared: Arc::clone(&self.shared), boot: state.boot }
    }

    /// An independent copy of the disk, with all data durable.
    #[must_use]
    pub fn fork(&self) -> Self {
        let state = self.state();
        let fork = Self::new();
        {
            let mut target = fork.state();
            for (path, id) in &state.names {
                let file = state.files.get(id).expect("every name has a file");
                let id = target.next_file;
                target.next_file += 1;
                target.files.insert(id, FileState::durable(file.live().to_vec()));
                target.names.insert(path.clone(), id);
                target.durable_names.insert(path.clone(), id);
            }
        }
        fork
    }

    /// The paths of all files.
    #[must_use]
    pub fn paths(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    /// A file's live contents.
    #[must_use]
    pub fn contents(&self, path: &str) -> Option<Vec<u8>> {
        let state = self.state();
        Some(state.files.get(state.names.get(path)?)?.live().to_vec())
    }

    /// Stores a file durably.
    pub fn put(&self, path: &str, bytes: Vec<u8>) {
        let mut state = self.state();
        let id = state.next_file;
        state.next_file += 1;
        state.files.insert(id, FileState::durable(bytes));
        state.names.insert(path.to_owned(), id);
        state.durable_names.insert(path.to_owned(), id);
    }

    /// Flips a bit of a file durably. Returns whether the file has that bit.
    pub fn flip_bit(&self, path: &str, bit: u64) -> bool {
        let mut state = self.state();
        let Some(id) = state.names.get(path).copied() else { return false };
        state.files.get_mut(&id).is_some_and(|file| file.flip(bit))
    }
}

impl State {
    fn used(&self) -> u64 {
        let ids: BTreeSet<u64> = self.names.values().copied().collect();
        ids.iter().filter_map(|id| self.files.get(id)).map(FileState::used).sum()
    }

    /// The space that is left.
    fn free_bytes(&mut self) -> u64 {
        if !self.faults.is_limited() {
            return u64::MAX;
        }
        let used = self.used();
        self.faults.free_bytes(used)
    }

    fn change_name(&mut self, change: NameChange) {
        change.clone().apply(&mut self.names);
        self.pending_names.push(change);
    }

    fn lose_power(&mut self, unsynced: UnsyncedWrites) {
        let mut random = Random::new(match unsynced {
            UnsyncedWrites::Lost | UnsyncedWrites::Kept => 0,
            UnsyncedWrites::Random(seed) => seed,
        });
        let mut pending = std::mem::take(&mut self.pending_names);
        // File systems keep the changes of one directory in order: the first ones survive.
        let dirs: BTreeSet<String> = pending.iter().map(|c| c.dir().to_owned()).collect();
        for dir in dirs {
            let of_dir: Vec<_> = pending.extract_if(.., |change| change.dir() == dir).collect();
            let kept = match unsynced {
                UnsyncedWrites::Lost => 0,
                UnsyncedWrites::Kept => of_dir.len(),
                UnsyncedWrites::Random(_) => random.below(of_dir.len() as u64 + 1) as usize,
            };
            for change in of_dir.into_iter().take(kept) {
                change.apply(&mut self.durable_names);
            }
        }
        self.names = self.durable_names.clone();
        let named: BTreeSet<u64> = self.names.values().copied().collect();
        self.files.retain(|id, _| named.contains(id));
        for file in self.files.values_mut() {
            file.lose_power(unsynced, &mut random);
        }
    }
}

impl Disk for SimDisk {
    fn make_dir(&self, _dir: &str) -> io::Result<()> {
        self.running().map(drop)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let state = self.running()?;
        let names = state.names.keys().filter(|path| dir_of(path) == dir);
        Ok(names.map(|path| path.rsplit('/').next().unwrap_or(path).to_owned()).collect())
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.running()?;
        let id = *state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile { disk: self.clone(), id, path: path.to_owned() }))
    }

    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.running()?;
        let power = state.faults.count_write_point();
        if state.free_bytes() == 0 {
            state.faults.injected += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        let id = state.next_file;
        state.next_file += 1;
        state.files.insert(id, FileState::default());
        state.change_name(NameChange::Set(path.to_owned(), id));
        power?;
        Ok(Arc::new(SimFile { disk: self.clone(), id, path: path.to_owned() }))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let mut state = self.running()?;
        if !state.names.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let power = state.faults.count_write_point();
        state.change_name(NameChange::Remove(path.to_owned()));
        power
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.running()?;
        if !state.names.contains_key(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let power = state.faults.count_write_point();
        state.change_name(NameChange::Rename(from.to_owned(), to.to_owned()));
        power
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.wait_while_hanging(dir);
        let mut state = self.running()?;
        state.faults.count_write_point()?;
        state.faults.sync(dir)?;
        if state.faults.syncs_ignored {
            return Ok(());
        }
        let of_dir: Vec<_> = state.pending_names.extract_if(.., |c| c.dir() == dir).collect();
        for change in of_dir {
            change.apply(&mut state.durable_names);
        }
        Ok(())
    }

    fn lock(&self, path: &str) -> io::Result<Option<Box<dyn DiskLock>>> {
        let mut state = self.running()?;
        if !state.locks.insert(path.to_owned()) {
            return Ok(None);
        }
        Ok(Some(Box::new(SimLock { disk: self.clone(), path: path.to_owned() })))
    }

    fn describe(&self, path: &str) -> String {
        path.to_owned()
    }
}

#[derive(Debug)]
struct SimLock {
    disk: SimDisk,
    path: String,
}

impl DiskLock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut state = self.disk.state();
        if state.boot == self.disk.boot {
            state.locks.remove(&self.path);
        }
    }
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    id: u64,
    path: String,
}

impl SimFile {
    fn with<T>(&self, f: impl FnOnce(&mut FileState) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.disk.running()?;
        f(state.files.get_mut(&self.id).ok_or(io::ErrorKind::NotFound)?)
    }

    /// One write point. The change is applied even if the power is lost at this point.
    fn change(&self, f: impl FnOnce(&mut FileState, u64) -> io::Result<()>) -> io::Result<()> {
        let mut state = self.disk.running()?;
        let power = state.faults.count_write_point();
        let free_bytes = state.free_bytes();
        let file = state.files.get_mut(&self.id).ok_or(io::ErrorKind::NotFound)?;
        let result = f(file, free_bytes);
        if result.is_err() {
            state.faults.injected += 1;
        }
        power.and(result)
    }
}

impl DiskFile for SimFile {
    fn len(&self) -> io::Result<u64> {
        self.with(|file| Ok(file.live().len() as u64))
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.with(|file| file.read(offset, buffer))
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.change(|file, free_bytes| file.write(offset, bytes, free_bytes))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|file, _| {
            file.set_len(len);
            Ok(())
        })
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.change(|file, free_bytes| file.allocate(len, free_bytes))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.wait_while_hanging(&self.path);
        let mut state = self.disk.running()?;
        state.faults.count_write_point()?;
        let outcome = state.faults.sync(&self.path);
        let ignored = state.faults.syncs_ignored;
        let file = state.files.get_mut(&self.id).ok_or(io::ErrorKind::NotFound)?;
        match outcome {
            Ok(()) if ignored => Ok(()),
            Ok(()) => {
                file.sync();
                Ok(())
            }
            Err(error) => {
                file.sync_failed();
                Err(error)
            }
        }
    }
}

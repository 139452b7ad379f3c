//! A continuous backup, whose requests reach any node.

use std::{sync::Arc, time::Duration};

use stead_collections::{BackupLoader, CollectionOptions, Collections};
use stead_crdt::State;
use stead_model::NodeId;
use tokio::time::Instant;

use crate::{disk::Disk, network::Access, world::World};

const TIMEOUT: Duration = Duration::from_secs(1);
/// The most parts in one step.
const PARTS_MAX: usize = 1_000;

pub(crate) struct Backup {
    world: Arc<World>,
    position: Vec<u8>,
    parts: Vec<Vec<u8>>,
}

impl Backup {
    pub fn new(world: Arc<World>) -> Self {
        Self { world, position: Vec::new(), parts: Vec::new() }
    }

    /// Brings the backup up to date, restores it, and checks the copy. `None` if a node doesn't serve a request.
    pub async fn update(&mut self) -> Option<State> {
        for _ in 0..PARTS_MAX {
            let collections = self.world.lock().any_process()?.collections;
            let Some(part) =
                collections.read_backup(&self.position, Instant::now() + TIMEOUT).await.ok()?
            else {
                (self.position, self.parts) = Default::default();
                return None;
            };
            self.position = part.position.into();
            self.parts.extend((!part.content.is_empty()).then(|| part.content.into()));
            if part.is_last {
                let state = self.restore();
                self.world.lock().ledger.check(&state);
                return Some(state);
            }
        }
        panic!("a backup ends");
    }

    fn restore(&self) -> State {
        let (mut loader, disk) = (BackupLoader::default(), Disk::default());
        self.parts.iter().try_for_each(|part| loader.push(part)).expect("a backup can be read");
        loader.finish(Box::new(disk.clone()), 1).expect("a backup can be restored");
        let access =
            Arc::new(Access { world: Arc::clone(&self.world), node: NodeId(0), process: 0 });
        let (collections, _) =
            Collections::open(Box::new(disk), access, CollectionOptions::default());
        collections.state().expect("a restored node has a copy")
    }
}

//! A node that writes while it is cut off, and returns after the others have given it up.

use std::time::Duration;

use stead_collections::{CollectionOptions, Write, WriteOrigin};
use stead_model::{Consistency, Random, UpdateAction};
use tokio::time::{Instant, sleep};

use crate::{
    callers::requirements,
    ledger::Place,
    run::{common_state, runtime, wait_until},
    world::{Process, World},
};

/// Counters that the ledger doesn't know.
const COLLECTION: &str = "visits";
const ABSENCE: Duration = Duration::from_secs(60);

/// What a cluster has after a node has returned.
#[derive(Debug, PartialEq, Eq)]
pub struct Return {
    /// The keys of all copies. The others have deleted key 1 and written key 2, and the absent node has written key 3.
    pub keys: Vec<String>,
    /// The updates that the node reports as lost.
    pub lost_updates: u64,
    /// The keys that the node has saved for the operator.
    pub unsent_keys: Vec<String>,
}

/// Cuts one of three nodes off for a minute.
///
/// # Panics
/// If a node refuses an update, or the copies don't end equal.
#[must_use]
pub fn return_after_absence(absence_max: Duration, is_forgotten: bool) -> Return {
    runtime().block_on(async {
        let options = CollectionOptions {
            cleanup_interval: Duration::from_secs(1),
            absence_max,
            ..Default::default()
        };
        let world = World::new(Random::new(1), options, 3);
        wait_until("all nodes become members", || common_state(&world)).await;
        let processes = world.lock().processes();
        let [absent, first, second] = processes.as_slice() else { panic!("three nodes run") };
        update(absent, 1, UpdateAction::Increment(1)).await;
        sleep(Duration::from_secs(2)).await;
        assert!(first.collections.forget(absent.node, ABSENCE).await.is_err(), "the node responds");
        let links =
            [first.node, second.node].map(|other| [(absent.node, other), (other, absent.node)]);
        world
            .lock()
            .cuts
            .extend(links.concat().into_iter().map(|link| (link, Instant::now() + ABSENCE)));
        update(first, 1, UpdateAction::Delete).await;
        update(second, 2, UpdateAction::Increment(1)).await;
        update(absent, 3, UpdateAction::Increment(1)).await;
        sleep(ABSENCE / 2).await;
        if is_forgotten {
            // The simulation lets the roster drop a member only after this time.
            world.lock().options.absence_max = Duration::ZERO;
            first.collections.forget(absent.node, ABSENCE).await.expect("forgotten");
        }
        let state = wait_until("all copies end equal", || common_state(&world)).await;
        let values = state.list(COLLECTION, "", None, 0).filter(|(_, value)| value.is_some());
        let mut cluster = world.lock();
        let unsent_keys =
            cluster.machines.values().flat_map(|machine| machine.disk.unsent_keys()).collect();
        cluster.stop_all();
        drop(cluster);
        let keys = values.map(|(key, _)| key.to_string()).collect();
        Return { keys, lost_updates: absent.collections.status().lost_updates, unsent_keys }
    })
}

async fn update(process: &Process, key: usize, action: UpdateAction) {
    let write = Write {
        collection: COLLECTION.into(),
        ..Place::Totals.write(key, action, WriteOrigin::Anonymous)
    };
    process
        .collections
        .write(write, &requirements(None, Consistency::Local))
        .await
        .expect("accepted");
}

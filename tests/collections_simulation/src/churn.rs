//! Replaces nodes and deletes keys, and measures what is left of both.

use std::{ops::Range, sync::Arc, time::Duration};

use futures::future::join_all;
use stead_collections::{CollectionOptions, Requirements, Write};
use stead_model::{
    CollectionSettings, CollectionUpdate, Consistency, CrdtKind, Random, UpdateAction,
};

use crate::{
    disk::Disk,
    run::{common_state, runtime, wait_until},
    world::{Process, World},
};

/// The counters that each node increments, and that nobody deletes.
const LASTING_KEYS: u64 = 10;
/// The collections whose keys are deleted.
const TRANSIENT: [(&str, CrdtKind); 3] =
    [("counters", CrdtKind::Counter), ("registers", CrdtKind::Register), ("sets", CrdtKind::Set)];

/// The size of a node's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Footprint {
    /// The memory of keys, entries and records of requests.
    pub memory_bytes: usize,
    /// The rows on the disk.
    pub stored_bytes: usize,
    /// The writers in the version vector.
    pub writers: usize,
    /// The members of the roster.
    pub members: usize,
    /// The text of a caller's context.
    pub context_bytes: usize,
}

/// Replaces one of three nodes again and again. Before each time, so many new keys are written and deleted.
///
/// Returns the largest copy after the cleanup.
///
/// # Panics
/// If a lasting counter is wrong, or the cleanup doesn't end.
#[must_use]
pub fn churn(replacements: u64, deleted_keys_each: u64) -> Footprint {
    runtime().block_on(async {
        let (cleanup_interval, key_retention) = (Duration::from_secs(2), Duration::from_secs(2));
        let options =
            CollectionOptions { cleanup_interval, key_retention, ..CollectionOptions::default() };
        let world = World::new(Random::new(1), options, 3);
        for nth in 0..replacements {
            wait_until("a new node becomes a member", || common_state(&world)).await;
            let processes = world.lock().processes();
            let [oldest, second, _] = processes.as_slice() else { panic!("three nodes run") };
            for process in &processes {
                update(
                    process,
                    "lasting",
                    CrdtKind::Counter,
                    0..LASTING_KEYS,
                    UpdateAction::Increment(1),
                )
                .await;
            }
            write_and_delete(
                oldest,
                second,
                nth * deleted_keys_each..(nth + 1) * deleted_keys_each,
            )
            .await;
            world.lock().remove(oldest.node);
            world.add_machine(Disk::default());
        }
        let state = wait_until("the cleanup ends", || {
            common_state(&world)
                .filter(|state| state.request_usage().keys + state.version().dots().len() == 0)
        })
        .await;
        // The last writers are folded one epoch after they have left the version vector.
        tokio::time::sleep(2 * cleanup_interval).await;
        let values: Vec<_> = state.list("lasting", "", None, 0).map(|(_, value)| value).collect();
        assert_eq!(values, vec![Some((3 * replacements).to_string()); LASTING_KEYS as usize]);
        footprint(&world)
    })
}

/// Each key is written on one node, and deleted on another.
async fn write_and_delete(writer: &Process, deleter: &Process, keys: Range<u64>) {
    for (nth, (name, kind)) in (0..).zip(TRANSIENT) {
        let keys = keys.clone().filter(|key| key % 3 == nth);
        let action = match kind {
            CrdtKind::Counter => UpdateAction::Increment(1),
            CrdtKind::Set => UpdateAction::Add("1".into()),
            _ => UpdateAction::Set("1".into()),
        };
        update(writer, name, kind, keys.clone(), action).await;
        assert!(writer.collections.flush(Duration::from_secs(10)).await, "all nodes get the keys");
        update(deleter, name, kind, keys, UpdateAction::Delete).await;
    }
}

/// Every tenth update has an idempotency key.
async fn update(
    process: &Process,
    name: &str,
    kind: CrdtKind,
    keys: impl Iterator<Item = u64>,
    action: UpdateAction,
) {
    let (collection, settings) = (Arc::<str>::from(name), Arc::new(CollectionSettings::new(kind)));
    let requirements = Requirements::new(None, Consistency::Majority, Duration::from_secs(10))
        .expect("no context");
    let context = process.collections.state().map(|state| state.context());
    let request = format!("{} {context:?}", process.id);
    let writes = keys.map(|key| {
        let write = Write {
            collection: Arc::clone(&collection),
            settings: Arc::clone(&settings),
            key: key.to_string().into(),
            update: CollectionUpdate { field: None, action: action.clone(), ttl_ms: None },
            origin: process
                .collections
                .caller(key.is_multiple_of(10).then(|| request.as_str().into())),
        };
        process.collections.write(write, &requirements)
    });
    join_all(writes)
        .await
        .into_iter()
        .for_each(|written| drop(written.expect("an update succeeds")));
}

fn footprint(world: &World) -> Footprint {
    let state = common_state(world).expect("all nodes are idle");
    let mut cluster = world.lock();
    let stored_bytes = cluster.machines.values().map(|machine| machine.disk.bytes()).max();
    cluster.stop_all();
    Footprint {
        memory_bytes: state.bytes(),
        stored_bytes: stored_bytes.unwrap_or(0),
        writers: state.version().dots().len(),
        members: cluster.roster().members.len(),
        context_bytes: state.context().to_string().len(),
    }
}

//! A request that crashes the engine of its partition, on one node after the other.

use std::{sync::Arc, time::Duration};

use stead_api::{CallError, CommandReply};
use stead_model::{Attempt, Command, Origin, Random, RequestId};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    layout::{MachineId, Scenario},
    test_entity::{PANIC, TYPE},
    trace::Trace,
    world::World,
};

/// How long a response may take, in simulated milliseconds.
const RESPONSE_MS_MAX: u64 = 20_000;

/// A cluster without clients and faults, in which each partition has three replicas.
fn replicated_cluster(seed: u64) -> World {
    stead_consensus::seed_rng(seed);
    let mut random = Random::new(seed);
    let mut world = World::new(Scenario::OneRoom, None, Trace::new(false), &mut random);
    world.clients.is_stopping = true;
    world.create_cluster(&mut random);
    world.run_until("a type is deployed", |world| world.operator.changes() > 0, |_| String::new());
    world.operator.is_stopping = true;
    world.run_until("replicas become equal", World::has_converged, |_| String::new());
    assert_eq!(world.properties.violation, None);
    world
}

/// Sends a command to an entity through the node on a machine.
fn call(
    world: &mut World,
    via: MachineId,
    name: &str,
    id: u128,
) -> Result<CommandReply, CallError> {
    let command = Command {
        address: format!("{TYPE}/e1").parse().expect("an address"),
        name: name.into(),
        body: "x".into(),
        request_id: RequestId::Generated(id),
        origin: Origin::Client(Attempt::First),
        trace: None,
        principal: None,
    };
    let (sender, mut response) = oneshot::channel();
    let machine = world.machines.get(via).expect("a machine");
    let running = machine.running.as_ref().expect("the node runs");
    let node = Arc::clone(&running.node);
    running.spawn(async move {
        let deadline = Instant::now() + Duration::from_secs(10);
        let _ = sender.send(node.core.command(command, deadline).await);
    });
    for _ in 0..RESPONSE_MS_MAX {
        world.tick();
        if let Ok(response) = response.try_recv() {
            return response;
        }
    }
    panic!("{name} got no response");
}

/// Sends a request that crashes engines. It must be given up after two of them, and the third must serve
/// the partition.
///
/// # Panics
/// If that fails.
pub fn check_engine_crash(seed: u64) {
    let mut world = replicated_cluster(seed);
    let write_everywhere = |world: &mut World, first_id: u128| {
        for via in 0..world.machines.len() {
            let written = call(world, via, "put", first_id + via as u128);
            assert!(written.is_ok(), "seed {seed}: {written:?}");
        }
    };
    write_everywhere(&mut world, 1);
    let crashed = call(&mut world, 0, PANIC, 100);
    assert!(
        matches!(&crashed, Err(CallError::LeadersCrashed(leaders))
            if matches!(leaders.as_slice(), [first, second] if first != second)),
        "seed {seed}: {crashed:?}"
    );
    write_everywhere(&mut world, 200);
}

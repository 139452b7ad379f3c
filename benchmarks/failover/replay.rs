//! How much of a failover's pause is the replay of an entity's events.
//!
//! For each length of the journal, with and without a snapshot, the leader of the entity is
//! killed. Another entity of the same partition has one event. The difference between their
//! pauses is the replay.

use std::time::{Duration, Instant};

use serde_json::json;
use stead_model::Random;
use stead_tests::{
    cluster::Cluster,
    load::{Load, Servers},
    recorder,
};

use crate::{SETTLE_TIME, one_caller_each, partition_of, partitions_led_by};

/// The time within which both entities must respond again.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(20);

/// Kills the leader of each entity `count` times and prints a table.
pub async fn measure(count: usize) {
    let directory = tempfile::tempdir().expect("a directory");
    let settings = [("STEAD_GUESTS_REPLAY_TIMEOUT", "60s"), ("STEAD_NODE_PARTITIONS", "16")];
    let mut cluster = Cluster::start(directory.path(), 3, &settings).await;
    recorder::deploy(cluster.node(0), json!({"snapshot": {"every-events": 0, "every-bytes": 0}}))
        .await;
    println!("| events | snapshot | kills | entity, p50 | max | without events, p50 | replay |");
    println!("|---|---|---|---|---|---|---|");
    for events in [100, 10_000, 1_000_000] {
        for has_snapshot in [false, true] {
            let entity = format!("recorder/{events}-{has_snapshot}");
            recorder::fill(cluster.node(0), &entity, events, has_snapshot).await;
            let reference = entity_of_same_partition(&cluster, &entity).await;
            let (mut pauses, mut reference_pauses) = (Vec::new(), Vec::new());
            for _ in 0..count {
                let pause = kill_leader(&mut cluster, &entity, &reference).await;
                pauses.push(pause.0);
                reference_pauses.push(pause.1);
            }
            pauses.sort_unstable();
            reference_pauses.sort_unstable();
            let (median, max) = (pauses[count / 2], pauses[count - 1]);
            let reference = reference_pauses[count / 2];
            let replay = median.saturating_sub(reference);
            println!(
                "| {events} | {} | {count} | {} ms | {} ms | {} ms | {} ms, {:.0} % |",
                if has_snapshot { "at the last event" } else { "none" },
                median.as_millis(),
                max.as_millis(),
                reference.as_millis(),
                replay.as_millis(),
                replay.as_secs_f64() / median.as_secs_f64() * 100.0,
            );
        }
    }
}

/// An entity of the same partition with one event.
async fn entity_of_same_partition(cluster: &Cluster, entity: &str) -> String {
    let partition = partition_of(cluster, entity).await;
    for nth in 0_u32.. {
        let other = format!("recorder/reference-{nth}");
        if partition_of(cluster, &other).await == partition {
            let response =
                cluster.node(0).call(&other, "record", &json!({"serial": "first"})).await;
            assert_eq!(response.status, 200, "{}", response.text());
            return other;
        }
    }
    unreachable!("every partition has entities")
}

/// Kills the leader of two entities. Returns the pause of each.
async fn kill_leader(cluster: &mut Cluster, entity: &str, other: &str) -> (Duration, Duration) {
    let partition = partition_of(cluster, entity).await;
    let mut leader = None;
    for node in 0..cluster.len() {
        if partitions_led_by(cluster, node).await.contains(&partition) {
            leader = Some(node);
        }
    }
    let leader = leader.expect("a leader");
    let servers = Servers::new(cluster.ingresses_without(leader));
    let options = one_caller_each([entity.to_owned(), other.to_owned()].into_iter());
    let load = Load::start(&servers, options, &mut Random::new(1));
    tokio::time::sleep(SETTLE_TIME).await;
    let start = Instant::now();
    cluster.kill(leader);
    let pauses = loop {
        let pauses = {
            let observed = load.observed();
            let longest = |entity| observed.longest_wait(entity, start, Instant::now());
            longest(entity).zip(longest(other))
        };
        if let Some(pauses) = pauses {
            break pauses;
        }
        assert!(start.elapsed() < FAILOVER_TIMEOUT, "no response within {FAILOVER_TIMEOUT:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    load.finish().await;
    cluster.restart(leader).await;
    cluster.wait_stable().await;
    pauses
}

//! The latency of the first request to a passivated entity.

use std::{path::Path, time::Instant};

use stead_tests::{node::Node, recorder};

use crate::{
    Extent,
    report::{Figure, median},
    stead_bench::start_node,
};

const SETTINGS: [(&str, &str); 1] = [("STEAD_GUESTS_REPLAY_TIMEOUT", "60s")];

/// Measures entities of several sizes, with and without a snapshot.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let mut figures = Vec::new();
    for (events, entities) in [(1, 200), (100, 50), (10_000, 10), (extent.many, 1)] {
        for has_snapshot in [false, true] {
            let data = directory.join(format!("{events}-{has_snapshot}"));
            figures.push(measure_one(&data, events, entities, has_snapshot).await);
        }
    }
    figures
}

async fn measure_one(data: &Path, events: u64, entities: usize, has_snapshot: bool) -> Figure {
    let entities = recorder::entities("", entities);
    let mut node = start_node(data, &SETTINGS).await;
    for entity in &entities {
        recorder::fill(&node, entity, events, has_snapshot).await;
    }
    assert!(node.stop().success(), "{}", node.log_tail());
    let node = Node::start(data, &SETTINGS).await;
    // Loads the compiled component, but none of the measured entities.
    node.get_json("/entities/recorder/unused/totals").await;
    let (mut cold, mut warm) = (Vec::new(), Vec::new());
    for entity in &entities {
        for latencies in [&mut cold, &mut warm] {
            let start = Instant::now();
            let totals = node.get_json(&format!("/entities/{entity}/totals")).await;
            latencies.push(start.elapsed().as_secs_f64());
            assert_eq!(totals["count"], events, "{totals}");
        }
    }
    let (cold, warm) = (median(&cold), median(&warm));
    let source = if has_snapshot { "from a snapshot" } else { "replayed from disk" };
    let what = format!("first response of an entity with {events} events, {source}");
    let measured = format!("{:.2} ms", cold * 1e3);
    let reference = format!("{:.2} ms when the entity is active", warm * 1e3);
    if has_snapshot || events < 10_000 {
        return Figure::new(what, measured).reference(reference);
    }
    let rate = events as f64 / (cold - warm).max(1e-9) / 1e6;
    Figure::new(what, format!("{measured}: {rate:.2} million events a second"))
        .reference(reference)
        .budget("≥ 1 million a second", rate >= 1.0)
}

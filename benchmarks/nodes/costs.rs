//! What something costs commands: their rate on nodes with different numbers of it, which take turns.

use std::path::Path;

use stead_tests::node::Node;

use crate::{
    Extent,
    report::{Figure, median, range},
    stead_bench::{deploy_recorder, number, record},
};

/// The numbers on the nodes.
const COUNTS: [usize; 3] = [0, 1, 10];
/// A load that uses the whole machine.
pub const LOAD: [&str; 6] = ["--clients", "256", "--entities", "10000", "--warmup", "500ms"];

/// `deploy` adds one to a node. `wait_until_idle` returns when the node has nothing left to do, so that the next node
/// gets the whole machine. Its second argument is how many the node has.
pub async fn measure(
    directory: &Path,
    extent: Extent,
    what: &str,
    deploy: impl AsyncFn(&Node, usize),
    wait_until_idle: impl AsyncFn(&Node, usize),
) -> Vec<Figure> {
    let mut nodes = Vec::new();
    for count in COUNTS {
        let node = Node::start(&directory.join(format!("with-{count}")), &[]).await;
        deploy_recorder(&node).await;
        for nth in 0..count {
            deploy(&node, nth).await;
        }
        nodes.push(node);
    }
    let seconds = format!("{}s", extent.slice_s);
    let arguments = [&LOAD[..], &["--duration", &seconds]].concat();
    let mut rates = COUNTS.map(|_| Vec::new());
    for _ in 0..extent.slices {
        for ((node, count), rates) in nodes.iter().zip(COUNTS).zip(&mut rates) {
            rates.push(number(&record(node, &arguments).await, "/bench/per-second"));
            wait_until_idle(node, count).await;
        }
    }
    let [without, with @ ..] = &rates;
    let figures = with.iter().zip(&COUNTS[1..]).map(|(with, count)| {
        let ratios: Vec<f64> =
            with.iter().zip(without).map(|(with, without)| with / without).collect();
        Figure::new(
            format!("commands beside {what}: {count}"),
            format!("{:.0} a second: {:.2} × ({})", median(with), median(&ratios), range(&ratios)),
        )
        .reference(format!("without, {:.0} a second", median(without)))
    });
    figures.collect()
}

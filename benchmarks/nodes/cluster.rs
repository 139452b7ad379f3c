//! Three nodes on one machine, compared with a standalone node.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use stead_tests::{cluster::Cluster, node::Node};

use crate::{
    Extent,
    report::{Figure, MIB, median, range},
    stead_bench::{deploy_recorder, number, record, start_node},
};

const NODES: usize = 3;
/// The time after which a started cluster has written all checkpoints: they follow within half
/// a minute.
const SETTLE_TIME: Duration = Duration::from_secs(40);
const IDLE_TIME: Duration = Duration::from_secs(20);

/// The cost of an idle cluster, and its throughput and latency under load.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let standalone = start_node(&directory.join("standalone"), &[]).await;
    let cluster = Cluster::start(directory, NODES, &[]).await;
    deploy_recorder(cluster.node(0)).await;
    let mut figures = idle(&cluster, &standalone).await;
    for clients in [1, 64, 256] {
        figures.push(load(&cluster, &standalone, clients, false, extent).await);
    }
    figures.push(load(&cluster, &standalone, 256, true, extent).await);
    let resident = cluster.running().map(|node| node.resident_bytes() / MIB);
    let resident: Vec<f64> = resident.collect();
    figures.push(
        Figure::new(
            "memory of each of three nodes, after that load",
            format!("{:.0} MiB ({} MiB)", median(&resident), range(&resident)),
        )
        .reference(format!("standalone, {:.0} MiB", standalone.resident_bytes() / MIB)),
    );
    figures
}

/// Each node gets a share of the requests, as behind a load balancer. With `to_leaders`, callers
/// send their next requests to the leaders that responses name.
async fn load(
    cluster: &Cluster,
    standalone: &Node,
    clients: usize,
    to_leaders: bool,
    extent: Extent,
) -> Figure {
    let seconds = format!("{}s", extent.slice_s);
    let (routing, title): (&[&str], _) =
        if to_leaders { (&[], ", to the leaders") } else { (&["--single-address"], "") };
    let (mut three, mut one, mut ratios) = (vec![], vec![], vec![]);
    let (mut p50_ms, mut p99_ms, mut p50_standalone_ms) = (vec![], vec![], vec![]);
    for _ in 0..extent.slices {
        let shares: Vec<(usize, String)> = (0..NODES.min(clients))
            .map(|at| (at, (clients / NODES + usize::from(at < clients % NODES)).to_string()))
            .collect();
        let runs = shares.iter().map(|(at, share)| {
            let seconds = &seconds;
            async move {
                let arguments = ["--clients", share, "--entities", "10000", "--warmup", "1s"];
                let rest = ["--duration", seconds];
                record(cluster.node(*at), &[&arguments[..], &rest, routing].concat()).await
            }
        });
        let results = futures::future::join_all(runs).await;
        let of = |what: &str| -> Vec<f64> {
            results.iter().map(|result| number(result, &format!("/bench/{what}"))).collect()
        };
        let greatest = |numbers: Vec<f64>| numbers.into_iter().fold(0.0, f64::max);
        let rate: f64 = of("per-second").iter().sum();
        p50_ms.push(median(&of("latency/p50-us")) / 1e3);
        p99_ms.push(greatest(of("latency/p99-us")) / 1e3);
        let all = clients.to_string();
        let arguments = ["--clients", &all, "--entities", "10000", "--warmup", "1s"];
        let rest = ["--duration", &seconds];
        let result = record(standalone, &[&arguments[..], &rest[..]].concat()).await;
        let rate_standalone = number(&result, "/bench/per-second");
        p50_standalone_ms.push(number(&result, "/bench/latency/p50-us") / 1e3);
        three.push(rate);
        one.push(rate_standalone);
        ratios.push(rate / rate_standalone);
    }
    let ratio = median(&ratios);
    Figure::new(
        format!("three nodes, {clients} clients, 10,000 entities{title}"),
        format!(
            "{:.0} a second, p50 {:.2} ms, p99 {:.1} ms: {ratio:.2} × ({})",
            median(&three),
            median(&p50_ms),
            median(&p99_ms),
            range(&ratios)
        ),
    )
    .reference(format!(
        "standalone, {:.0} a second, p50 {:.2} ms",
        median(&one),
        median(&p50_standalone_ms)
    ))
    .budget("≥ a third", ratio >= 1.0 / 3.0)
}

async fn idle(cluster: &Cluster, standalone: &Node) -> Vec<Figure> {
    tokio::time::sleep(SETTLE_TIME).await;
    let nodes = || cluster.running().chain([standalone]);
    let cpu_times_us = || futures::future::join_all(nodes().map(cpu_time_us));
    let (start, before) = (Instant::now(), cpu_times_us().await);
    tokio::time::sleep(IDLE_TIME).await;
    let after = cpu_times_us().await;
    let span_us = start.elapsed().as_secs_f64() * 1e6;
    let shares = after.iter().zip(before).map(|(after, before)| (after - before) / span_us * 100.0);
    let shares: Vec<f64> = shares.collect();
    let (of_standalone, of_three) = shares.split_last().expect("there are four");
    let greatest = of_three.iter().copied().fold(0.0, f64::max);
    let resident: Vec<f64> = cluster.running().map(|node| node.resident_bytes() / MIB).collect();
    vec![
        Figure::new(
            "three nodes with nothing to do, 12 partitions",
            format!("{:.1} % of a core each ({})", median(of_three), range(of_three)),
        )
        .reference(format!("standalone, {of_standalone:.1} %"))
        .budget("≤ 2 %", greatest <= 2.0),
        Figure::new(
            "memory of each of three nodes, empty",
            format!("{:.0} MiB ({} MiB)", median(&resident), range(&resident)),
        )
        .reference(format!("standalone, {:.0} MiB", standalone.resident_bytes() / MIB)),
    ]
}

async fn cpu_time_us(node: &Node) -> f64 {
    node.status().await.cpu_time_us as f64
}

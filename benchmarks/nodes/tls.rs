//! Three nodes with and without TLS between them.

use std::path::Path;

use stead_tests::cluster::Cluster;

use crate::{
    Extent,
    report::{Figure, median, range},
    stead_bench::{deploy_recorder, number, record},
};

/// Both clusters run at the same time, and get their load in turns. Requests are forwarded to the leaders.
pub async fn measure(directory: &Path, extent: Extent) -> Vec<Figure> {
    let encrypted = Cluster::start(&directory.join("tls"), 3, &[]).await;
    let plain = Cluster::start(&directory.join("plain"), 3, &[("STEAD_CLUSTER_SECRET", "")]).await;
    let (nodes, seconds, mut figures) =
        ([encrypted.node(0), plain.node(0)], format!("{}s", extent.slice_s), Vec::new());
    futures::future::join_all(nodes.map(deploy_recorder)).await;
    for clients in ["1", "256"] {
        let arguments = [
            "--clients",
            clients,
            "--entities",
            "10000",
            "--warmup",
            "1s",
            "--duration",
            &seconds,
            "--single-address",
        ];
        let mut rates = [Vec::new(), Vec::new()];
        for turn in (0..extent.slices).flat_map(|slice| [slice % 2, 1 - slice % 2]) {
            rates[turn].push(number(&record(nodes[turn], &arguments).await, "/bench/per-second"));
        }
        let ratios: Vec<_> =
            rates[0].iter().zip(&rates[1]).map(|(with, without)| with / without).collect();
        let measured = format!(
            "{:.0} a second: {:.2} × ({})",
            median(&rates[0]),
            median(&ratios),
            range(&ratios)
        );
        figures.push(
            Figure::new(format!("three nodes with TLS, {clients} clients"), measured)
                .reference(format!("without, {:.0} a second", median(&rates[1]))),
        );
    }
    figures
}

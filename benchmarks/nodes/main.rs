//! Benchmarks of whole nodes, each with a reference.
//!
//!     cargo run --release -p stead-benchmarks --example nodes -- [--quick] [NAME...]
//!
//! The machine may be shared, and an fsync may take between 0.1 and 4 ms. So a benchmark and
//! its reference run alternately, in short slices. A ratio is the median of the slices' ratios.

mod cluster;
mod costs;
mod followers;
mod half_load;
mod looping_guest;
mod memory;
mod message_latency;
mod messages;
mod paused_receiver;
mod recovery;
mod replay;
mod report;
mod stead_bench;
mod subscriptions;
mod throughput;
mod timers;
mod tls;
mod views;

use std::{path::Path, process::ExitCode};

use report::{Figure, print_header, print_rows};

/// The extent of the measurements.
#[derive(Debug, Clone, Copy)]
pub struct Extent {
    /// The number of slices.
    pub slices: usize,
    /// The duration of a slice in seconds.
    pub slice_s: u64,
    /// The number of events or entities in tests with many of them.
    pub many: u64,
}

const FULL: Extent = Extent { slices: 9, slice_s: 3, many: 1_000_000 };
const QUICK: Extent = Extent { slices: 3, slice_s: 1, many: 50_000 };

const NAMES: [&str; 15] = [
    "one-client",
    "many-clients",
    "hot-entity",
    "looping-guest",
    "messages",
    "paused-receiver",
    "timers",
    "subscriptions",
    "views",
    "followers",
    "replay",
    "memory",
    "recovery",
    "cluster",
    "tls",
];

#[tokio::main]
async fn main() -> ExitCode {
    let mut wanted: Vec<String> = std::env::args().skip(1).collect();
    let quick = wanted.iter().any(|argument| argument == "--quick");
    wanted.retain(|argument| argument != "--quick");
    if let Some(unknown) = wanted.iter().find(|name| !NAMES.contains(&name.as_str())) {
        eprintln!("unknown benchmark {unknown}; known are {}", NAMES.join(", "));
        return ExitCode::from(2);
    }
    let extent = if quick { QUICK } else { FULL };
    print_header();
    for name in NAMES {
        if !wanted.is_empty() && !wanted.iter().any(|one| one == name) {
            continue;
        }
        eprintln!("measuring {name}");
        let directory = tempfile::tempdir().expect("a directory");
        print_rows(&measure(name, directory.path(), extent).await);
    }
    ExitCode::SUCCESS
}

async fn measure(name: &str, directory: &Path, extent: Extent) -> Vec<Figure> {
    match name {
        "one-client" => throughput::one_client(directory, extent).await,
        "many-clients" => throughput::many_clients(directory, extent).await,
        "hot-entity" => throughput::hot_entity(directory, extent).await,
        "looping-guest" => looping_guest::measure(directory, extent).await,
        "messages" => messages::measure(directory, extent).await,
        "paused-receiver" => paused_receiver::measure(directory, extent).await,
        "timers" => timers::measure(directory, extent).await,
        "subscriptions" => subscriptions::measure(directory, extent).await,
        "views" => views::measure(directory, extent).await,
        "followers" => followers::measure(directory, extent).await,
        "replay" => replay::measure(directory, extent).await,
        "memory" => memory::measure(directory, extent).await,
        "recovery" => recovery::measure(directory, extent).await,
        "tls" => tls::measure(directory, extent).await,
        _ => cluster::measure(directory, extent).await,
    }
}

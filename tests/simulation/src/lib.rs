//! Simulates whole clusters on one thread, from a seed, with faults of every kind.
//!
//! Each machine has a simulated disk, a clock that may be wrong, and a node. The node is the
//! product's own code: journal, consensus, partitions, and the cluster core with its router,
//! metadata, placement and recovery. Only their surroundings are simulated: the network, the
//! failure detector, and the guests, which are native code. The properties are checked after each
//! millisecond. After the faults have healed, the cluster must recover completely.
//!
//! A [`Scenario`] spreads the cluster over regions, or gives it a standby.
//!
//! Equal seeds give equal runs. That needs a seeded tokio, which `--cfg tokio_unstable` provides
//! (see `.cargo/config.toml`).
#![forbid(unsafe_code)]

#[cfg(not(any(doc, tokio_unstable)))]
compile_error!("unset RUSTFLAGS: the simulation needs the flags in .cargo/config.toml");

mod catalog;
mod clients;
mod clock;
mod departures;
mod engine_crash;
mod failure_detector;
mod faults;
mod guests;
mod journal_scheduler;
mod layout;
mod machine;
mod nemesis;
mod network;
mod node;
mod observer;
mod operator;
mod pair;
mod pair_recovery;
mod peer_link;
mod planted_bug;
mod promotions;
mod properties;
mod recovery;
mod region_loss;
mod role_disk;
mod role_watch;
mod run;
mod soak;
mod test_entity;
mod trace;
mod world;

pub use departures::{Departures, run_departures};
pub use engine_crash::check_engine_crash;
pub use faults::Fault;
pub use layout::Scenario;
pub use planted_bug::PlantedBug;
pub use run::{Report, RunOptions, run};
pub use soak::{Totals, find_bug, soak};

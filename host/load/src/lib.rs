//! The load generator behind `stead bench`, and two baselines to compare with.
//!
//! Each client sends a request, waits for the response, and sends the next one (closed loop).
//! With a fixed rate, a client also waits until its next request is due.
//! Clients are spread over a few threads that share only a counter. They speak raw HTTP/1.1,
//! so that the generator takes little CPU time from a node on the same machine.

#![forbid(unsafe_code)]

mod client;
mod echo_server;
mod fsync;
mod http_connection;
mod latencies;
mod leader_cache;
mod plan;
mod report;
mod runner;
mod template;

pub use echo_server::{EchoServer, run_echo_server};
pub use fsync::{FsyncReport, measure_fsync};
pub use latencies::LatencySummary;
pub use plan::{Operation, Plan, Target};
pub use report::LoadReport;
pub use runner::{Progress, run, run_once_per_entity};
pub use template::Template;

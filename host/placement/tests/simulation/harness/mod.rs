//! A simulated cluster that carries out plans, with delayed and lost steps and failing nodes.
//! One seed determines the whole run.

mod checker;
mod cluster;

pub use checker::check;
pub use cluster::{Cluster, METADATA};

//! The local cluster: several nodes on this machine, for development.
//!
//! `stead up` runs it (`supervisor`) and describes it in a file (`cluster_file`). Other
//! commands find its nodes through that file, and `stead chaos` injects faults.

#![forbid(unsafe_code)]

mod cluster_file;
mod delays;
mod layout;
mod node;
mod ports;
mod process;
mod start_request;
mod supervisor;

pub use cluster_file::{LocalCluster, default_directory, discover_node};
pub use delays::Delays;
pub use layout::Layout;
pub use node::LocalNode;
pub use process::{Process, ProcessState};
pub use start_request::{is_start_requested, request_start};
pub use supervisor::Supervisor;

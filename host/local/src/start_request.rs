//! Requests to `stead up` to start a node: one file per request, removed when it is handled.
//! Only `stead up` can start nodes, because they must be its child processes.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::LocalNode;

fn request_file(directory: &Path, node: &LocalNode) -> PathBuf {
    directory.join(format!("start-{}", node.name))
}

/// Requests that `stead up` starts a node.
pub fn request_start(directory: &Path, node: &LocalNode) -> io::Result<()> {
    std::fs::write(request_file(directory, node), b"")
}

/// Whether a request is still to be handled.
pub fn is_start_requested(directory: &Path, node: &LocalNode) -> bool {
    request_file(directory, node).exists()
}

/// Removes a request. Returns whether there was one.
pub fn take_start_request(directory: &Path, node: &LocalNode) -> bool {
    std::fs::remove_file(request_file(directory, node)).is_ok()
}

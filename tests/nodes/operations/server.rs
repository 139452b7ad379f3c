//! A program that runs beside the nodes of a test.

use std::{path::Path, process::Child};

use crate::single_node::languages::projects::shell;

/// A process that is killed when this is dropped.
pub struct Server(Child);

impl Server {
    /// Runs a command, with its output in the file `log`. The programs of `tests/tools.sh` are found.
    pub fn start(directory: &Path, command: &str, log: &str) -> Self {
        let script = format!("PATH=$REPOSITORY/target/tools/bin:$PATH; exec {command} >{log} 2>&1");
        Self(shell(directory, &script).spawn().expect("bash starts"))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

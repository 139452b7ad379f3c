//! Runs the `stead` program against a node.

use std::process::{Command, Stdio};

use serde_json::Value;

use crate::node::{Node, binary};

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct Output {
    /// The exit code; -1 if a signal ended the process.
    pub exit: i32,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Output {
    /// Standard output as JSON.
    ///
    /// # Panics
    /// If the command failed or printed something else.
    #[must_use]
    pub fn json(&self) -> Value {
        assert_eq!(self.exit, 0, "{self:?}");
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Runs `stead` with these arguments against a node.
pub async fn stead(node: &Node, arguments: &[&str]) -> Output {
    let mut command = Command::new(binary());
    command
        .args(arguments)
        .env("STEAD_ADMIN", format!("http://{}", node.admin))
        .env("STEAD_INGRESS", format!("http://{}", node.ingress));
    if !node.admin.ip().is_loopback() {
        command.env("STEAD_ADMIN_TOKEN", crate::secret::operator_token());
    }
    run(command).await
}

/// Runs a command on a thread of its own, so that the test's other tasks continue.
///
/// # Panics
/// If the program can't be started.
pub async fn run(mut command: Command) -> Output {
    command.stdin(Stdio::null());
    let output = tokio::task::spawn_blocking(move || command.output());
    let output = output.await.expect("the task ends").expect("the program starts");
    Output {
        exit: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

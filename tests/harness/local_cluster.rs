//! A cluster that `stead up` runs.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;
use stead_api::ClusterStatus;

use crate::{
    cli::{Output, run},
    client::Client,
    node::{binary, free_port},
};

/// The time within which an expected change must happen.
pub const TIMEOUT: Duration = Duration::from_secs(180);
/// The time between two checks of a condition.
pub const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The first of so many consecutive ports that they are enough for the nodes of `stead up --port`.
/// The harness gives them to no other test.
///
/// # Panics
/// If there are none.
#[must_use]
pub fn free_ports(nodes: usize) -> u16 {
    let count = (nodes - 1) * 10 + 3;
    let is_consecutive = |ports: &Vec<u16>| ports.windows(2).all(|pair| pair[1] == pair[0] + 1);
    let mut attempts = (0..100).map(|_| (0..count).map(|_| free_port().port()).collect());
    attempts.find(is_consecutive).expect("consecutive ports")[0]
}

/// A `stead up` process. Dropping it kills the process, and the nodes with it. Nodes are counted from 0.
pub struct LocalCluster {
    child: Child,
    directory: PathBuf,
    /// The client that the cluster's own methods use.
    pub client: Client,
}

impl LocalCluster {
    /// Runs `stead up` with further arguments, and waits until the cluster is ready.
    ///
    /// # Panics
    /// As [`Self::wait_until`].
    pub async fn start(directory: &Path, arguments: &[&str]) -> Self {
        let log = directory.with_extension("log");
        let log = std::fs::File::options().create(true).append(true).open(log).expect("a log file");
        let child = Command::new(binary())
            .args(["up", "--json", "--data"])
            .arg(directory)
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("the program starts");
        let (pid, directory) = (u64::from(child.id()), directory.to_owned());
        let mut cluster = Self { child, directory, client: Client::default() };
        // The file may still have the state of a previous process.
        let is_ready = |state: &Value| state["supervisor"]["pid"] == pid && state["ready"] == true;
        cluster.wait_until("the cluster is ready", |up| is_ready(&up.state())).await;
        cluster
    }

    /// The state that `stead up` writes for other commands.
    pub fn state(&self) -> Value {
        let state = std::fs::read(self.directory.join("cluster.json")).unwrap_or_default();
        serde_json::from_slice(&state).unwrap_or_default()
    }

    /// What `stead up` has printed.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.directory.with_extension("log")).unwrap_or_default()
    }

    /// A node's address: `ingress`, `admin` or `peers`.
    pub fn address(&self, node: usize, listener: &str) -> SocketAddr {
        let state = self.state();
        let address = state["nodes"][node][listener].as_str().expect("an address");
        address.parse().expect("an address")
    }

    /// The id of the process that ran a node last.
    pub fn pid(&self, node: usize) -> u64 {
        self.state()["nodes"][node]["process"]["pid"].as_u64().expect("a process id")
    }

    /// Polls a condition until it holds.
    ///
    /// # Panics
    /// If `stead up` exits, or the condition doesn't hold in time. `what` names it in the message.
    pub async fn wait_until(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !condition(self) {
            let status = self.child.try_wait().expect("the status of a child process");
            assert!(status.is_none(), "`stead up` exited: {status:?}\n{}", self.log());
            let timed_out = Instant::now() >= deadline;
            assert!(!timed_out, "not in time: {what}\n{}\n{}", self.state(), self.log());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs `stead`, which finds the cluster by its directory.
    pub async fn try_stead(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(binary());
        command.args(arguments).env("STEAD_UP_DIR", &self.directory);
        command.env_remove("STEAD_ADMIN").env_remove("STEAD_INGRESS");
        run(command).await
    }

    /// As [`Self::try_stead`]; the command must succeed.
    pub async fn stead(&self, arguments: &[&str]) -> Output {
        let output = self.try_stead(arguments).await;
        assert_eq!(output.exit, 0, "{arguments:?}: {output:?}\n{}", self.log());
        output
    }

    /// A node's report on the cluster.
    ///
    /// # Panics
    /// If the node doesn't respond.
    pub async fn status(&self, node: usize) -> ClusterStatus {
        let response = self.client.get(self.address(node, "admin"), "/cluster").await;
        serde_json::from_slice(&response.expect("a response").body).expect("a status")
    }

    /// Polls a node's report until a condition holds. Returns the last report.
    ///
    /// # Panics
    /// If the condition doesn't hold in time. `what` names it in the message.
    pub async fn wait_status(
        &self,
        node: usize,
        what: &str,
        condition: impl Fn(&ClusterStatus) -> bool,
    ) -> ClusterStatus {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let status = self.status(node).await;
            if condition(&status) {
                return status;
            }
            assert!(Instant::now() < deadline, "not in time: {what}: {status:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends a signal to `stead up` itself, and waits until it exits.
    ///
    /// # Panics
    /// If the signal can't be sent.
    pub fn end_with(&mut self, signal: &str) -> ExitStatus {
        crate::process::signal(self.child.id(), signal);
        self.child.wait().expect("an exit status")
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

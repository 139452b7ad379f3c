//! Runs the nodes of the local cluster as child processes.

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    net::SocketAddr,
    os::unix::process::{CommandExt as _, ExitStatusExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::{Duration, Instant},
};

use rustix::process::Signal;
use stead_terminal::CliError;

use crate::{
    Delays, Layout, LocalCluster, LocalNode, Process, ProcessState, ports,
    start_request::take_start_request,
};

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a node of a killed `stead up` may take to exit. It uses the same ports.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the nodes of the local cluster as child processes. Nodes are identified by their
/// index in [`LocalCluster::nodes`].
pub struct Supervisor {
    directory: PathBuf,
    cluster: LocalCluster,
    /// The running nodes.
    children: BTreeMap<usize, Child>,
    /// Settings for all nodes, as `section.key=value`.
    settings: Vec<String>,
    /// The default addresses that new nodes did not get.
    busy_addresses: Vec<SocketAddr>,
    /// Held while this process runs, so that only one `stead up` uses the directory.
    _lock: File,
}

/// A node whose process has exited unexpectedly.
#[derive(Debug)]
pub struct ExitedNode {
    /// The index of the node.
    pub index: usize,
    /// How the process ended, for people: `was killed by SIGKILL`.
    pub reason: String,
}

impl Supervisor {
    /// Locks a directory and creates a cluster in it, or opens the existing one. Starts no node yet.
    pub fn open(
        directory: &Path,
        layout: &Layout,
        settings: Vec<String>,
    ) -> Result<Self, CliError> {
        fs::create_dir_all(directory)
            .map_err(|error| CliError::file("create", directory, &error))?;
        let directory = fs::canonicalize(directory)
            .map_err(|error| CliError::file("open", directory, &error))?;
        let lock = lock(&directory)?;
        let saved = LocalCluster::load(&directory)?;
        saved.iter().flat_map(|cluster| &cluster.nodes).for_each(wait_for_earlier_process);
        let (mut cluster, busy_addresses) = layout.apply(saved, &directory)?;
        // Before the file is saved, so that a busy port changes nothing.
        cluster.nodes.iter().try_for_each(|node| ports::check_free(node.addresses()))?;
        cluster.ready = false;
        cluster.supervisor = Process::from_pid(std::process::id());
        // Drop requests that an earlier supervisor did not handle.
        for node in &cluster.nodes {
            take_start_request(&directory, node);
        }
        cluster.save(&directory)?;
        Ok(Self {
            directory,
            cluster,
            children: BTreeMap::new(),
            settings,
            busy_addresses,
            _lock: lock,
        })
    }

    /// The cluster, as saved in its file.
    pub fn cluster(&self) -> &LocalCluster {
        &self.cluster
    }

    /// The absolute path of the cluster's directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The default addresses that were in use, so that new nodes got random ports instead.
    pub fn busy_addresses(&self) -> &[SocketAddr] {
        &self.busy_addresses
    }

    /// Starts all nodes.
    pub fn start_all(&mut self) -> Result<(), CliError> {
        (0..self.cluster.nodes.len()).try_for_each(|index| self.start(index))
    }

    /// Starts a node unless it runs.
    ///
    /// Must be called from the main thread: the kernel kills the child when the thread that
    /// started it ends.
    pub fn start(&mut self, index: usize) -> Result<(), CliError> {
        let Some(node) =
            self.cluster.nodes.get(index).filter(|_| !self.children.contains_key(&index))
        else {
            return Ok(());
        };
        let child = self
            .node_command(node)?
            .spawn()
            .map_err(|error| CliError::failed(format!("could not start a node: {error}")))?;
        let process = Process::from_pid(child.id());
        self.children.insert(index, child);
        if let Some(node) = self.cluster.nodes.get_mut(index) {
            node.process = process;
        }
        self.cluster.save(&self.directory)
    }

    fn node_command(&self, node: &LocalNode) -> Result<Command, CliError> {
        let path = node.log_file(&self.directory);
        let open_error = |error| CliError::file("open", &path, &error);
        let stdout = File::options().create(true).append(true).open(&path).map_err(open_error)?;
        let stderr = stdout.try_clone().map_err(open_error)?;
        let seeds: Vec<String> = self.cluster.nodes.iter().map(|n| n.peers.to_string()).collect();
        let program = std::env::current_exe().unwrap_or_else(|_| "/proc/self/exe".into());
        let mut command = Command::new(program);
        command.arg("node").arg("--exit-with-parent").arg(std::process::id().to_string());
        command.arg("--data").arg(node.data_directory(&self.directory));
        command.arg("--ingress-listen").arg(node.ingress.to_string());
        command.arg("--admin-listen").arg(node.admin.to_string());
        let cluster_settings = [
            "cluster.enabled=true".to_owned(),
            "cluster.bootstrap=create".to_owned(),
            "chaos.enabled=true".to_owned(),
            format!("cluster.listen={}", node.peers),
            format!("cluster.seeds={}", seeds.join(",")),
            format!("cluster.expected-nodes={}", self.cluster.nodes.len()),
            format!("node.partitions={}", self.cluster.partitions),
            format!("node.compile-cache={}", self.directory.join("compiled").display()),
            format!("memory.nodes={}", self.cluster.nodes.len()),
        ];
        let region = node.region.as_ref().map(|region| format!("cluster.region={region}"));
        let delays = self.cluster.delays.as_ref().map(Delays::settings).transpose()?;
        let region_settings = region.iter().chain(delays.iter().flatten());
        for setting in cluster_settings.iter().chain(region_settings).chain(&self.settings) {
            command.arg("--set").arg(setting);
        }
        // In a process group of its own, a node doesn't get Ctrl-C. This process gets it and
        // stops the nodes in order.
        command.process_group(0).stdin(Stdio::null()).stdout(stdout).stderr(stderr);
        Ok(command)
    }

    /// Saves the id that a node reports.
    pub fn set_node_id(&mut self, index: usize, id: &str) -> Result<(), CliError> {
        match self.cluster.nodes.get_mut(index) {
            Some(node) if node.id.as_deref() != Some(id) => {
                node.id = Some(id.to_owned());
                self.cluster.save(&self.directory)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Saves that all partitions have all replicas.
    pub fn set_ready(&mut self) -> Result<(), CliError> {
        self.cluster.ready = true;
        self.cluster.save(&self.directory)
    }

    /// The nodes that were started and have not exited. Some may be paused.
    pub fn started(&self) -> impl Iterator<Item = usize> + '_ {
        self.children.keys().copied()
    }

    /// Whether a node runs and is not paused.
    pub fn is_running(&self, index: usize) -> bool {
        let node = self.cluster.nodes.get(index);
        node.is_some_and(|node| node.state() == ProcessState::Running)
    }

    /// The nodes that have exited since the last call.
    pub fn take_exited(&mut self) -> Vec<ExitedNode> {
        let mut exited = Vec::new();
        self.children.retain(|&index, child| {
            let reason = match child.try_wait() {
                Ok(None) => return true,
                Ok(Some(status)) => describe_exit(status),
                Err(error) => error.to_string(),
            };
            exited.push(ExitedNode { index, reason });
            false
        });
        exited
    }

    /// Starts the nodes that `stead chaos restart` has requested, and returns them.
    pub fn start_requested(&mut self) -> Result<Vec<usize>, CliError> {
        let requested: Vec<usize> = (0..)
            .zip(&self.cluster.nodes)
            .filter(|(_, node)| take_start_request(&self.directory, node))
            .map(|(index, _)| index)
            .filter(|index| !self.children.contains_key(index))
            .collect();
        requested.iter().try_for_each(|index| self.start(*index))?;
        Ok(requested)
    }

    /// Stops all nodes, one after the other, so that each can transfer its leaderships.
    /// Kills a node that exceeds the timeout. `on_event` gets a message for each node.
    pub async fn stop(&mut self, mut on_event: impl FnMut(&str)) -> Result<(), CliError> {
        while let Some((index, mut child)) = self.children.pop_first() {
            let node = self.cluster.nodes.get(index);
            let label = node.map(LocalNode::label).unwrap_or_default();
            let signalled = node.and_then(|node| node.process).is_some_and(|process| {
                // A paused process handles SIGTERM only after SIGCONT.
                let _ = process.signal(Signal::CONT);
                process.signal(Signal::TERM).unwrap_or(false)
            });
            let timeout = if signalled { STOP_TIMEOUT } else { Duration::ZERO };
            match wait_for_exit(&mut child, timeout).await {
                Some(status) => on_event(&format!("{label} {}", describe_exit(status))),
                None => {
                    let _ = child.kill();
                    let _ = child.wait();
                    on_event(&format!("{label} did not stop in time and was killed"));
                }
            }
        }
        self.cluster.supervisor = None;
        self.cluster.ready = false;
        self.cluster.save(&self.directory)
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        for child in self.children.values_mut() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn wait_for_earlier_process(node: &LocalNode) {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while node.state() != ProcessState::Exited && Instant::now() < deadline {
        std::thread::sleep(POLL_INTERVAL);
    }
}

async fn wait_for_exit(child: &mut Child, timeout: Duration) -> Option<ExitStatus> {
    let start = Instant::now();
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Some(status),
            Ok(None) if start.elapsed() < timeout => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(None) | Err(_) => return None,
        }
    }
}

fn lock(directory: &Path) -> Result<File, CliError> {
    let path = directory.join("lock");
    let file = File::create(&path).map_err(|error| CliError::file("create", &path, &error))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => {
            Err(CliError::failed(format!("another `stead up` runs in {}", directory.display()))
                .hint("--data DIR runs another cluster in another directory"))
        }
        Err(TryLockError::Error(error)) => Err(CliError::file("lock", &path, &error)),
    }
}

/// Describes how a process ended, as the end of a sentence.
fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(0), _) => "has stopped".into(),
        (Some(code), _) => format!("exited with code {code}"),
        (None, Some(9)) => "was killed by SIGKILL".into(),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "has exited".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node derived its limits from the whole machine's memory.
    #[test]
    fn nodes_share_the_memory_unless_the_user_decides() {
        let directory = tempfile::tempdir().expect("a directory");
        let set = vec!["memory.nodes=1".to_owned()];
        let layout = Layout { nodes: Some(4), ..Layout::default() };
        let supervisor = Supervisor::open(directory.path(), &layout, set).expect("opened");
        let node = supervisor.cluster().nodes.first().expect("four nodes");
        let command = supervisor.node_command(node).expect("a command");
        let arguments: Vec<_> = command.get_args().filter_map(|text| text.to_str()).collect();
        let set = arguments.iter().filter(|text| text.starts_with("memory.")).copied();
        // The last one counts.
        assert_eq!(set.collect::<Vec<_>>(), ["memory.nodes=4", "memory.nodes=1"]);
    }
}

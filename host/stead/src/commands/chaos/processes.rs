//! Faults of the processes and disks of nodes.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use rustix::process::Signal;
use stead_client::Request;
use stead_local::{LocalCluster, LocalNode, ProcessState, is_start_requested, request_start};
use stead_terminal::{CliError, ExitCode, list_nodes};

use super::{
    ChaosReport,
    target::{Selection, Target},
};

/// How long a killed process may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node may take to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What happens to a node's process.
#[derive(Debug, Clone, Copy)]
pub enum ProcessFault {
    Kill,
    Pause,
    Resume,
    Restart,
    LoseDisk,
}

/// Injects a fault into a node, or into all nodes of a region at the same time.
pub async fn inject(
    fault: ProcessFault,
    target: &Target,
    cluster: &LocalCluster,
    directory: &Path,
) -> Result<ChaosReport, CliError> {
    let (nodes, subject) = match target.resolve(cluster).await? {
        Selection::Node(node) => (vec![node], node.label()),
        Selection::Region(region) => {
            let mut nodes: Vec<&LocalNode> = cluster.nodes_in(region).collect();
            // If the fault applies to no node, the error of the first node says why.
            if nodes.iter().any(|node| fault.applies_to(node.state())) {
                nodes.retain(|node| fault.applies_to(node.state()));
            }
            let names = list_nodes(nodes.iter().map(|node| node.name.as_str()));
            (nodes, format!("region {region} ({names})"))
        }
    };
    let results = futures::future::join_all(nodes.iter().map(|node| fault.apply(node, directory)));
    results.await.into_iter().collect::<Result<(), _>>()?;
    let nodes = nodes.iter().map(|node| node.name.clone()).collect();
    Ok(ChaosReport { nodes, text: format!("{subject} {}", fault.describe()) })
}

impl ProcessFault {
    fn applies_to(self, state: ProcessState) -> bool {
        match self {
            Self::Kill | Self::Pause => state != ProcessState::Exited,
            Self::Resume => state == ProcessState::Paused,
            Self::Restart => state == ProcessState::Exited,
            Self::LoseDisk => true,
        }
    }

    async fn apply(self, node: &LocalNode, directory: &Path) -> Result<(), CliError> {
        match self {
            Self::Kill => kill(node).await,
            Self::Pause => send_signal(node, Signal::STOP),
            Self::Resume => resume(node),
            Self::Restart => restart(directory, node).await,
            Self::LoseDisk => lose_disk(directory, node).await,
        }
    }

    /// What has happened, as the end of a sentence.
    fn describe(self) -> &'static str {
        match self {
            Self::Kill => "was killed; `stead chaos restart` starts it again",
            Self::Pause => "is paused; `stead chaos resume` resumes it",
            Self::Resume | Self::Restart => "is running again",
            Self::LoseDisk => {
                "was killed and its data deleted; `stead chaos restart` starts it as a new node"
            }
        }
    }
}

/// Kills a node, and waits until it has exited. Before that, a restart would skip the node.
async fn kill(node: &LocalNode) -> Result<(), CliError> {
    send_signal(node, Signal::KILL)?;
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while node.state() != ProcessState::Exited {
        if Instant::now() >= deadline {
            return Err(CliError::failed(format!("{} did not exit", node.label())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn resume(node: &LocalNode) -> Result<(), CliError> {
    if node.state() == ProcessState::Running {
        return Err(CliError::usage(format!("{} is not paused", node.label())));
    }
    send_signal(node, Signal::CONT)
}

/// Has `stead up` start a node, and waits until it is ready.
async fn restart(directory: &Path, node: &LocalNode) -> Result<(), CliError> {
    if node.state() != ProcessState::Exited {
        return Err(CliError::usage(format!("{} is still running", node.label()))
            .hint("`stead chaos kill` kills it"));
    }
    request_start(directory, node)
        .map_err(|error| CliError::file("write to", directory, &error))?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let mut hints = Vec::new();
        if !is_start_requested(directory, node) {
            let ready = Request::get("/readyz");
            match node.admin_client().send("checking readiness", ready).await {
                Ok(_) => return Ok(()),
                Err(error) => hints = error.hints,
            }
            let cluster = LocalCluster::load_running(directory)?;
            let current = cluster.find_node(&node.name)?;
            if current.process != node.process && current.state() == ProcessState::Exited {
                return Err(start_error(directory, node, "exited while starting")
                    .hint(node.log_tail(directory)));
            }
        }
        if Instant::now() >= deadline {
            let error = start_error(directory, node, "is not ready yet");
            return Err(hints.into_iter().fold(error, CliError::hint));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn start_error(directory: &Path, node: &LocalNode, problem: &str) -> CliError {
    CliError::new(ExitCode::Unavailable, format!("{} {problem}", node.label()))
        .hint(format!("see its log: {}", node.log_file(directory).display()))
}

/// Kills a node and deletes its data.
async fn lose_disk(directory: &Path, node: &LocalNode) -> Result<(), CliError> {
    if node.state() != ProcessState::Exited {
        kill(node).await?;
    }
    let data = node.data_directory(directory);
    match std::fs::remove_dir_all(&data) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(CliError::file("delete", &data, &error)),
    }
}

fn send_signal(node: &LocalNode, signal: Signal) -> Result<(), CliError> {
    let sent = match node.process {
        Some(process) => process.signal(signal).map_err(|error| {
            CliError::failed(format!("could not send a signal to {}: {error}", node.label()))
        })?,
        None => false,
    };
    match sent {
        true => Ok(()),
        false => Err(CliError::usage(format!("{} is not running", node.label()))
            .hint("`stead chaos restart` starts it")),
    }
}

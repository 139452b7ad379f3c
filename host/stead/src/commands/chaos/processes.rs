//! Faults of a node's process and disk.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use rustix::process::Signal;
use stead_client::Request;
use stead_local::{LocalCluster, LocalNode, ProcessState, is_start_requested, request_start};
use stead_terminal::{CliError, ExitCode};

use super::ChaosReport;

/// How long a killed process may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node may take to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Kills a node.
pub fn kill(node: &LocalNode) -> Result<ChaosReport, CliError> {
    send_signal(node, Signal::KILL)?;
    Ok(ChaosReport::of_node(node, "was killed; `stead chaos restart` starts it again"))
}

/// Pauses a node.
pub fn pause(node: &LocalNode) -> Result<ChaosReport, CliError> {
    send_signal(node, Signal::STOP)?;
    Ok(ChaosReport::of_node(node, "is paused; `stead chaos resume` resumes it"))
}

/// Resumes a paused node.
pub fn resume(node: &LocalNode) -> Result<ChaosReport, CliError> {
    if node.state() == ProcessState::Running {
        return Err(CliError::usage(format!("{} is not paused", node.label())));
    }
    send_signal(node, Signal::CONT)?;
    Ok(ChaosReport::of_node(node, "is running again"))
}

/// Has `stead up` start a node, and waits until it is ready.
pub async fn restart(directory: &Path, node: &LocalNode) -> Result<ChaosReport, CliError> {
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
                Ok(_) => return Ok(ChaosReport::of_node(node, "is running again")),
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
pub async fn lose_disk(directory: &Path, node: &LocalNode) -> Result<ChaosReport, CliError> {
    if node.state() != ProcessState::Exited {
        send_signal(node, Signal::KILL)?;
    }
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while node.state() != ProcessState::Exited {
        if Instant::now() >= deadline {
            return Err(CliError::failed(format!("{} did not exit", node.label())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let data = node.data_directory(directory);
    match std::fs::remove_dir_all(&data) {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => return Err(CliError::file("delete", &data, &error)),
    }
    let event = "was killed and its data deleted; `stead chaos restart` starts it as a new node";
    Ok(ChaosReport::of_node(node, event))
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

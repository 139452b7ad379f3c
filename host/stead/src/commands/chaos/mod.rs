//! `stead chaos`: injects faults into the cluster that `stead up` runs.

mod network;
mod processes;
mod target;

use std::path::PathBuf;

use serde_json::json;
use stead_local::{LocalCluster, default_directory};
use stead_terminal::{CliError, Screen};

use self::processes::ProcessFault;

/// Inject faults into the cluster that `stead up` runs.
///
/// NODE is a number, the start of a node's id, or an address. `leader-of TYPE/ID` selects
/// the node that runs an entity, and `region NAME` all nodes of a region.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: ChaosCommand,
    /// Directory of the cluster [env: STEAD_UP_DIR] [default: .stead-up]
    #[arg(long, value_name = "DIR", global = true)]
    data: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long, global = true)]
    json: bool,
}

/// The faults, and how to end them.
#[derive(Debug, clap::Subcommand)]
enum ChaosCommand {
    /// Kill a node or region (SIGKILL)
    Kill(target::Target),
    /// Pause a node or region (SIGSTOP)
    Pause(target::Target),
    /// Resume a paused node or region (SIGCONT)
    Resume(target::Target),
    /// Start a node or region that has exited
    Restart(target::Target),
    /// Kill a node or region and delete its data
    LoseDisk(target::Target),
    Partition(network::Partition),
    /// End all network partitions
    Heal,
}

impl Args {
    /// Whether `--json` was given.
    pub fn json_output(&self) -> bool {
        self.json
    }
}

/// What was done.
struct ChaosReport {
    /// The numbers of the affected nodes.
    nodes: Vec<String>,
    /// A message for people.
    text: String,
}

/// Injects the fault and prints what was done.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let directory = args.data.clone().unwrap_or_else(default_directory);
    let cluster = LocalCluster::load_running(&directory)?;
    let inject = |fault, target| processes::inject(fault, target, &cluster, &directory);
    let report = match &args.command {
        ChaosCommand::Kill(target) => inject(ProcessFault::Kill, target).await,
        ChaosCommand::Pause(target) => inject(ProcessFault::Pause, target).await,
        ChaosCommand::Resume(target) => inject(ProcessFault::Resume, target).await,
        ChaosCommand::Restart(target) => inject(ProcessFault::Restart, target).await,
        ChaosCommand::LoseDisk(target) => inject(ProcessFault::LoseDisk, target).await,
        ChaosCommand::Partition(partition) => network::partition(&cluster, partition).await,
        ChaosCommand::Heal => network::heal(&cluster).await,
    }?;
    let screen = Screen::new(args.json);
    match screen.json {
        true => screen.json(&json!({"nodes": report.nodes, "text": report.text})),
        false => screen.line(report.text),
    }
}

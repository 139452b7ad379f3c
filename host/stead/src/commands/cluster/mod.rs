//! `stead cluster`: creates the cluster, shows its status, sets preferred regions, and recovers it from lost majorities.

mod create;
mod prefer;
mod recover;
mod status;
mod warnings;

use stead_terminal::CliError;

/// Create the cluster, show its status, prefer regions, or recover from a lost majority.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: ClusterCommand,
}

/// Operations on the cluster.
#[derive(Debug, clap::Subcommand)]
enum ClusterCommand {
    #[command(alias = "found")]
    Create(create::Args),
    Status(status::Args),
    Prefer(prefer::Args),
    Recover(recover::Args),
}

impl Args {
    /// Whether `--json` was given.
    pub fn json_output(&self) -> bool {
        match &self.command {
            ClusterCommand::Create(args) => args.client.json,
            ClusterCommand::Status(args) => args.client.json,
            ClusterCommand::Prefer(args) => args.client.json,
            ClusterCommand::Recover(args) => args.client.json,
        }
    }
}

/// Runs the subcommand.
pub async fn run(args: &Args) -> Result<(), CliError> {
    match &args.command {
        ClusterCommand::Create(args) => create::run(args).await,
        ClusterCommand::Status(args) => status::run(args).await,
        ClusterCommand::Prefer(args) => prefer::run(args).await,
        ClusterCommand::Recover(args) => recover::run(args).await,
    }
}

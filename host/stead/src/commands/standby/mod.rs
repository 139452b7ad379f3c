//! `stead standby`: shows and changes the roles in a pair of clusters.

mod export;
mod promote;
mod report;
mod status;
mod switchover;

use stead_terminal::CliError;

/// Show the role of a cluster that has or is a standby, or change the primary.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: StandbyCommand,
}

/// Operations on a cluster of a pair.
#[derive(Debug, clap::Subcommand)]
enum StandbyCommand {
    Status(status::Args),
    Switchover(switchover::Args),
    Promote(promote::Args),
    Export(export::Args),
}

impl Args {
    /// Whether `--json` was given.
    pub fn json_output(&self) -> bool {
        match &self.command {
            StandbyCommand::Status(args) => args.client.json,
            StandbyCommand::Switchover(args) => args.client.json,
            StandbyCommand::Promote(args) => args.client.json,
            StandbyCommand::Export(args) => args.client.json,
        }
    }
}

/// Runs the subcommand.
pub async fn run(args: &Args) -> Result<(), CliError> {
    match &args.command {
        StandbyCommand::Status(args) => status::run(args).await,
        StandbyCommand::Switchover(args) => switchover::run(args).await,
        StandbyCommand::Promote(args) => promote::run(args).await,
        StandbyCommand::Export(args) => export::run(args).await,
    }
}

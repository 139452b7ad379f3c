//! The command line: the list of commands and their dispatch.

use clap::{CommandFactory as _, Parser, Subcommand};
use stead_terminal::{CliError, EXIT_CODES};

use crate::{commands, runtime::block_on};

/// Run stateful entities as WebAssembly components, on one node or a cluster.
///
/// Stead stores the events of each entity in a replicated journal, runs each entity on
/// one node at a time, and serves it over HTTP.
#[derive(Debug, Parser)]
#[command(name = "stead", version, propagate_version = true, after_long_help = EXIT_CODES)]
pub struct Cli {
    /// The command to run.
    #[command(subcommand)]
    pub command: Command,
}

/// All commands, in the order of `stead --help`. Their descriptions are those of their `Args`.
#[derive(Debug, Subcommand)]
pub enum Command {
    Node(commands::node::Args),
    Up(commands::up::Args),
    Chaos(commands::chaos::Args),
    Config(commands::config::Args),
    Dev(commands::dev::Args),
    New(commands::new::Args),
    Sdk(commands::sdk::Args),
    Doctor(commands::doctor::Args),
    Build(commands::build::Args),
    Test(commands::test::Args),
    Deploy(commands::deploy::Args),
    Undeploy(commands::undeploy::Args),
    Rollback(commands::rollback::Args),
    Ls(commands::ls::Args),
    Types(commands::types::Args),
    Entities(commands::entities::Args),
    Call(commands::call::Args),
    Query(commands::query::Args),
    Events(commands::events::Args),
    Import(commands::import::Args),
    Export(commands::export::Args),
    Connect(commands::connect::Args),
    Snapshot(commands::snapshot::Args),
    Trace(commands::trace::Args),
    Timers(commands::timers::Args),
    Producers(commands::producers::Args),
    Views(commands::views::Args),
    Sql(commands::sql::Args),
    Collections(commands::collections::Args),
    Subscriptions(commands::subscriptions::Args),
    DeadLetters(commands::dead_letters::Args),
    Inspect(commands::inspect::Args),
    Why(commands::why::Args),
    Status(commands::status::Args),
    Cluster(commands::cluster::Args),
    Standby(commands::standby::Args),
    Partitions(commands::partitions::Args),
    Token(commands::token::Args),
    Backup(commands::backup::Args),
    Restore(commands::restore::Args),
    Bench(commands::bench::Args),
    Completions(commands::completions::Args),
}

impl Command {
    /// Runs the command to its end.
    pub fn run(self) -> Result<(), CliError> {
        match self {
            Self::Node(args) => commands::node::run(&args),
            Self::Up(args) => block_on(commands::up::run(&args)),
            Self::Chaos(args) => block_on(commands::chaos::run(&args)),
            Self::Config(args) => commands::config::run(&args),
            Self::Dev(args) => commands::dev::run(&args),
            Self::New(args) => commands::new::run(&args),
            Self::Sdk(args) => commands::sdk::run(&args),
            Self::Doctor(args) => block_on(commands::doctor::run(&args)),
            Self::Build(args) => block_on(commands::build::run(&args)),
            Self::Test(args) => block_on(commands::test::run(&args)),
            Self::Types(args) => block_on(commands::types::run(&args)),
            Self::Deploy(args) => block_on(commands::deploy::run(&args)),
            Self::Undeploy(args) => block_on(commands::undeploy::run(&args)),
            Self::Rollback(args) => block_on(commands::rollback::run(&args)),
            Self::Ls(args) => block_on(commands::ls::run(&args)),
            Self::Entities(args) => block_on(commands::entities::run(&args)),
            Self::Call(args) => block_on(commands::call::run(&args)),
            Self::Query(args) => block_on(commands::query::run(&args)),
            Self::Events(args) => block_on(commands::events::run(&args)),
            Self::Import(args) => block_on(commands::import::run(&args)),
            Self::Export(args) => block_on(commands::export::run(&args)),
            Self::Connect(args) => commands::connect::run(&args),
            Self::Snapshot(args) => block_on(commands::snapshot::run(&args)),
            Self::Trace(args) => block_on(commands::trace::run(&args)),
            Self::Timers(args) => block_on(commands::timers::run(&args)),
            Self::Producers(args) => block_on(commands::producers::run(&args)),
            Self::Views(args) => block_on(commands::views::run(&args)),
            Self::Sql(args) => block_on(commands::sql::run(&args)),
            Self::Collections(args) => block_on(commands::collections::run(&args)),
            Self::Subscriptions(args) => block_on(commands::subscriptions::run(&args)),
            Self::DeadLetters(args) => block_on(commands::dead_letters::run(&args)),
            Self::Inspect(args) => block_on(commands::inspect::run(&args)),
            Self::Why(args) => block_on(commands::why::run(&args)),
            Self::Status(args) => block_on(commands::status::run(&args)),
            Self::Cluster(args) => block_on(commands::cluster::run(&args)),
            Self::Standby(args) => block_on(commands::standby::run(&args)),
            Self::Partitions(args) => block_on(commands::partitions::run(&args)),
            Self::Token(args) => commands::token::run(&args),
            Self::Backup(args) => block_on(commands::backup::run(&args)),
            Self::Restore(args) => block_on(commands::restore::run(&args)),
            Self::Bench(args) => commands::bench::run(&args),
            Self::Completions(args) => commands::completions::run(&args, &mut Cli::command()),
        }
    }

    /// Whether `--json` was given. Errors are then printed as JSON, too.
    pub fn json_output(&self) -> bool {
        match self {
            Self::Dev(_) | Self::Completions(_) => false,
            Self::Node(args) => args.json_output(),
            Self::Up(args) => args.json,
            Self::Chaos(args) => args.json_output(),
            Self::Config(args) => args.json,
            Self::New(args) => args.json,
            Self::Sdk(args) => args.json_output(),
            Self::Doctor(args) => args.json,
            Self::Build(args) => args.json,
            Self::Test(args) => args.json,
            Self::Types(args) => args.client.json,
            Self::Deploy(args) => args.client.json,
            Self::Undeploy(args) => args.client.json,
            Self::Rollback(args) => args.client.json,
            Self::Ls(args) => args.client.json,
            Self::Entities(args) => args.client.json,
            Self::Call(args) => args.client.json,
            Self::Query(args) => args.client.json,
            Self::Events(args) => args.client.json,
            Self::Import(args) => args.client.json,
            Self::Export(args) => args.client.json,
            Self::Connect(args) => args.json,
            Self::Snapshot(args) => args.client.json,
            Self::Trace(args) => args.client.json,
            Self::Timers(args) => args.client.json,
            Self::Producers(args) => args.client.json,
            Self::Views(args) => args.client.json,
            Self::Sql(args) => args.client.json,
            Self::Collections(args) => args.client().json,
            Self::Subscriptions(args) => args.client().json,
            Self::DeadLetters(args) => args.client.json,
            Self::Inspect(args) => args.client.json,
            Self::Why(args) => args.client.json,
            Self::Status(args) => args.client.json,
            Self::Cluster(args) => args.json_output(),
            Self::Standby(args) => args.json_output(),
            Self::Partitions(args) => args.client.json,
            Self::Token(args) => args.json,
            Self::Backup(args) => args.client.json,
            Self::Restore(args) => args.json,
            Self::Bench(args) => args.client.json,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clap_accepts_all_definitions() {
        Cli::command().debug_assert();
    }
}

//! `stead node`: runs a node; `stead node drain` empties one.

mod drain;

use std::path::PathBuf;

use stead_config::{ConfigSources, NodeConfig, Override};
use stead_terminal::CliError;

use crate::runtime;

/// Run a node until SIGTERM or SIGINT.
///
/// The node then transfers its leaderships, finishes accepted requests and closes its
/// stores. With the setting cluster.handover, it first stays until the cluster can do without
/// it. A second signal ends it at once.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<NodeCommand>,
    #[command(flatten)]
    flags: NodeFlags,
    /// Exit when this process exits; `stead up` sets it
    #[arg(long, value_name = "PID", hide = true)]
    exit_with_parent: Option<u32>,
}

/// Operations on a running node.
#[derive(Debug, clap::Subcommand)]
enum NodeCommand {
    Drain(drain::Args),
}

impl Args {
    /// Whether `--json` was given.
    pub fn json_output(&self) -> bool {
        match &self.command {
            Some(NodeCommand::Drain(args)) => args.client.json,
            None => false,
        }
    }
}

/// Flags for the settings of a node.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct NodeFlags {
    /// Configuration file [env: STEAD_CONFIG] [default: stead.toml, if it exists]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Data directory (node.data)
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,
    /// Address for commands and queries (ingress.listen)
    #[arg(long, value_name = "ADDRESS")]
    pub ingress_listen: Option<String>,
    /// Address of the admin API (admin.listen)
    #[arg(long, value_name = "ADDRESS")]
    pub admin_listen: Option<String>,
    /// Threads that run entity code (node.worker-threads)
    #[arg(long, value_name = "COUNT")]
    pub worker_threads: Option<String>,
    /// Level of the log, or levels by module (log.filter)
    #[arg(long, value_name = "FILTER")]
    pub log_filter: Option<String>,
    /// Format of the log: text or json (log.format)
    #[arg(long, value_name = "FORMAT")]
    pub log_format: Option<String>,
    /// Any setting, as section.key=value; can be repeated
    #[arg(long, value_name = "SETTING")]
    pub set: Vec<String>,
}

impl NodeFlags {
    /// Everything that the configuration is read from. `--set` is overridden by other flags.
    pub fn config_sources(&self) -> ConfigSources {
        let flags = [
            ("node.data", "--data", &self.data),
            ("ingress.listen", "--ingress-listen", &self.ingress_listen),
            ("admin.listen", "--admin-listen", &self.admin_listen),
            ("node.worker-threads", "--worker-threads", &self.worker_threads),
            ("log.filter", "--log-filter", &self.log_filter),
            ("log.format", "--log-format", &self.log_format),
        ];
        let flags = flags.into_iter().filter_map(|(name, flag, value)| {
            Some(Override { name: name.into(), value: value.clone()?, flag: flag.into() })
        });
        let set = self.set.iter().map(|argument| Override::from_set_flag(argument));
        ConfigSources::from_process(self.config.clone(), set.chain(flags).collect())
    }
}

/// Runs a node, or the subcommand.
pub fn run(args: &Args) -> Result<(), CliError> {
    if let Some(NodeCommand::Drain(args)) = &args.command {
        return runtime::block_on(drain::run(args));
    }
    if let Some(parent) = args.exit_with_parent {
        stead_server::exit_with_parent(parent)?;
    }
    let loaded = stead_config::load(&args.flags.config_sources())?;
    let config = NodeConfig::from_settings(&loaded.settings);
    stead_server::logging::init(&config.log);
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    stead_server::run(config)
}

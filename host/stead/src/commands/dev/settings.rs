//! The settings of the temporary node.

use std::{
    net::{SocketAddr, TcpListener},
    path::Path,
};

use stead_config::{ConfigSources, LogFilter, NodeConfig, Override};
use stead_terminal::{CliError, Screen, describe_busy_port};

use super::Args;

/// Shows warnings, and everything that entity code logs.
const LOG_FILTER: &str = "warn,stead::guest=trace,stead::audit=off";
/// Web pages of this machine may call the ingress, from any port.
const LOOPBACK_HOSTS: &str = "localhost, *.localhost, 127.0.0.1, [::1]";

/// Reads the configuration like `stead node`, but with a data directory, free ports and a log
/// filter for development. `temporary` is the data directory unless `--keep` sets it.
pub fn node_config(
    args: &Args,
    temporary: Option<&Path>,
    screen: &Screen,
) -> Result<NodeConfig, CliError> {
    let data = temporary.or(args.keep.as_deref()).unwrap_or(Path::new("")).display().to_string();
    let flags = [
        ("ingress.listen", "--ingress-listen", args.ingress_listen.clone()),
        ("admin.listen", "--admin-listen", args.admin_listen.clone()),
    ];
    let flags = flags.into_iter().filter_map(|(name, flag, value)| {
        Some(Override { name: name.into(), value: value?, flag: flag.into() })
    });
    let data = Override { name: "node.data".into(), value: data, flag: "--keep".into() };
    let set = args.set.iter().map(|argument| Override::from_set_flag(argument));
    let overrides = std::iter::once(data).chain(set).chain(flags).collect();
    let loaded = stead_config::load(&ConfigSources::from_process(None, overrides))?;
    let mut config = NodeConfig::from_settings(&loaded.settings);
    if loaded.settings.is_default("log", "filter") {
        config.log.filter = LogFilter(LOG_FILTER.into());
    }
    config.ingress.failure_details |= loaded.settings.is_default("ingress", "failure_details");
    if loaded.settings.is_default("ingress", "allowed_hosts") {
        config.ingress.allowed_hosts = LOOPBACK_HOSTS.into();
    }
    config.egress.allow_loopback |= ["allow_local", "allow_loopback"]
        .iter()
        .all(|name| loaded.settings.is_default("egress", name));
    if let Some(port) = args.port {
        config.ingress.listen.set_port(port);
        config.admin.listen.set_port(port + 1);
        return Ok(config);
    }
    if args.ingress_listen.is_none() {
        config.ingress.listen = available_address(config.ingress.listen, screen);
    }
    if args.admin_listen.is_none() {
        config.admin.listen = available_address(config.admin.listen, screen);
    }
    Ok(config)
}

/// The address itself, or one with a free port if it is in use.
fn available_address(address: SocketAddr, screen: &Screen) -> SocketAddr {
    match TcpListener::bind(address) {
        Ok(_) => address,
        Err(error) => {
            if error.kind() == std::io::ErrorKind::AddrInUse {
                let busy = describe_busy_port(address);
                screen
                    .warning(format_args!("{busy}; using a free port instead; --port chooses one"));
            }
            SocketAddr::new(address.ip(), 0)
        }
    }
}

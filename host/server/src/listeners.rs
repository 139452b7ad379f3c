//! The sockets and certificates of a node's HTTP servers.

use std::{net::SocketAddr, path::PathBuf};

use stead_config::NodeConfig;
use stead_ingress::{AllowedHost, Listener, TlsCertificate};
use stead_terminal::{CliError, describe_busy_port};
use tokio::net::TcpListener;

use crate::address_family::bind_with_fallback;

pub struct Listeners {
    pub ingress: Listener,
    pub admin: Listener,
    pub monitoring: Option<Listener>,
}

impl Listeners {
    pub fn bind(config: &NodeConfig) -> Result<Self, CliError> {
        check_secret(config)?;
        let NodeConfig { ingress, admin, monitoring, .. } = config;
        if !admin.listen.ip().is_loopback() && admin.tls_certificate.is_none() {
            tracing::warn!(
                "the admin API has no admin.tls-certificate, so tokens cross the network unencrypted"
            );
        }
        Ok(Self {
            ingress: Listener {
                socket: listen("ingress.listen", ingress.listen)?,
                certificate: certificate("ingress", &ingress.tls_certificate, &ingress.tls_key)?,
                allowed_hosts: hosts("ingress", &ingress.allowed_hosts),
                withdrawal: Default::default(),
            },
            admin: Listener {
                socket: listen("admin.listen", admin.listen)?,
                certificate: certificate("admin", &admin.tls_certificate, &admin.tls_key)?,
                allowed_hosts: hosts("admin", &admin.allowed_hosts),
                withdrawal: Default::default(),
            },
            monitoring: monitoring
                .listen
                .map(|address| listen("monitoring.listen", address))
                .transpose()?
                .map(Listener::from),
        })
    }
}

/// Without a secret, operators and other nodes must be on this machine.
fn check_secret(NodeConfig { cluster, admin, .. }: &NodeConfig) -> Result<(), CliError> {
    if cluster.secret.is_some() {
        return Ok(());
    }
    let setting = if cluster.enabled && !cluster.listen.ip().is_loopback() {
        format!("cluster.listen={}", cluster.listen)
    } else if !admin.listen.ip().is_loopback() {
        format!("admin.listen={}", admin.listen)
    } else if !admin.trust_loopback {
        "admin.trust-loopback=false".into()
    } else {
        tracing::info!(
            "there is no cluster.secret, so operators and other nodes can connect only from this machine"
        );
        return Ok(());
    };
    Err(CliError::usage(format!("{setting} needs a cluster.secret"))
        .hint("create one with `openssl rand -hex 32`, and set STEAD_CLUSTER_SECRET on all nodes"))
}

fn certificate(
    section: &str,
    chain: &Option<PathBuf>,
    key: &Option<PathBuf>,
) -> Result<Option<TlsCertificate>, CliError> {
    match (chain, key) {
        (None, None) => Ok(None),
        (Some(chain), Some(key)) => TlsCertificate::watch(chain.clone(), key.clone())
            .map(Some)
            .map_err(|error| CliError::usage(format!("{section}: {error}"))),
        _ => Err(CliError::usage(format!(
            "TLS needs both {section}.tls-certificate and {section}.tls-key"
        ))),
    }
}

/// An invalid entry allows nothing, so it doesn't keep the node from starting.
fn hosts(section: &str, list: &str) -> Vec<AllowedHost> {
    let entries =
        list.split(|c: char| c == ',' || c.is_whitespace()).filter(|entry| !entry.is_empty());
    let parse = |entry: &str| {
        let parsed = entry.parse::<AllowedHost>();
        parsed
            .inspect_err(|error| {
                tracing::warn!("{section}.allowed-hosts: {entry:?} is ignored: {error}")
            })
            .ok()
    };
    entries.filter_map(parse).collect()
}

pub fn local_address(listener: &TcpListener) -> Result<SocketAddr, CliError> {
    listener
        .local_addr()
        .map_err(|error| CliError::failed(format!("could not read a socket's address: {error}")))
}

fn listen(setting: &str, address: SocketAddr) -> Result<TcpListener, CliError> {
    bind_with_fallback(address, stead_ingress::listen).map_err(|cause| {
        let error = CliError::failed(format!("{setting}: could not listen on {address}: {cause}"));
        match cause.kind() {
            std::io::ErrorKind::AddrInUse => error.hint(describe_busy_port(address)),
            std::io::ErrorKind::PermissionDenied => {
                error.hint("ports below 1024 need privileges; choose a higher port")
            }
            _ => error,
        }
    })
}

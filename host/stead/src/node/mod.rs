//! The node process: binds its addresses, opens the cluster node, serves until shutdown.

pub mod logging;
mod memory_limit;
mod open_files_limit;
mod options;
mod parent_death;
mod shutdown;

use std::{net::SocketAddr, time::Duration};

use futures::FutureExt as _;
use stead_cluster::{Cluster, ClusterThreads};
use stead_ingress::{AdminOptions, serve_admin, serve_ingress};
use tokio::{net::TcpListener, sync::oneshot, task::JoinHandle};

pub use open_files_limit::raise_open_files_limit;
pub use parent_death::exit_with_parent;
pub use shutdown::Shutdown;

use crate::{config::NodeConfig, error::CliError, runtime};

/// The argument with which a node starts its own binary to compile a component.
pub const COMPILE_WORKER: &str = "compile-worker";

/// The addresses of a running node.
#[derive(Debug, Clone, Copy)]
pub struct NodeAddresses {
    /// The ingress: commands and queries.
    pub ingress: SocketAddr,
    /// The admin API.
    pub admin: SocketAddr,
}

/// Runs a node until SIGTERM or SIGINT.
pub fn run(config: NodeConfig) -> Result<(), CliError> {
    runtime::multi_thread()?.block_on(async {
        let shutdown = Shutdown::on_signals()?;
        run_until(config, shutdown, |addresses| {
            tracing::info!(
                "ready: entities at http://{}/entities/, admin API at http://{}/",
                addresses.ingress,
                addresses.admin
            );
        })
        .await
    })
}

/// Runs a node until `shutdown` is requested. Calls `on_ready` once the node is open.
pub async fn run_until(
    config: NodeConfig,
    shutdown: Shutdown,
    on_ready: impl FnOnce(NodeAddresses),
) -> Result<(), CliError> {
    let open_files_max = raise_open_files_limit();
    // Bind first: an address in use is then reported before the journal is recovered.
    let ingress = listen("ingress.listen", config.ingress.listen)?;
    let admin = listen("admin.listen", config.admin.listen)?;
    let addresses =
        NodeAddresses { ingress: local_address(&ingress)?, admin: local_address(&admin)? };
    let node_bytes = memory_limit::memory_limit(config.memory.nodes);
    let memory = options::MemoryLimits::new(&config, node_bytes);
    let node_options = options::node(&config, &memory)?;
    let egress = options::egress(&config);
    let cluster_options = options::cluster(&config, addresses.ingress)?;
    // Both servers accept requests from now on, and answer 503 until the cluster is open. They
    // stop later than the node resigns, so that callers can use it until then.
    let stop_serving = Shutdown::default();
    let (cluster_opened, cluster) = oneshot::channel();
    let cluster = until_open(cluster).boxed().shared();
    let servers = [
        tokio::spawn(serve_ingress(
            ingress,
            cluster.clone(),
            options::ingress(&config, &memory, open_files_max),
            stop_serving.requested(),
        )),
        tokio::spawn(serve_admin(
            admin,
            cluster,
            AdminOptions {
                ingress_address: Some(addresses.ingress),
                ..options::admin(&config, &memory, open_files_max)
            },
            stop_serving.requested(),
        )),
    ];
    let runtime = tokio::runtime::Handle::current();
    let open = move || Cluster::open(node_options, egress, cluster_options, &runtime);
    let (cluster, threads) = tokio::task::spawn_blocking(open)
        .await
        .map_err(|error| CliError::failed(format!("could not open the node: {error}")))?
        .map_err(|error| CliError::failed(error.to_string()))?;
    // Fails only if a server has panicked.
    let _ = cluster_opened.send(cluster.clone());
    on_ready(addresses);
    shutdown.requested().await;
    if !cluster.resign().await {
        tracing::warn!("could not transfer the leadership of all partitions to other nodes");
    }
    stop_serving.request();
    stop(cluster, threads, servers, config.node.stop_timeout).await
}

/// Finishes accepted requests, then closes all stores.
async fn stop<Server>(
    cluster: Cluster,
    threads: ClusterThreads,
    servers: [JoinHandle<Server>; 2],
    timeout: Duration,
) -> Result<(), CliError> {
    for server in servers {
        if let Err(error) = server.await {
            tracing::error!(%error, "an HTTP server panicked");
        }
    }
    if !cluster.node().partitions().drain(timeout).await {
        tracing::warn!(
            "accepted requests did not finish within node.stop-timeout; acknowledged commands are \
             safe"
        );
    }
    cluster.leave().await;
    drop(cluster);
    let could_not_close = |error: &dyn std::fmt::Display| {
        CliError::failed(format!("could not close the stores: {error}"))
    };
    tokio::task::spawn_blocking(move || threads.close())
        .await
        .map_err(|error| could_not_close(&error))?
        .map_err(|error| could_not_close(&error))?;
    tracing::info!("stopped; all stores are closed");
    Ok(())
}

/// Waits for the cluster. If opening it fails, this never resolves: the process exits.
async fn until_open(cluster: oneshot::Receiver<Cluster>) -> Cluster {
    match cluster.await {
        Ok(cluster) => cluster,
        Err(_) => std::future::pending().await,
    }
}

fn local_address(listener: &TcpListener) -> Result<SocketAddr, CliError> {
    listener
        .local_addr()
        .map_err(|error| CliError::failed(format!("could not read a socket's address: {error}")))
}

fn listen(setting: &str, address: SocketAddr) -> Result<TcpListener, CliError> {
    stead_ingress::listen(address).map_err(|cause| {
        let error = CliError::failed(format!("{setting}: could not listen on {address}: {cause}"));
        match cause.kind() {
            std::io::ErrorKind::AddrInUse => error.hint("is another node running?"),
            std::io::ErrorKind::PermissionDenied => {
                error.hint("ports below 1024 need privileges; choose a higher port")
            }
            _ => error,
        }
    })
}

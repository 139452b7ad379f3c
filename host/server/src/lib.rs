//! The node process: binds its addresses, opens the cluster node, serves until shutdown.

#![forbid(unsafe_code)]

mod address_family;
#[cfg(target_os = "linux")]
mod huge_pages;
mod listeners;
pub mod logging;
mod memory_budget;
mod memory_limit;
mod open_files_limit;
mod options;
mod parent_death;
mod peer_link;
mod restore;
mod shutdown;
pub mod worker_process;

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::FutureExt as _;
use stead_cluster::{Cluster, ClusterThreads};
use stead_config::{Handover, NodeConfig};
use stead_ingress::{AdminOptions, Withdrawal, serve_admin, serve_ingress, serve_monitoring};
use stead_terminal::CliError;
use tokio::{runtime::Runtime, sync::oneshot, task::JoinHandle};

pub use open_files_limit::raise_open_files_limit;
pub use parent_death::exit_with_parent;
pub use restore::{Restore, RestoreError};
pub use shutdown::Shutdown;

use self::{
    listeners::{Listeners, local_address},
    memory_budget::MemoryBudget,
};

/// After a handover, a node serves until no caller has connected for this long.
const QUIET_TIME: Duration = Duration::from_secs(3);
/// Callers that know the node's address would keep it for ever.
const QUIET_TIMEOUT: Duration = Duration::from_secs(45);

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
    make_new_files_private();
    let [ingress, admin] = [&config.ingress.tls_certificate, &config.admin.tls_certificate]
        .map(|certificate| if certificate.is_some() { "https" } else { "http" });
    runtime(&config)?.block_on(async {
        let shutdown = Shutdown::on_signals()?;
        run_until(config, shutdown, |addresses| {
            tracing::info!(
                "ready: entities at {ingress}://{}/entities/, admin API at {admin}://{}/",
                addresses.ingress,
                addresses.admin
            );
        })
        .await
    })
}

/// Creates the runtime for a node with these settings. Its threads do I/O only; entity code runs on
/// threads of its own.
pub fn runtime(config: &NodeConfig) -> Result<Runtime, CliError> {
    memory_budget::check_total(config)?;
    let memory = memory_budget(config);
    // Before the threads start: each touches pages of its own.
    #[cfg(target_os = "linux")]
    huge_pages::disable_if_small(memory.total);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if memory.threads(cores) < cores {
        builder.worker_threads(memory.threads(cores));
    }
    builder.thread_name("stead-io").enable_all().build().map_err(CliError::no_runtime)
}

/// Checks the memory settings before a node is started. Returns the warning that the node would log.
pub fn check_memory(config: &NodeConfig) -> Result<Option<String>, CliError> {
    memory_budget::check_total(config)?;
    Ok(memory_budget(config).warning())
}

fn memory_budget(config: &NodeConfig) -> MemoryBudget {
    MemoryBudget::new(config, memory_limit::memory_limit(config.memory.total, config.memory.nodes))
}

/// Lets only this process's user read the files that it creates from now on.
pub fn make_new_files_private() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// Runs a node until `shutdown` is requested. Calls `on_ready` once the node is open.
pub async fn run_until(
    config: NodeConfig,
    shutdown: Shutdown,
    on_ready: impl FnOnce(NodeAddresses),
) -> Result<(), CliError> {
    let open_files_max = raise_open_files_limit();
    // Bind first: an address in use is then reported before the journal is recovered.
    let Listeners { ingress, admin, monitoring } = Listeners::bind(&config)?;
    let addresses = NodeAddresses {
        ingress: local_address(&ingress.socket)?,
        admin: local_address(&admin.socket)?,
    };
    let memory = memory_budget(&config);
    memory.log();
    let node_options = options::node(&config, &memory)?;
    let cluster_options = options::cluster(&config, addresses.ingress)?;
    // The servers accept requests from now on, and answer 503 until the cluster is open. They
    // stop later than the node resigns, so that callers can use it until then.
    let stop_serving = Shutdown::default();
    let (cluster_opened, cluster) = oneshot::channel();
    let cluster = until_open(cluster).boxed().shared();
    let withdrawal = ingress.withdrawal.clone();
    let mut servers = vec![
        tokio::spawn(serve_ingress(
            ingress,
            cluster.clone(),
            options::ingress(&config, &memory, open_files_max),
            stop_serving.requested(),
        )),
        tokio::spawn(serve_admin(
            admin,
            cluster.clone(),
            AdminOptions {
                ingress_address: Some(addresses.ingress),
                ..options::admin(&config, &memory, open_files_max)
            },
            stop_serving.requested(),
        )),
    ];
    let service = cluster.map(|cluster| Arc::new(cluster) as _).boxed();
    servers.extend(monitoring.map(|listener| {
        tokio::spawn(serve_monitoring(listener, service, stop_serving.requested().boxed()))
    }));
    let runtime = tokio::runtime::Handle::current();
    let services = options::services(&config, &memory)?;
    let open = move || Cluster::open(node_options, services, cluster_options, &runtime);
    let (cluster, threads) = tokio::task::spawn_blocking(open)
        .await
        .map_err(|error| CliError::failed(format!("could not open the node: {error}")))?
        .map_err(|error| CliError::failed(error.to_string()))?;
    let exporter = options::exporter(&config, cluster.node().consensus().node_id())
        .map(stead_telemetry::Exporter::start);
    // Fails only if a server has panicked.
    let _ = cluster_opened.send(cluster.clone());
    on_ready(addresses);
    shutdown.requested().await;
    let stop_requested = Instant::now();
    let handed_over = cluster.hand_over().await.map_err(|error| {
        CliError::failed(error.to_string())
            .hint("keep this node's data directory until `stead cluster status` shows no lost majority")
            .hint("if other nodes were there, raise cluster.handover-timeout and the grace period")
    });
    if !cluster.resign().await {
        tracing::warn!("could not transfer the leadership of all partitions to other nodes");
    }
    if config.cluster.enabled && config.cluster.handover != Handover::Leaderships {
        wait_for_callers_to_leave(&withdrawal, config.cluster.handover_timeout, stop_requested)
            .await;
    }
    stop_serving.request();
    let stopped = stop(cluster, threads, servers, config.node.stop_timeout).await;
    if let Some(exporter) = exporter {
        exporter.stop().await;
    }
    stopped.and(handed_over)
}

/// Waits until load balancers send no more callers, within what is left of the handover's time.
async fn wait_for_callers_to_leave(withdrawal: &Withdrawal, timeout: Duration, started: Instant) {
    let left = timeout.saturating_sub(started.elapsed()).min(QUIET_TIMEOUT).min(timeout / 4);
    let quiet = withdrawal.until_quiet(QUIET_TIME.min(timeout / 8));
    if tokio::time::timeout(left, quiet).await.is_err() && !left.is_zero() {
        tracing::warn!("callers still connect to this node, although it isn't ready; it stops now");
    }
}

/// Finishes accepted requests, then closes all stores.
async fn stop<Server>(
    cluster: Cluster,
    threads: ClusterThreads,
    servers: Vec<JoinHandle<Server>>,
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

//! Converts the node's settings to the options of the host crates.

use std::{
    net::{IpAddr, SocketAddr, TcpListener, UdpSocket},
    path::Path,
    sync::Arc,
};

use stead_cluster::{
    AdvertisedAddresses, ClusterOptions, EgressOptions, PlacementSettings, Replicas,
    SnapshotTransferLimits,
};
use stead_ingress::{AdminOptions, BodyLimits, ConnectionLimits, IngressOptions};
use stead_model::{FormatLevel, NodeId};
use stead_node::{
    Compiler, EngineConfig, JournalOptions, LoadLimits, NodeOptions, RealDisk, SandboxOptions,
};
use stead_telemetry::ExporterOptions;

use super::worker_process;
use crate::{
    config::{Bootstrap, ByteSize, NodeConfig, duration},
    error::CliError,
};

/// Options of the ingress.
pub fn ingress(config: &NodeConfig, memory: &MemoryLimits, open_files_max: u64) -> IngressOptions {
    let heads_bytes_max = memory.request_heads_bytes_max - admin_heads_bytes_max(memory);
    let (setting, max) = ("ingress.connections-max", config.ingress.connections_max);
    IngressOptions {
        connections: connections(config, setting, max, open_files_max, heads_bytes_max),
        bodies: bodies(config, memory.bodies_bytes_max),
        requests: config.request_limits(),
        shows_failure_details: config.ingress.failure_details,
    }
}

/// Options of the admin API.
pub fn admin(config: &NodeConfig, memory: &MemoryLimits, open_files_max: u64) -> AdminOptions {
    // Enough for four uploads of the maximum size at once.
    let bodies_bytes_max = config.admin.component_size_max.as_usize().saturating_mul(4);
    let heads_bytes_max = admin_heads_bytes_max(memory);
    let (setting, max) = ("admin.connections-max", config.admin.connections_max);
    let connections = connections(config, setting, max, open_files_max, heads_bytes_max);
    AdminOptions {
        bodies: bodies(config, bodies_bytes_max),
        component_bytes_max: config.admin.component_size_max.as_usize(),
        // The other half is for health checks and operators.
        followers_max: count(config.admin.followers_max).min(connections.connections_max / 2),
        connections,
        secret: config.cluster.secret.clone(),
        trusts_loopback: config.admin.trust_loopback,
        ..AdminOptions::default()
    }
}

/// The admin API's part of the memory for the heads of requests.
fn admin_heads_bytes_max(memory: &MemoryLimits) -> u64 {
    memory.request_heads_bytes_max / 8
}

/// Options of the node itself. Opens its data directory.
pub fn node(config: &NodeConfig, memory: &MemoryLimits) -> Result<NodeOptions, CliError> {
    let directory = &stead_cluster::data_directory(&config.node.data)?;
    let disk = RealDisk::open(&directory.join("journal")).map_err(|error| {
        CliError::failed(format!(
            "could not open the data directory {}: {error}",
            directory.display()
        ))
        .hint("node.data, or --data, sets the data directory")
    })?;
    Ok(NodeOptions {
        directory: directory.clone(),
        disk: Arc::new(disk),
        journal: journal(config, memory),
        sandbox: sandbox(config, directory, memory),
        engine: engine(config, memory),
        workers: config.worker_threads(),
    })
}

/// What entities can reach outside the cluster.
pub fn egress(config: &NodeConfig) -> EgressOptions {
    let section = &config.egress;
    EgressOptions {
        allows_local: section.allow_local,
        secrets: (!section.secrets.is_empty()).then(|| section.secrets.as_str().into()),
        timeout: section.timeout,
        response_bytes_max: section.response_size_max.as_usize(),
    }
}

/// Options of the export of traces, if there is a collector.
pub fn exporter(config: &NodeConfig, node: NodeId) -> Option<ExporterOptions> {
    let url = config.monitoring.otlp_endpoint.as_ref()?.join("/v1/traces").ok()?;
    Some(ExporterOptions { url, trace_one_in: config.monitoring.trace_one_in, node })
}

/// Options of the cluster, if `cluster.enabled`. Binds the node's peer address.
pub fn cluster(
    config: &NodeConfig,
    ingress: SocketAddr,
) -> Result<Option<ClusterOptions>, CliError> {
    let section = &config.cluster;
    if !section.enabled {
        return Ok(None);
    }
    let bind_error = |error: std::io::Error| {
        CliError::failed(format!("cluster.listen: could not listen on {}: {error}", section.listen))
            .hint("the port is needed for both TCP and UDP; is another node running?")
    };
    let peers = TcpListener::bind(section.listen).map_err(bind_error)?;
    let listen = peers.local_addr().map_err(bind_error)?;
    let gossip = UdpSocket::bind(listen).map_err(bind_error)?;
    let advertised =
        if section.advertise.is_empty() { listen } else { advertised(config, listen)? };
    if advertised.ip().is_unspecified() {
        return Err(CliError::failed(format!(
            "cluster.advertise: other nodes can't reach this node at {advertised}"
        ))
        .hint("set cluster.advertise to an address of this machine that other nodes can reach"));
    }
    let replicas = Replicas::try_from(section.replicas)
        .map_err(|error| CliError::failed(format!("cluster.replicas: {error}")))?;
    let ingress = match ingress.ip().is_unspecified() {
        true => SocketAddr::new(advertised.ip(), ingress.port()),
        false => ingress,
    };
    Ok(Some(ClusterOptions {
        gossip_socket: gossip,
        listener: peers,
        addresses: AdvertisedAddresses { gossip: advertised, peer: advertised, ingress },
        secret: section.secret.clone(),
        seeds: section.seeds.0.clone(),
        expected_nodes: section.expected_nodes,
        may_create: section.bootstrap == Bootstrap::Create,
        bootstrap_grace: section.bootstrap_grace,
        zone: section.zone.clone(),
        placement: PlacementSettings {
            replicas,
            grace_ms: duration::as_ms(section.grace),
            ..PlacementSettings::default()
        },
        snapshot_transfers: SnapshotTransferLimits {
            bytes_per_second: section.transfer_rate.0,
            concurrent_max: count(section.transfers_max),
        },
        level_max: match section.format_level_max {
            0 => FormatLevel::LATEST,
            max => FormatLevel(max).min(FormatLevel::LATEST),
        },
        has_fault_injection: config.chaos.enabled,
    }))
}

/// Parses `cluster.advertise`. Without a port, the port of `cluster.listen` is used.
fn advertised(config: &NodeConfig, listen: SocketAddr) -> Result<SocketAddr, CliError> {
    let text = config.cluster.advertise.as_str();
    let address = text
        .parse::<SocketAddr>()
        .or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, listen.port())));
    address.map_err(|_| {
        CliError::failed(format!("cluster.advertise: invalid address {text:?}"))
            .hint("expected an IP address, with or without a port")
    })
}

fn journal(config: &NodeConfig, memory: &MemoryLimits) -> JournalOptions {
    JournalOptions {
        partitions: config.partitions(),
        segment_bytes: config.journal.segment_size.0,
        checkpoint_interval_ms: duration::as_ms(config.journal.checkpoint_age),
        checkpoint_bytes: config.journal.checkpoint_size.0,
        cache_bytes: memory.store_caches_bytes,
        verify_stores: config.journal.verify_on_start,
        log_retention_bytes: config.journal.log_retention_size.0,
        log_retention_ms: duration::as_ms(config.journal.log_retention_age),
        ..JournalOptions::default()
    }
}

/// The limits on the memory of the node's parts.
#[derive(Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    store_caches_bytes: usize,
    guests_bytes_max: usize,
    compiler_bytes_max: u64,
    request_heads_bytes_max: u64,
    bodies_bytes_max: usize,
}

impl MemoryLimits {
    /// Derives the limits that aren't set from the memory that the node may use.
    pub fn new(config: &NodeConfig, node_bytes: u64) -> Self {
        let section = &config.memory;
        let set_or = |set: ByteSize, default: u64| if set == ByteSize(0) { default } else { set.0 };
        let store_caches = (node_bytes / 8).min(ByteSize::mib(256).0);
        let store_caches = set_or(section.store_caches, store_caches);
        let after_caches = node_bytes.saturating_sub(store_caches);
        // Small nodes need some, too.
        let guests = set_or(section.guests_max, (after_caches / 2).max(node_bytes / 8));
        let largest_bodies = config.requests.body_size_max.0 * 2;
        let bodies = (node_bytes / 16).min(ByteSize::mib(512).0).max(largest_bodies);
        let bodies = set_or(config.ingress.bodies_size_max, bodies);
        Self {
            store_caches_bytes: ByteSize(store_caches).as_usize(),
            guests_bytes_max: ByteSize(guests).as_usize(),
            compiler_bytes_max: set_or(
                section.compiler_max,
                (node_bytes / 4).min(ByteSize::gib(4).0),
            ),
            request_heads_bytes_max: set_or(section.request_heads_max, node_bytes / 16),
            bodies_bytes_max: ByteSize(bodies).as_usize(),
        }
    }
}

fn sandbox(config: &NodeConfig, directory: &Path, memory: &MemoryLimits) -> SandboxOptions {
    let mut options = SandboxOptions::new(config.guest_limits());
    options.load = LoadLimits {
        component_bytes_max: config.admin.component_size_max.as_usize(),
        compile_memory_bytes_max: memory.compiler_bytes_max,
        ..LoadLimits::default()
    };
    options.memory_bytes_max = memory.guests_bytes_max;
    options.cache_dir = Some(match config.node.compile_cache.as_str() {
        "" => directory.join("compiled"),
        shared => shared.into(),
    });
    // Compile in a child process: its memory and time can be limited.
    options.compiler = Compiler::Child(Arc::new(worker_process::compile_command));
    options
}

fn engine(config: &NodeConfig, memory: &MemoryLimits) -> EngineConfig {
    let partitions = u64::from(config.node.partitions);
    // Entities are not spread evenly, so each partition may have an eighth more than its share.
    let active_max = config.entities.active_max.div_ceil(partitions);
    EngineConfig {
        mailbox_max: count(config.entities.mailbox_max),
        queued_max: count(config.entities.partition_mailbox_max),
        active_max: usize::try_from(active_max + active_max / 8).unwrap_or(usize::MAX),
        memory_bytes_max: memory.guests_bytes_max / usize::from(config.node.partitions).max(1),
        idle_ms_max: duration::as_ms(config.entities.idle_timeout),
        replays_max: count(config.entities.replays_max),
        quarantine_ms: duration::as_ms(config.entities.quarantine),
        snapshot_bytes_max: config.guests.snapshot_size_max.as_usize(),
        requests: config.request_limits(),
        ..EngineConfig::default()
    }
}

/// The limits on a server's connections. `setting` is the name of the setting `connections_max`.
fn connections(
    config: &NodeConfig,
    setting: &str,
    connections_max: u32,
    open_files_max: u64,
    heads_bytes_max: u64,
) -> ConnectionLimits {
    let ingress = &config.ingress;
    let limits = ConnectionLimits {
        connections_max: count(connections_max),
        head_ms_max: duration::as_ms(ingress.header_timeout),
        head_bytes_max: u32::try_from(ingress.header_size_max.0).unwrap_or(u32::MAX),
        idle_ms_max: duration::as_ms(ingress.idle_timeout),
        write_stall_ms_max: duration::as_ms(ingress.write_timeout),
        drain_ms_max: duration::as_ms(config.node.stop_timeout),
        http2_streams_max: ingress.http2_streams_max,
        ..ConnectionLimits::default()
    };
    let limits = limits.within_open_files(open_files_max).within_memory(heads_bytes_max);
    let effective_max = limits.connections_max;
    if effective_max < count(connections_max) {
        tracing::info!(
            "{setting} is {effective_max} instead of {connections_max}, because of \
             memory.request-heads-max or the limit of open files"
        );
    }
    limits
}

fn bodies(config: &NodeConfig, total_bytes_max: usize) -> BodyLimits {
    let ByteSize(rate_min) = config.ingress.body_rate_min;
    BodyLimits {
        stall_ms_max: duration::as_ms(config.ingress.body_idle_timeout),
        rate_min,
        total_bytes_max,
        ..BodyLimits::default()
    }
}

fn count(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    #[test]
    fn memory_limits_follow_from_the_nodes_memory() {
        let mut config = NodeConfig::from_settings(&Settings::defaults());
        let limits = |config: &NodeConfig, node: ByteSize| {
            let limits = MemoryLimits::new(config, node.0);
            let MemoryLimits { guests_bytes_max, bodies_bytes_max, .. } = limits;
            let [compiler, heads] = [limits.compiler_bytes_max, limits.request_heads_bytes_max];
            [guests_bytes_max as u64, compiler, heads, bodies_bytes_max as u64].map(|max| max >> 20)
        };
        assert_eq!(limits(&config, ByteSize::gib(2)), [896, 512, 128, 128]);
        assert_eq!(limits(&config, ByteSize::gib(64)), [32_640, 4_096, 4_096, 512]);
        config.memory.guests_max = ByteSize::mib(100);
        config.memory.compiler_max = ByteSize::mib(200);
        config.memory.request_heads_max = ByteSize::mib(300);
        config.ingress.bodies_size_max = ByteSize::mib(400);
        assert_eq!(limits(&config, ByteSize::gib(6)), [100, 200, 300, 400]);
    }

    #[test]
    fn small_node_accepts_fewer_connections() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        let limits = |node: ByteSize| {
            let memory = MemoryLimits::new(&config, node.0);
            let (ingress, admin) =
                (ingress(&config, &memory, u64::MAX), admin(&config, &memory, u64::MAX));
            let [ingress, connections] =
                [ingress.connections, admin.connections].map(|limits| limits.connections_max);
            (ingress, connections, admin.followers_max)
        };
        assert_eq!(limits(ByteSize::gib(64)), (16_384, 1_024, 256));
        // Followers of events leave connections for health checks.
        assert_eq!(limits(ByteSize::gib(2)), (1_194, 170, 85));
    }

    /// The defaults of the settings and of the ingress crate are written in two places.
    #[test]
    fn default_settings_match_ingress_defaults() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        let memory = MemoryLimits::new(&config, u64::MAX);
        assert_eq!(ingress(&config, &memory, u64::MAX), IngressOptions::default());
        assert_eq!(admin(&config, &memory, u64::MAX), AdminOptions::default());
    }
}

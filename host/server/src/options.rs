//! Converts the node's settings to the options of the host crates.

use std::{
    net::{IpAddr, SocketAddr, TcpListener, UdpSocket},
    path::Path,
    sync::Arc,
};

use stead_cluster::{
    AdvertisedAddresses, ClusterOptions, CollectionOptions, EgressOptions, HandoverMode,
    PlacementSettings, Replicas, ServiceOptions, SnapshotTransferLimits, StandbyOptions,
    ViewOptions,
};
use stead_config::{Bootstrap, ByteSize, Handover, NodeConfig, RoundTrips, duration};
use stead_ingress::{AdminOptions, BodyLimits, ConnectionLimits, IngressOptions};
use stead_model::{FormatLevel, LinkDelays, NodeId, RoundTrip};
use stead_node::{
    Compiler, EngineConfig, JournalOptions, LoadLimits, NodeOptions, RealDisk, SandboxOptions,
};
use stead_telemetry::ExporterOptions;
use stead_terminal::{CliError, describe_busy_port};

use crate::{
    address_family::bind_with_fallback, memory_budget::MemoryBudget,
    open_files_limit::ServerSockets, peer_link, worker_process,
};

/// Options of the ingress.
pub fn ingress(config: &NodeConfig, memory: &MemoryBudget, open_files_max: u64) -> IngressOptions {
    let heads_bytes_max = memory.request_heads - admin_heads_bytes_max(memory);
    let (setting, max) = ("ingress.connections-max", config.ingress.connections_max);
    let sockets_max = ServerSockets::within(open_files_max, config.node.partitions).ingress;
    IngressOptions {
        connections: connections(config, setting, max, sockets_max, heads_bytes_max),
        bodies: bodies(config, size(memory.bodies)),
        requests: config.request_limits(),
        shows_failure_details: config.ingress.failure_details,
    }
}

/// Options of the admin API.
pub fn admin(config: &NodeConfig, memory: &MemoryBudget, open_files_max: u64) -> AdminOptions {
    // Enough for one to four uploads of the maximum size at once.
    let component = config.admin.component_size_max.0;
    let bodies_bytes_max = size((memory.total / 16).clamp(component, component * 4));
    let heads_bytes_max = admin_heads_bytes_max(memory);
    let (setting, max) = ("admin.connections-max", config.admin.connections_max);
    let sockets_max = ServerSockets::within(open_files_max, config.node.partitions).admin;
    let connections = connections(config, setting, max, sockets_max, heads_bytes_max);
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
fn admin_heads_bytes_max(memory: &MemoryBudget) -> u64 {
    memory.request_heads / 8
}

/// Options of the node itself. Opens its data directory.
pub fn node(config: &NodeConfig, memory: &MemoryBudget) -> Result<NodeOptions, CliError> {
    let directory = &crate::restore::data_directory(&config.node.data)
        .map_err(|error| CliError::failed(error.to_string()))?;
    let disk = RealDisk::open(&directory.join("journal")).map_err(|error| {
        CliError::failed(format!(
            "could not open the data directory {}: {error}",
            directory.display()
        ))
        .hint("node.data, or --data, sets the data directory")
    })?;
    let disk_bytes = disk_bytes(directory);
    Ok(NodeOptions {
        directory: directory.clone(),
        disk: Arc::new(disk),
        journal: journal(config, memory, disk_bytes),
        sandbox: sandbox(config, directory, memory, disk_bytes),
        engine: engine(config, memory),
        workers: match config.node.worker_threads {
            0 => memory.threads(config.worker_threads()),
            _ => config.worker_threads(),
        },
    })
}

/// Options of what the node serves.
pub fn services(config: &NodeConfig, memory: &MemoryBudget) -> Result<ServiceOptions, CliError> {
    let collections = CollectionOptions {
        bytes_max: size(memory.collections),
        key_retention: config.collections.key_retention,
        cleanup_interval: config.collections.cleanup_interval,
        absence_max: config.collections.absence_max,
        ..CollectionOptions::default()
    };
    let (egress, views) = (egress(config), views(memory));
    let (standby, level_max) = (standby(config)?, level_max(config));
    Ok(ServiceOptions { egress, views, collections, standby, level_max })
}

/// How the node reaches the other cluster of its pair.
fn standby(config: &NodeConfig) -> Result<StandbyOptions, CliError> {
    let section = &config.standby;
    if section.follow && (!config.cluster.enabled || section.peer.0.is_empty()) {
        return Err(CliError::usage("standby.follow needs cluster.enabled=true and standby.peer")
            .hint("a standby is a cluster, also if it has only one node"));
    }
    Ok(StandbyOptions {
        link: peer_link::new(section)?,
        ingress_url: section.ingress_url.as_ref().map(ToString::to_string),
        follows: section.follow,
    })
}

/// Options of the views.
fn views(memory: &MemoryBudget) -> ViewOptions {
    ViewOptions {
        query_command: Arc::new(worker_process::query_command),
        memory_bytes_max: memory.views,
    }
}

/// What entities can reach outside the cluster.
fn egress(config: &NodeConfig) -> EgressOptions {
    let section = &config.egress;
    EgressOptions {
        allows_local: section.allow_local,
        allows_loopback: section.allow_loopback,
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
        let failure = CliError::failed(format!(
            "cluster.listen: could not listen on {}: {error}",
            section.listen
        ));
        match error.kind() {
            std::io::ErrorKind::AddrInUse => failure.hint(describe_busy_port(section.listen)),
            _ => failure,
        }
        .hint("the port is needed for both TCP and UDP")
    };
    let peers = bind_with_fallback(section.listen, TcpListener::bind).map_err(bind_error)?;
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
        region: section.region.clone(),
        round_trip: RoundTrip(section.round_trip),
        zone: section.zone.clone(),
        machine: machine(&section.machine)?,
        handover: stead_cluster::HandoverOptions {
            mode: match section.handover {
                Handover::Leaderships => HandoverMode::Leaderships,
                Handover::AsNeeded => HandoverMode::AsNeeded,
                Handover::Replicas => HandoverMode::Replicas,
            },
            timeout: section.handover_timeout,
            transfer_rate: section.transfer_rate.0,
        },
        placement: PlacementSettings {
            replicas,
            grace_ms: duration::as_ms(section.grace),
            region_grace_ms: duration::as_ms(section.region_grace),
            ..PlacementSettings::default()
        },
        snapshot_transfers: SnapshotTransferLimits {
            bytes_per_second: section.transfer_rate.0,
            concurrent_max: count(section.transfers_max),
        },
        has_fault_injection: config.chaos.enabled,
        link_delays: link_delays(config)?,
    }))
}

/// The delays of `chaos.round-trips`, if it is set.
fn link_delays(config: &NodeConfig) -> Result<Option<LinkDelays>, CliError> {
    let chaos = &config.chaos;
    match &config.cluster.region {
        _ if chaos.round_trips == RoundTrips::default() => Ok(None),
        Some(region) if chaos.enabled => {
            Ok(Some(chaos.round_trips.delays(region.clone(), chaos.jitter)))
        }
        _ => Err(CliError::usage("chaos.round-trips needs chaos.enabled=true and cluster.region")
            .hint("it delays traffic for tests; the round trip of a real network is cluster.round-trip")),
    }
}

/// The highest format level that the program and the settings allow.
fn level_max(config: &NodeConfig) -> FormatLevel {
    match config.cluster.format_level_max {
        0 => FormatLevel::LATEST,
        max => FormatLevel(max).min(FormatLevel::LATEST),
    }
}

/// Checks `cluster.machine`. Its limit is that of host names.
fn machine(name: &str) -> Result<Option<String>, CliError> {
    if name.len() > 253 || name.contains(char::is_control) {
        return Err(CliError::failed(format!("cluster.machine: invalid name {name:?}"))
            .hint("expected at most 253 bytes, without control characters"));
    }
    Ok((!name.is_empty()).then(|| name.to_owned()))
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

/// The size of a directory's file system. Unlimited if the system doesn't report it.
fn disk_bytes(directory: &Path) -> u64 {
    let size =
        rustix::fs::statvfs(directory).map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    size.ok().filter(|bytes| *bytes > 0).unwrap_or(u64::MAX)
}

fn journal(config: &NodeConfig, memory: &MemoryBudget, disk_bytes: u64) -> JournalOptions {
    let retention = config.journal.log_retention_size.min(ByteSize(disk_bytes / 4));
    if retention < config.journal.log_retention_size {
        tracing::info!("journal.log-retention-size is {retention}, a quarter of the disk");
    }
    let defaults = JournalOptions::default();
    let buffer_bytes_max = size(memory.journal_buffer());
    JournalOptions {
        partitions: config.partitions(),
        segment_bytes: config.journal.segment_size.0,
        checkpoint_interval_ms: duration::as_ms(config.journal.checkpoint_age),
        checkpoint_bytes: config.journal.checkpoint_size.0,
        cache_bytes: size(memory.store_caches),
        verify_stores: config.journal.verify_on_start,
        log_retention_bytes: retention.0,
        log_retention_ms: duration::as_ms(config.journal.log_retention_age),
        unwritten_bytes_max: defaults.unwritten_bytes_max.min(buffer_bytes_max),
        log_cache_bytes: defaults.log_cache_bytes.min(buffer_bytes_max),
        ..defaults
    }
}

fn sandbox(
    config: &NodeConfig,
    directory: &Path,
    memory: &MemoryBudget,
    disk_bytes: u64,
) -> SandboxOptions {
    let mut options = SandboxOptions::new(config.guest_limits());
    options.load = LoadLimits {
        component_bytes_max: config.admin.component_size_max.as_usize(),
        compile_memory_bytes_max: memory.compiler,
        host_and_compiler_bytes_max: memory.host_and_compiler(),
        ..LoadLimits::default()
    };
    options.memory_bytes_max = size(memory.guests);
    options.cache_dir = Some(match config.node.compile_cache.as_str() {
        "" => directory.join("compiled"),
        shared => shared.into(),
    });
    if config.node.compile_cache.is_empty() {
        options.cache_bytes_max = options.cache_bytes_max.min(disk_bytes / 8);
    }
    // Compile in a child process: its memory and time can be limited.
    options.compiler = Compiler::Child(Arc::new(worker_process::compile_command));
    options
}

fn engine(config: &NodeConfig, memory: &MemoryBudget) -> EngineConfig {
    let partitions = u64::from(config.node.partitions);
    let active_max = match config.entities.active_max {
        0 => memory.active_entities_max(),
        set => set,
    };
    // Entities are not spread evenly, so each partition may have an eighth more than its share.
    let active_max = active_max.div_ceil(partitions);
    EngineConfig {
        round_trip: stead_model::RoundTrip(config.cluster.round_trip),
        mailbox_max: count(config.entities.mailbox_max),
        queued_max: count(config.entities.partition_mailbox_max),
        active_max: usize::try_from(active_max + active_max / 8).unwrap_or(usize::MAX),
        memory_bytes_max: size(memory.guests) / usize::from(config.node.partitions).max(1),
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
    sockets_max: u64,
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
    let limits = limits.within_open_files(sockets_max);
    let open_files_allow = limits.connections_max;
    let limits = limits.within_memory(heads_bytes_max);
    let effective_max = limits.connections_max;
    if effective_max < count(connections_max) {
        let reason = match effective_max < open_files_allow {
            true => "memory.request-heads-max",
            false => "the limit of open files",
        };
        tracing::info!(
            "{setting} is {effective_max} instead of {connections_max}, because of {reason}"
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

fn size(bytes: u64) -> usize {
    ByteSize(bytes).as_usize()
}

fn count(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_config::Settings;

    #[test]
    fn small_node_accepts_fewer_connections() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        let limits = |node: ByteSize| {
            let memory = MemoryBudget::new(&config, node.0);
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

    #[test]
    fn small_disk_keeps_less_log_and_machine_code() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        let memory = MemoryBudget::new(&config, u64::MAX);
        let limits_mib = |disk: ByteSize| {
            let log = journal(&config, &memory, disk.0).log_retention_bytes;
            [log >> 20, sandbox(&config, Path::new("data"), &memory, disk.0).cache_bytes_max >> 20]
        };
        assert_eq!(limits_mib(ByteSize::gib(1)), [256, 128]);
        assert_eq!(limits_mib(ByteSize::gib(100)), [1_024, 4_096]);
    }

    /// The defaults of the settings and of the ingress crate are written in two places.
    #[test]
    fn default_settings_match_ingress_defaults() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        let memory = MemoryBudget::new(&config, u64::MAX);
        assert_eq!(ingress(&config, &memory, u64::MAX), IngressOptions::default());
        assert_eq!(admin(&config, &memory, u64::MAX), AdminOptions::default());
    }
}

//! All settings, by section: type, default, bounds and description.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use stead_auth::Secret;
use stead_model::Region;

use crate::{
    ByteSize, NodeUrl, NodeUrls, RoundTrips,
    definition::section,
    value::{Bootstrap, Handover, LogFilter, LogFormat, Seeds, Token},
};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

section! {
    /// The node itself.
    NodeSection in "node" {
        /// The data directory. Only one node can use it at a time.
        data: PathBuf = "data";
        /// The number of partitions. Choose at least as many as the cluster will have cores for
        /// entity code. It can't be changed once the data directory exists.
        partitions: u16 = "12", 1 => 4096;
        /// The directory for the machine code of components. Nodes of one user on one machine may share
        /// it, and then compile each component once. Empty means `compiled` in the data directory.
        compile_cache: String = "";
        /// Threads that run entity code. 0 means one per core, or fewer if the node has little memory.
        worker_threads: u32 = "0", 0 => 1024;
        /// How long a stopping node waits for accepted requests to finish.
        stop_timeout: Duration = "15s", Duration::ZERO => 3600 * SECOND;
    }
}

section! {
    /// The HTTP server for commands and queries.
    IngressSection in "ingress" {
        /// The address to listen on. The default is reachable only from this machine.
        listen: SocketAddr = "127.0.0.1:8080";
        /// A PEM file with the certificate chain. If it is set, the server accepts only TLS. Changed files
        /// are reloaded.
        tls_certificate: Option<PathBuf> = "";
        /// A PEM file with the certificate's private key.
        tls_key: Option<PathBuf> = "";
        /// Hosts or origins, separated by commas, as in `shop.example, http://localhost:5173`. Their web pages
        /// may send requests and read the responses. Clients on this machine, such as a proxy, may use
        /// the hosts in the header `Host`.
        allowed_hosts: String = "";
        /// Whether callers learn why an entity's code has failed. The reason may contain the data of other
        /// callers. `stead dev` enables it.
        failure_details: bool = "false";
        /// Maximum number of connections. Further connections get 503 and are closed. An HTTP/2
        /// connection counts as eight, and is closed without a response if there is no room for it.
        /// The limit of open files and `memory.request-heads-max` may allow fewer.
        connections_max: u32 = "16384", 1 => 1_000_000;
        /// Maximum size of a request's line and headers. A larger size allows fewer connections:
        /// see `memory.request-heads-max`.
        header_size_max: ByteSize = "16KiB", ByteSize::kib(8) => ByteSize::mib(1);
        /// Timeout for receiving a request's line and headers.
        header_timeout: Duration = "10s", SECOND => 600 * SECOND;
        /// Timeout between two parts of a request body.
        body_idle_timeout: Duration = "10s", SECOND => 600 * SECOND;
        /// Minimum rate of a request body, in bytes per second. 0 means no minimum.
        body_rate_min: ByteSize = "4KiB", ByteSize(0) => ByteSize::mib(64);
        /// Maximum memory for all request bodies being received. Further requests get 503. 0 means
        /// a sixteenth of the node's memory, at most 512 MiB, but enough for two bodies of the
        /// maximum size.
        bodies_size_max: ByteSize = "0B", ByteSize::mib(1) => ByteSize::gib(1024);
        /// How long a connection may be idle between requests.
        idle_timeout: Duration = "75s", SECOND => DAY;
        /// How long a response may wait for the caller to read it.
        write_timeout: Duration = "30s", SECOND => 3600 * SECOND;
        /// Maximum number of concurrent requests on one HTTP/2 connection.
        http2_streams_max: u32 = "256", 1 => 10_000;
    }
}

section! {
    /// The HTTP server for operators. Clients on other machines need a token: see `stead token`.
    AdminSection in "admin" {
        /// The address to listen on. The default is reachable only from this machine.
        listen: SocketAddr = "127.0.0.1:8081";
        /// A PEM file with the certificate chain. If it is set, the server accepts only TLS. Changed files
        /// are reloaded.
        tls_certificate: Option<PathBuf> = "";
        /// A PEM file with the certificate's private key.
        tls_key: Option<PathBuf> = "";
        /// Hosts or origins, separated by commas, as in `shop.example, http://localhost:5173`. Their web pages
        /// may send requests and read the responses. Clients on this machine, such as a proxy, may use
        /// the hosts in the header `Host`.
        allowed_hosts: String = "";
        /// Whether clients on this machine need no token. Turn it off if a proxy or a sidecar on this
        /// machine forwards requests, or if other users have access to the machine.
        trust_loopback: bool = "true";
        /// Maximum number of connections.
        connections_max: u32 = "1024", 1 => 1_000_000;
        /// Maximum size of a deployed component.
        component_size_max: ByteSize = "64MiB", ByteSize::kib(64) => ByteSize::gib(1);
        /// Maximum number of callers that follow events at the same time. They use at most half of
        /// the connections.
        followers_max: u32 = "256", 0 => 100_000;
    }
}

section! {
    /// Health checks, metrics and traces.
    MonitoringSection in "monitoring" {
        /// The address of a server for `/healthz`, `/readyz` and `/metrics`, which needs no token. Empty for
        /// none. The admin API has these paths, too.
        listen: Option<SocketAddr> = "";
        /// The URL of an OpenTelemetry collector that accepts OTLP over HTTP, as in `http://collector:4318`.
        /// Empty for none.
        otlp_endpoint: Option<NodeUrl> = "";
        /// One in this many requests without the header `traceparent` is exported. 0 means none.
        trace_one_in: u32 = "0";
    }
}

section! {
    /// The cluster that the node belongs to.
    ClusterSection in "cluster" {
        /// Whether the node is part of a cluster. If not, it runs alone.
        enabled: bool = "false";
        /// The secret that all nodes share: at least 32 random characters. It encrypts their traffic, and
        /// signs the tokens of operators. Without it, `listen` and `admin.listen` must be loopback
        /// addresses. A second secret after a comma is accepted, but not used.
        secret: Option<Secret> = "";
        /// The address for traffic between nodes, TCP and UDP.
        listen: SocketAddr = "127.0.0.1:8082";
        /// The address that other nodes use to reach this node, if it differs from `listen`.
        /// Required if `listen` is an unspecified address such as 0.0.0.0.
        advertise: String = "";
        /// Where to find other nodes, separated by commas: addresses (`10.0.0.1:8082`), host
        /// names (`stead-peers:8082`, all A and AAAA records), or SRV records
        /// (`srv:_gossip._udp.stead-peers`). Names without records are looked up again.
        seeds: Seeds = "";
        /// What a new node does if it finds no cluster: wait until it can `join` one, or `create` one without
        /// `stead cluster create`. The latter is for tests: nodes that lose their disks create a second cluster.
        bootstrap: Bootstrap = "join";
        /// How many nodes create the cluster together. Must be the same on all of them, and
        /// at least the number of nodes started.
        expected_nodes: u32 = "1", 1 => 1000;
        /// How long a majority of the expected nodes waits for the others before it creates
        /// the cluster without them.
        bootstrap_grace: Duration = "5m", Duration::ZERO => DAY;
        /// The number of replicas of each partition: 1, 3 or 5.
        replicas: u8 = "3", 1 => 5;
        /// Keeps the cluster's format level from rising above this, so that an upgrade can be rolled back. It
        /// applies to a single node, too. 0 means the highest level that the program supports.
        format_level_max: u16 = "0";
        /// The data centre of this node. No region gets a majority of a partition's voters, unless there
        /// are too few regions.
        region: Option<Region> = "";
        /// The longest round trip between two nodes. Time-outs and the number of batches in flight follow
        /// from it. 0 is for nodes in one data centre. Give all nodes the same value.
        round_trip: Duration = "0s", Duration::ZERO => SECOND;
        /// How long all nodes of a region may be unreachable before their replicas are replaced.
        region_grace: Duration = "1h", Duration::from_millis(100) => 30 * DAY;
        /// The failure zone of this node. Replicas are spread over zones. In a single region, no zone gets a
        /// majority of a partition's voters, unless there are too few zones.
        zone: String = "";
        /// The machine that runs this node. No machine gets a majority of a partition's replicas, unless
        /// there are too few machines.
        machine: String = "";
        /// What a stopping node hands over before it exits: its `leaderships`; also its `replicas`, for a
        /// node whose disk doesn't return; or its replicas only `as-needed` to keep each partition's majority.
        handover: Handover = "leaderships";
        /// How long a stopping node stays at most, unless it hands over only its leaderships.
        handover_timeout: Duration = "5m", SECOND => DAY;
        /// How long a node may be unreachable before its replicas are replaced on other nodes.
        grace: Duration = "10s", Duration::from_millis(100) => DAY;
        /// Maximum rate at which the node sends partition snapshots, in bytes per second.
        transfer_rate: ByteSize = "128MiB", ByteSize::kib(64) => ByteSize::gib(64);
        /// Maximum number of partition snapshots that the node sends at the same time.
        transfers_max: u32 = "4", 1 => 256;
    }
}

section! {
    /// The other cluster of a pair, in which a standby follows a primary.
    StandbySection in "standby" {
        /// Whether a new cluster begins as the standby of `peer`. Afterwards the data directories have the
        /// role, and only `stead standby` changes it.
        follow: bool = "false";
        /// The URLs of the other cluster's admin API, separated by commas. A standby needs them to follow.
        /// A primary needs them for a switchover, and to learn at its start that it was replaced.
        peer: NodeUrls = "";
        /// A token for the other cluster's admin API: see `stead token`.
        token: Option<Token> = "";
        /// The URL at which callers reach this cluster. While this cluster is the primary, the other one
        /// redirects callers there.
        ingress_url: Option<NodeUrl> = "";
    }
}

section! {
    /// Limits of commands and queries.
    RequestsSection in "requests" {
        /// Maximum size of the body of a command or query.
        body_size_max: ByteSize = "1MiB", ByteSize::kib(1) => ByteSize::gib(1);
        /// Maximum, and default, deadline of a request.
        deadline_max: Duration = "10s", Duration::from_millis(10) => 3600 * SECOND;
        /// How long the reply to a command is kept under the caller's idempotency key. At
        /// least `deadline-max`.
        caller_key_retention: Duration = "24h", SECOND => 30 * DAY;
        /// How long the reply to a command is kept under the request id that the node
        /// generated because the caller sent no key. At least `deadline-max`.
        generated_id_retention: Duration = "5m", SECOND => 30 * DAY;
        /// Maximum number of producers that a partition keeps. Commands of further producers are
        /// refused until an operator deletes some.
        producers_max: u32 = "4096", 1 => 100_000;
    }
}

section! {
    /// Limits of one call into entity code. A call that exceeds a limit is aborted: the
    /// caller gets an error, and nothing is recorded.
    GuestsSection in "guests" {
        /// Timeout of one command or query.
        call_timeout: Duration = "1s", Duration::from_millis(10) => 600 * SECOND;
        /// Timeout of one call that replays events, or restores or takes a snapshot.
        replay_timeout: Duration = "5s", Duration::from_millis(10) => 3600 * SECOND;
        /// Maximum memory of one instance. Many entities can share an instance.
        instance_memory_max: ByteSize = "1GiB", ByteSize::mib(1) => ByteSize::gib(4);
        /// Maximum memory that one call can add to its instance.
        entity_memory_max: ByteSize = "64MiB", ByteSize::kib(64) => ByteSize::gib(4);
        /// Maximum stack size of one call.
        stack_size_max: ByteSize = "512KiB", ByteSize::kib(64) => ByteSize::mib(8);
        /// Maximum number of events that one command can record.
        outcome_events_max: u32 = "1000", 1 => 1_000_000;
        /// Maximum size of everything that one command produces: events, reply and effects.
        outcome_size_max: ByteSize = "4MiB", ByteSize::kib(1) => ByteSize::gib(1);
        /// Maximum size of one reply.
        reply_size_max: ByteSize = "1MiB", ByteSize::kib(1) => ByteSize::gib(1);
        /// Maximum size of a snapshot. Larger entities run on without snapshots.
        snapshot_size_max: ByteSize = "4MiB", ByteSize::kib(1) => ByteSize::gib(1);
        /// Maximum size of a log line written by entity code. Longer lines are truncated.
        log_line_size_max: ByteSize = "8KiB", ByteSize(64) => ByteSize::mib(1);
        /// Maximum number of log lines per call. Further lines are counted and dropped.
        log_lines_max: u32 = "100", 0 => 1_000_000;
    }
}

section! {
    /// Activation and queueing of entities.
    EntitiesSection in "entities" {
        /// Maximum number of requests queued for one entity. Further requests get 429.
        mailbox_max: u32 = "1024", 1 => 1_000_000;
        /// Maximum number of requests queued in one partition. Further requests get 429.
        partition_mailbox_max: u32 = "16384", 1 => 10_000_000;
        /// Maximum number of entities in memory. Beyond it, the longest idle are passivated. 0 means
        /// a million, or fewer if the node has less than 8 GiB.
        active_max: u64 = "0", 1 => 1_000_000_000;
        /// An entity without requests for this long is passivated: removed from memory.
        idle_timeout: Duration = "10m", SECOND => 365 * DAY;
        /// Maximum number of entities that one partition activates at the same time.
        replays_max: u32 = "4", 1 => 10_000;
        /// How long an entity runs in an instance of its own after its code failed.
        quarantine: Duration = "1m", Duration::ZERO => DAY;
    }
}

section! {
    /// HTTP requests that entities send to other services.
    EgressSection in "egress" {
        /// Whether entities can reach this machine, its network link and the cluster's nodes.
        allow_local: bool = "false";
        /// Whether entities can reach loopback addresses, which include this node's admin API. `stead dev`
        /// enables it.
        allow_loopback: bool = "false";
        /// The directory with the secrets for headers. The file `HOST/NAME` has the secret that
        /// entities can send to this host under this name. Empty for none.
        secrets: String = "";
        /// Timeout of one attempt. A failed request is repeated.
        timeout: Duration = "10s", Duration::from_millis(10) => 600 * SECOND;
        /// Maximum size of a response's body.
        response_size_max: ByteSize = "1MiB", ByteSize::kib(1) => ByteSize::mib(4);
    }
}

section! {
    /// Collections: keys whose values are CRDTs. Give all nodes the same values.
    CollectionsSection in "collections" {
        /// How long a repeated idempotency key of an update is recognized. Each key takes memory on each
        /// node for so long.
        key_retention: Duration = "10m", SECOND => 30 * DAY;
        /// The time between two cleanups, which forget the processes that have updated collections.
        cleanup_interval: Duration = "10m", Duration::from_millis(500) => DAY;
        /// How long the cleanup waits for an absent node. A node that returns later loses the updates
        /// that only it has.
        absence_max: Duration = "3d", SECOND => 365 * DAY;
    }
}

section! {
    /// Memory of the node. The defaults depend on the memory that the node may use: that of the
    /// machine, or less if `total`, its cgroup or `ulimit -v` limits it.
    MemorySection in "memory" {
        /// The memory for all nodes that share the machine, with their child processes. 0, or more
        /// than the machine or cgroup has, means all of it. Each node needs at least 256 MiB.
        total: ByteSize = "0B", ByteSize::mib(256) => ByteSize::gib(65_536);
        /// How many nodes share the memory of the machine or cgroup. Each derives its defaults from
        /// an equal share. `stead up` sets it.
        nodes: u32 = "1", 1 => 1000;
        /// Maximum memory of all entity code. Further requests that need memory get 503. 0 means
        /// what the other limits leave, and at most half of the node's memory.
        guests_max: ByteSize = "0B", ByteSize(0) => ByteSize::gib(4096);
        /// Maximum memory for compiling a component. 0 means half of the node's memory up to 1 GiB,
        /// or a quarter up to 4 GiB if that is more.
        compiler_max: ByteSize = "0B", ByteSize(0) => ByteSize::gib(64);
        /// Maximum memory for building views and for the processes that query them. Less allows fewer
        /// and smaller queries. 0 means an eighth of the node's memory. Views use at most 1472 MiB.
        views_max: ByteSize = "0B", ByteSize::mib(48) => ByteSize::gib(4096);
        /// Maximum memory of all collections. The node then refuses updates that need more. 0 means an
        /// eighth of the node's memory, which is not taken from the other limits.
        collections_max: ByteSize = "0B", ByteSize::kib(64) => ByteSize::gib(4096);
        /// Maximum memory for the lines and headers of requests that are being received. It limits
        /// the number of connections, because each can have a request with the maximum size.
        /// Further connections and requests get 503. 0 means a sixteenth of the node's memory.
        request_heads_max: ByteSize = "0B", ByteSize::mib(1) => ByteSize::gib(4096);
        /// Cache size of all partition stores together. 0 means a sixteenth of the node's memory, and
        /// at most 256 MiB.
        store_caches: ByteSize = "0B", ByteSize::mib(16) => ByteSize::gib(4096);
    }
}

section! {
    /// The journal: the node's log and the stores of its partitions.
    JournalSection in "journal" {
        /// Size of a log segment.
        segment_size: ByteSize = "64MiB", ByteSize::mib(1) => ByteSize::gib(4);
        /// Maximum time between two checkpoints of a partition's store. A longer time means
        /// fewer writes, but more log to replay after a crash.
        checkpoint_age: Duration = "30s", SECOND => 3600 * SECOND;
        /// Maximum size of the log between two checkpoints of a partition's store.
        checkpoint_size: ByteSize = "32MiB", ByteSize::kib(64) => ByteSize::gib(4);
        /// How much log is kept for lagging replicas. A replica that lacks more needs a
        /// snapshot of the whole partition. A starting node reads all of this log. At most a
        /// quarter of the disk is used.
        log_retention_size: ByteSize = "1GiB", ByteSize(0) => ByteSize::gib(4);
        /// How long log is kept for lagging replicas.
        log_retention_age: Duration = "1h", Duration::ZERO => 30 * DAY;
        /// Whether to verify the checksums of all stored records at start. Slow for large
        /// journals.
        verify_on_start: bool = "false";
    }
}

section! {
    /// Fault injection.
    ChaosSection in "chaos" {
        /// Whether the admin API may cut this node off from other nodes. For tests only:
        /// `stead up` enables it.
        enabled: bool = "false";
        /// Delays the traffic between nodes of different regions on one machine: `80ms` for all pairs of
        /// regions, or a list as in `30ms,eu:us=80ms,eu:asia=150ms`. Give all nodes the same value.
        round_trips: RoundTrips = "";
        /// The most by which a delayed round trip is longer or shorter.
        jitter: Duration = "0s", Duration::ZERO => SECOND;
    }
}

section! {
    /// The node's log, on standard error.
    LogSection in "log" {
        /// Which lines are logged: a level, or levels by module, as in `warn,stead_node=debug`.
        filter: LogFilter = "info";
        /// The format of log lines: `text` or `json`.
        format: LogFormat = "text";
    }
}

section! {
    /// `stead backup` and `stead restore`. Nodes ignore this section.
    BackupSection in "backup" {
        /// Encrypts backups: at least 32 random characters. Without this key they can't be restored. A
        /// second key after a comma is used only to decrypt.
        key: Option<Secret> = "";
    }
}

section! {
    /// How the command line reaches a node. Nodes ignore this section.
    ClientSection in "client" {
        /// URL of the node's admin API.
        admin: NodeUrl = "http://127.0.0.1:8081" also "STEAD_ADMIN";
        /// URL of the node's ingress.
        ingress: NodeUrl = "http://127.0.0.1:8080" also "STEAD_INGRESS";
        /// The operator's token for the admin API: see `stead token`.
        admin_token: Option<Token> = "" also "STEAD_ADMIN_TOKEN";
        /// The caller's token for types that authenticate their callers.
        ingress_token: Option<Token> = "" also "STEAD_INGRESS_TOKEN";
        /// Timeout of each request.
        timeout: Duration = "30s", Duration::from_millis(10) => 3600 * SECOND;
    }
}

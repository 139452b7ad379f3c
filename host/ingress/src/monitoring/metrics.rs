//! `GET /metrics`, in the format OpenMetrics. Each scrape converts the present status of node and cluster.

use std::{
    sync::{Arc, atomic::AtomicU64},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use axum::{extract::State, response::IntoResponse};
use http::header::CONTENT_TYPE;
use prometheus_client::{
    encoding::text,
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};
use stead_api::{
    ClusterRole, ClusterStatus, CollectionsStatus, NodeLiveness, NodeStatus, RegionTraffic,
    Service, StandbyStatus, SubscriptionReport, ViewStatus,
};
use tokio::time::timeout;

use super::request_metrics;

/// How long a scrape waits for other nodes. Then their metrics are omitted.
const CLUSTER_TIMEOUT: Duration = Duration::from_millis(1_500);
const CLUSTER_ROUND_TRIPS: u32 = 5;
const DEAD_LETTERS_MAX: usize = 100;

type Gauges<const LABELS: usize> = Family<[(&'static str, String); LABELS], Gauge<f64, AtomicU64>>;

/// The metrics, in the text format of Prometheus.
#[utoipa::path(get, path = "/metrics",
    responses((status = 200, body = String, content_type = "application/openmetrics-text")))]
pub async fn scrape(State(service): State<Arc<dyn Service>>) -> impl IntoResponse {
    let limit = service.round_trip().extend(CLUSTER_TIMEOUT, CLUSTER_ROUND_TRIPS);
    let (cluster, subscriptions, problems, dead_letters) = tokio::join!(
        timeout(limit, service.cluster_status()),
        timeout(limit, service.subscriptions()),
        timeout(limit, service.subscription_problems()),
        timeout(limit, service.dead_letters(None, DEAD_LETTERS_MAX)),
    );
    let mut metrics = Metrics(Registry::with_prefix("stead"));
    request_metrics::register(&mut metrics.0);
    metrics.add_node(&service.node_status());
    metrics.add_standby(&service.standby_status());
    metrics.add_views(&service.views());
    metrics.add_collections(&service.collections_status());
    if let Ok(cluster) = cluster {
        metrics.add_cluster(&cluster);
        metrics.add_regions(&cluster);
    }
    if let Ok(Ok(subscriptions)) = subscriptions {
        metrics.add_subscriptions(&SubscriptionReport::join(
            subscriptions,
            problems.unwrap_or_default(),
        ));
    }
    if let Ok(Ok(letters)) = dead_letters {
        metrics.gauge(
            "cluster_dead_letters",
            &format!("Dead letters, counted up to {DEAD_LETTERS_MAX}"),
            letters.len() as u64,
        );
    }
    let mut body = String::new();
    text::encode(&mut body, &metrics.0).expect("writing to a string can't fail");
    ([(CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], body)
}

struct Metrics(Registry);

impl Metrics {
    fn add_node(&mut self, node: &NodeStatus) {
        self.gauge("ready", "1 if the node accepts requests", node.ready.into());
        self.gauge("problems", "Problems that `stead status` lists", node.problems.len() as u64);
        self.gauge("active_entities", "Entities in memory", node.active_entities);
        self.gauge("queued_requests", "Requests in mailboxes", node.queued_requests);
        self.gauge("pending_messages", "Messages without a result", node.pending_messages);
        self.gauge("unapplied_entries", "Committed entries that wait", node.unapplied_entries);
        self.gauge("guest_memory_bytes", "Memory of all instances", node.guest_memory_bytes);
        self.gauge("resident_bytes", "Memory of the process", node.resident_bytes);
        self.gauge("journal_bytes", "Size of log and stores", node.journal_bytes);
        self.gauge("disk_bytes", "Size of the data's file system", node.disk_bytes);
        self.gauge("disk_free_bytes", "Space left on that file system", node.disk_free_bytes);
        self.counter("commands", "Commands from all senders", node.commands);
        self.counter("messages", "Commands from entities and subscriptions", node.messages);
        self.counter("timer_commands", "Commands from timers", node.timer_commands);
        self.counter("queries", "Queries handled", node.queries);
        self.counter("events", "Events recorded", node.events);
        self.counter("rejections", "Calls that entities rejected", node.rejections);
        self.counter("guest_faults", "Failures of entities' code", node.faults);
        self.counter("activations", "Entities loaded into memory", node.activations);
        self.counter("replayed_events", "Events replayed by activations", node.replayed_events);
        self.counter("snapshots", "Snapshots of entities", node.snapshots);
        self.counter("log_entries", "Entries proposed as a leader", node.log_entries);
        self.counter("log_fsyncs", "Writes to the log", node.log_fsyncs);
        self.0.register(
            "cpu_seconds",
            "Processor time",
            ConstCounter::new(node.cpu_time_us as f64 / 1e6),
        );
    }

    fn add_cluster(&mut self, cluster: &ClusterStatus) {
        let Some(own) = cluster.nodes.iter().find(|node| node.is_self) else { return };
        let alive = cluster.nodes.iter().filter(|node| node.liveness == NodeLiveness::Alive);
        let lag =
            cluster.partitions.iter().filter_map(|partition| partition.replica_lag.get(&own.node));
        self.gauge("led_partitions", "Partitions that the node leads", own.leader_count);
        self.gauge("replication_lag_entries", "Entries that the node's replicas lack", lag.sum());
        self.gauge("cluster_alive_nodes", "Nodes that respond", alive.count() as u64);
        self.gauge(
            "cluster_leaderless_partitions",
            "Partitions that accept no requests",
            cluster.leaderless,
        );
        self.gauge(
            "cluster_under_replicated_partitions",
            "Partitions with too few healthy replicas",
            cluster.under_replicated,
        );
        self.gauge(
            "cluster_missing_nodes",
            "Further nodes that cluster.replicas needs",
            cluster.replicas_configured.saturating_sub(cluster.replicas_target),
        );
        self.gauge(
            "cluster_single_machine_partitions",
            "Partitions with a majority of their voters on one machine",
            cluster.machine_majorities.iter().map(|machine| machine.partitions.len() as u64).sum(),
        );
        if let Some((estimate_ms, timeout_ms)) =
            own.handover_estimate_ms.zip(own.handover_timeout_ms)
        {
            self.seconds(
                "handover_estimate_seconds",
                "Time to hand the replicas over",
                estimate_ms,
            );
            self.seconds("handover_timeout_seconds", "Time that the node has for that", timeout_ms);
        }
        let terms =
            self.gauges("cluster_partition_term", "Raft's term; each election increases it");
        for partition in &cluster.partitions {
            terms
                .get_or_create(&[("partition", partition.partition.to_string())])
                .set(partition.term as f64);
        }
    }

    fn add_regions(&mut self, cluster: &ClusterStatus) {
        if cluster.cluster.is_none() {
            return;
        }
        let losses = self.gauges(
            "cluster_fatal_loss_partitions",
            "Partitions that the loss of a region or zone would stop",
        );
        for loss in &cluster.fatal_losses {
            let labels = [("kind", loss.kind.as_str().to_owned()), ("name", loss.name.clone())];
            losses.get_or_create(&labels).set(loss.partitions.len() as f64);
        }
        let label = |region: &Option<String>| region.clone().unwrap_or_default();
        let round_trips =
            self.gauges("cluster_round_trip_seconds", "Measured round trip between regions");
        for pair in &cluster.round_trips {
            let labels = [("from", label(&pair.from)), ("to", label(&pair.to))];
            round_trips.get_or_create(&labels).set(pair.round_trip_us as f64 / 1e6);
        }
        self.gauge(
            "cluster_round_trip_too_low",
            "1 if round trips are longer than cluster.round-trip",
            cluster.round_trip_too_low.into(),
        );
        let mut count = |name: &str, help: &str, bytes: fn(&RegionTraffic) -> u64| {
            let counters = Family::<[(&str, String); 1], Counter>::default();
            for traffic in &cluster.traffic {
                counters
                    .get_or_create(&[("region", label(&traffic.region))])
                    .inc_by(bytes(traffic));
            }
            self.0.register(name, help, counters);
        };
        count("region_sent_bytes", "Sent to the nodes of a region", |traffic| traffic.sent_bytes);
        count(
            "region_sent_uncompressed_bytes",
            "Sent to a region, before compression",
            |traffic| traffic.sent_uncompressed_bytes,
        );
        count("region_received_bytes", "Received from the nodes of a region", |traffic| {
            traffic.received_bytes
        });
        count(
            "region_received_uncompressed_bytes",
            "Received from a region, after decompression",
            |traffic| traffic.received_uncompressed_bytes,
        );
    }

    fn add_subscriptions(&mut self, reports: &[SubscriptionReport]) {
        let lags =
            self.gauges("cluster_subscription_lag_seconds", "Age of the oldest unsent event");
        let unaccepted =
            self.gauges("cluster_subscription_unaccepted_events", "Events that are being sent");
        let parked =
            self.gauges("cluster_subscription_parked_events", "Events behind dead letters");
        let skipped =
            self.gauges("cluster_subscription_skipped_events", "Events without a valid key");
        let failed =
            self.gauges("cluster_subscription_failed_attempts", "Failed attempts to send events");
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        for SubscriptionReport { status, problems } in reports {
            let labels = [("subscription", status.subscription.clone())];
            let unsent_since =
                status.unsent_since.map_or(now, |since| Duration::from_millis(since.get()));
            let lag = lags.get_or_create(&labels);
            lag.set(lag.get().max(now.saturating_sub(unsent_since).as_secs_f64()));
            unaccepted.get_or_create(&labels).inc_by(status.unaccepted as f64);
            parked.get_or_create(&labels).inc_by(status.parked as f64);
            skipped.get_or_create(&labels).inc_by(problems.skipped.count as f64);
            failed.get_or_create(&labels).inc_by(problems.failures.count as f64);
        }
    }

    fn add_standby(&mut self, status: &StandbyStatus) {
        let roles = self.gauges("standby_role", "1 for the role of the node's cluster");
        for (role, name) in [
            (ClusterRole::Primary, "primary"),
            (ClusterRole::Sealed, "sealed"),
            (ClusterRole::Standby, "standby"),
            (ClusterRole::Fenced, "fenced"),
        ] {
            roles.get_or_create(&[("role", name.into())]).set(f64::from(role == status.role));
        }
        if let Some(ms) = status.lag_ms {
            self.seconds("standby_lag_seconds", "Age of the node's copy of the primary", ms);
        }
        if let Some(ms) = status.peer_contact_ms {
            self.seconds(
                "standby_peer_contact_seconds",
                "Time since the other cluster was heard",
                ms,
            );
        }
    }

    fn add_views(&mut self, views: &[ViewStatus]) {
        let events = self.gauges("view_events", "Events in the node's copy of the view");
        let failed = self.gauges("view_failed_entities", "Entities that the view ignores");
        for view in views {
            let labels = [("view", view.name.to_string())];
            events.get_or_create(&labels).set(view.events as f64);
            failed.get_or_create(&labels).set(view.failed_entities as f64);
        }
    }

    fn add_collections(&mut self, status: &CollectionsStatus) {
        let keys = self.gauges("collection_keys", "Keys in the node's copy of the collection");
        let bytes = self.gauges("collection_bytes", "Approximate memory of the collection");
        for collection in &status.collections {
            let labels = [("collection", collection.name.clone())];
            keys.get_or_create(&labels).set(collection.keys as f64);
            bytes.get_or_create(&labels).set(collection.bytes as f64);
        }
        let lags = self.gauges("collections_member_lag_updates", "Updates that another node lacks");
        let absences =
            self.gauges("collections_member_absent_seconds", "Time that the cleanup has waited");
        for member in status.members.iter().filter(|member| !member.is_self) {
            let labels = [("node", member.node.clone())];
            if let Some(lag) = member.lag_updates {
                lags.get_or_create(&labels).set(lag as f64);
            }
            absences.get_or_create(&labels).set(member.absent_ms as f64 / 1e3);
        }
        let is_ready = status.problem.is_none();
        self.gauge("collections_ready", "1 if the node serves collections", is_ready.into());
        self.gauge("collections_memory_bytes", "Memory of all collections", status.bytes);
        self.gauge("collections_memory_max_bytes", "Limit of that memory", status.bytes_max);
        self.gauge("collections_request_records", "Remembered requests", status.request_records);
        self.gauge("collections_writers", "Processes that are not cleaned up", status.writers);
        self.gauge(
            "collections_unsent_updates",
            "Updates that no majority has",
            status.unsent_updates,
        );
        self.seconds(
            "collections_unsent_age_seconds",
            "Age of the oldest unsent update",
            status.unsent_age_ms,
        );
        self.counter(
            "collections_lost_updates",
            "Unsent updates that a long absence has cost",
            status.lost_updates,
        );
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.0.register(name, help, ConstCounter::new(value));
    }

    fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.0.register(name, help, ConstGauge::new(value));
    }

    fn seconds(&mut self, name: &str, help: &str, ms: u64) {
        self.0.register(name, help, ConstGauge::new(ms as f64 / 1e3));
    }

    fn gauges<const LABELS: usize>(&mut self, name: &str, help: &str) -> Gauges<LABELS> {
        let gauges = Gauges::default();
        self.0.register(name, help, gauges.clone());
        gauges
    }
}

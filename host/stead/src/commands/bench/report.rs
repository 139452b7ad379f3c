//! The results of `stead bench`, as a table and as JSON.

use serde_json::{Map, Value, json};
use stead_config::duration;
use stead_load::{FsyncReport, LatencySummary, LoadReport};
use stead_terminal::{CliError, Screen, Table, format_count, short_id};

use super::{Args, node_usage::NodeUsage};

/// The results for an entity type.
pub struct EntityReport {
    pub load: LoadReport,
    /// What the nodes did for the requests, or why that is unknown.
    pub nodes: Result<NodeUsage, String>,
    /// Whether requests were sent to the entities' leaders, or all to the node at `--ingress`.
    pub use_leaders: bool,
}

/// What was measured in one run of `stead bench`.
pub struct BenchReport {
    pub entities: Option<EntityReport>,
    pub axum: Option<LoadReport>,
    pub fsync: Option<FsyncReport>,
}

impl BenchReport {
    /// Throughput relative to the axum echo server.
    fn ratio_to_axum(&self) -> Option<f64> {
        Some(self.entities.as_ref()?.load.per_second() / self.axum.as_ref()?.per_second())
    }

    /// Median latency relative to the median fdatasync.
    fn ratio_to_fsync(&self) -> Option<f64> {
        let median = self.entities.as_ref()?.load.latencies.p50_us;
        Some(as_f64(median) / as_f64(self.fsync.as_ref()?.overwrite.p50_us.max(1)))
    }

    /// Prints a row for each measurement, then the ratios.
    pub fn print(&self, args: &Args, screen: &Screen) -> Result<(), CliError> {
        let mut table =
            Table::new(["", "per second", "p50", "p90", "p99", "p99.9", "max", "failures"]);
        for column in 1..=6 {
            table = table.align_right(column);
        }
        let mut add = |name: String, per_second: f64, latencies: &LatencySummary, failures| {
            table.add_row([
                name,
                format_count(rounded(per_second)),
                format_us(latencies.p50_us),
                format_us(latencies.p90_us),
                format_us(latencies.p99_us),
                format_us(latencies.p999_us),
                format_us(latencies.max_us),
                failures,
            ]);
        };
        if let (Some(name), Some(EntityReport { load: report, .. })) =
            (&args.entity_type, &self.entities)
        {
            let operation = args.command.as_deref().or(args.query.as_deref()).unwrap_or_default();
            let failures = describe_failures(report);
            add(format!("{name} {operation}"), report.per_second(), &report.latencies, failures);
        }
        if let Some(report) = &self.axum {
            let failures = describe_failures(report);
            add("axum echo server".into(), report.per_second(), &report.latencies, failures);
        }
        if let Some(fsync) = &self.fsync {
            for (write, latencies) in [("overwrite", &fsync.overwrite), ("append", &fsync.append)] {
                let per_second = 1e6 / latencies.mean_us.max(1.0);
                add(format!("fdatasync after {write}"), per_second, latencies, String::new());
            }
        }
        screen.table(&table)?;
        if let Some(report) = &self.entities {
            report.print_routing(screen)?;
            report.print_usage(args, screen)?;
        }
        if let Some(ratio) = self.ratio_to_axum() {
            let percent = ratio * 100.0;
            screen.line(format_args!("throughput: {percent:.1} % of the axum echo server"))?;
        }
        if let Some(ratio) = self.ratio_to_fsync() {
            screen.line(format_args!("median latency: {ratio:.2} × the median fdatasync"))?;
        }
        Ok(())
    }

    /// All results as one document.
    pub fn to_json(&self, args: &Args) -> Value {
        let mut document = Map::new();
        if let (Some(name), Some(report)) = (&args.entity_type, &self.entities) {
            let mut entities = load_report_json(&report.load);
            if let Some(object) = entities.as_object_mut() {
                object.insert("nodes".into(), json!(report.nodes.as_ref().ok()));
                object.insert("nodes-problem".into(), json!(report.nodes.as_ref().err()));
                object.insert("single-address".into(), json!(!report.use_leaders));
                let named = report.load.named_other_leader;
                object.insert("named-other-leader".into(), json!(named));
                object.insert("type".into(), json!(name));
                object.insert("command".into(), json!(args.command));
                object.insert("query".into(), json!(args.query));
                object.insert("clients".into(), json!(args.clients));
                object.insert("rate".into(), json!(args.rate));
                object.insert("entities".into(), json!(if args.hot { 1 } else { args.entities }));
            }
            document.insert("bench".into(), entities);
        }
        if let Some(report) = &self.axum {
            document.insert("baseline-axum".into(), load_report_json(report));
        }
        if let Some(fsync) = &self.fsync {
            let report = json!({
                "overwrite": {"count": fsync.overwrites, "latency": fsync.overwrite},
                "append": {"count": fsync.appends, "latency": fsync.append},
            });
            document.insert("baseline-fsync".into(), report);
        }
        let ratios = json!({
            "throughput-of-axum": self.ratio_to_axum(),
            "p50-of-fdatasync": self.ratio_to_fsync(),
        });
        document.insert("ratios".into(), ratios);
        Value::Object(document)
    }
}

impl EntityReport {
    /// Prints where the requests to a cluster were sent.
    fn print_routing(&self, screen: &Screen) -> Result<(), CliError> {
        let nodes = self.nodes.as_ref().map_or(1, |nodes| nodes.log_fsyncs_per_second.len());
        if nodes == 1 && self.load.named_other_leader == 0 {
            return Ok(());
        }
        let receiver =
            if self.use_leaders { "the entities' leaders" } else { "the node at --ingress" };
        let percent = self.load.named_other_leader_percent();
        screen.line(format_args!(
            "requests were sent to {receiver}; {percent:.1} % of the responses named another leader"
        ))
    }

    /// Prints what limits the throughput: log entries, log fsyncs and CPU time.
    fn print_usage(&self, args: &Args, screen: &Screen) -> Result<(), CliError> {
        let request = if args.command.is_some() { "command" } else { "query" };
        let client = self.load.cpu_us_per_request().unwrap_or_default();
        let nodes = match &self.nodes {
            Ok(nodes) => nodes,
            Err(problem) => {
                screen.line(format_args!(
                    "CPU time per {request}: {client:.1} µs in the load generator"
                ))?;
                return screen.line(format_args!("node counters unavailable: {problem}"));
            }
        };
        if let Some(commands) = nodes.commands_per_log_entry {
            screen.line(format_args!("commands per log entry: {commands:.1}"))?;
        }
        screen.line(format_args!(
            "CPU time per {request}: {:.1} µs on all nodes, {client:.1} µs in the load generator",
            nodes.cpu_us_per_request
        ))?;
        let fsyncs = nodes.log_fsyncs_per_second.iter().map(|(node, per_second)| {
            format!("{} on node {}", format_count(rounded(*per_second)), short_id(node))
        });
        let fsyncs = fsyncs.collect::<Vec<_>>().join(", ");
        screen.line(format_args!("log fsyncs per second: {fsyncs}"))
    }
}

fn load_report_json(report: &LoadReport) -> Value {
    json!({
        "elapsed-ms": duration::as_ms(report.elapsed),
        "succeeded": report.succeeded,
        "per-second": report.per_second(),
        "latency": report.latencies,
        "client-cpu-us-per-request": report.cpu_us_per_request(),
        "by-status": report.by_status,
        "connection-errors": report.connection_errors,
    })
}

/// Lists failed requests by status or error: `12 × 503`.
pub fn describe_failures(report: &LoadReport) -> String {
    let by_status = report.by_status.iter().map(|(status, count)| (status.to_string(), *count));
    let by_error = report.connection_errors.iter().map(|(error, count)| (error.clone(), *count));
    let failures: Vec<String> = by_status
        .chain(by_error)
        .map(|(reason, count)| format!("{} × {reason}", format_count(count)))
        .collect();
    if failures.is_empty() { "none".into() } else { failures.join(", ") }
}

fn format_us(us: u64) -> String {
    match us {
        0..1_000 => format!("{us} µs"),
        1_000..100_000 => format!("{:.2} ms", as_f64(us) / 1e3),
        _ => format!("{:.0} ms", as_f64(us) / 1e3),
    }
}

#[expect(clippy::cast_precision_loss, reason = "microseconds up to a minute are exact")]
fn as_f64(count: u64) -> f64 {
    count as f64
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a rate is small and positive"
)]
fn rounded(value: f64) -> u64 {
    value.round() as u64
}

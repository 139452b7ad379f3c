//! `stead up`: runs a cluster of several nodes on this machine.

mod replication;

use std::{
    path::PathBuf,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use serde_json::json;
use stead_api::{ClusterStatus, NodeStatus};
use stead_client::Request;
use stead_config::{ConfigSources, NodeConfig, Override, duration};
use stead_local::{Delays, Layout, LocalNode, Supervisor, default_directory};
use stead_model::{Region, TimestampMs, format_timestamp};
use stead_server::{Shutdown, check_memory};
use stead_terminal::{CliError, Screen, Table, count_bar, describe_busy_port, short_id, spinner};

use self::replication::{is_fully_replicated, show_progress};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long all nodes may take to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// How long to wait until all partitions have all replicas.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(300);
/// Nodes learn each other's regions a moment after the cluster is created, and replicas may then
/// move again. So a cluster with regions is ready only when none has moved for this long.
const REGIONS_REST_TIME: Duration = Duration::from_secs(2);

/// Run a cluster of several nodes on this machine.
///
/// Each node is a process with its own data and log in the cluster's directory. The nodes
/// stop with this command, and run again when it is repeated. Other commands in the same
/// working directory use this cluster; `stead chaos` injects faults into it.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Number of nodes [default: 3, or as many as the cluster has or --regions lists]
    #[arg(long, value_name = "COUNT")]
    nodes: Option<usize>,
    /// Directory for data and logs [env: STEAD_UP_DIR] [default: .stead-up]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Number of partitions; fixed when the cluster is created [default: 12]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=4096))]
    partitions: Option<u16>,
    /// First port of node 1, which takes three; each further node begins 10 higher [default: 8080, or free ports]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Regions of the nodes, in turn: eu,us,asia. Repeat a name to give a region more nodes
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    regions: Vec<Region>,
    /// Delay the links between regions: 80ms, or for each pair, eu:us=80ms,eu:asia=150ms,us:asia=120ms. The cluster keeps the delay until 0ms ends it
    #[arg(long, value_name = "TIMES", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    round_trip: Option<String>,
    /// Vary each round trip between regions by up to this time
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    jitter: Option<Duration>,
    /// Any setting for all nodes, as section.key=value; can be repeated
    #[arg(long, value_name = "SETTING")]
    set: Vec<String>,
    /// Print events as JSON, one per line
    #[arg(long)]
    pub json: bool,
}

impl Args {
    fn layout(&self) -> Layout {
        Layout {
            nodes: self.nodes,
            partitions: self.partitions,
            first_port: self.port,
            regions: self.regions.clone(),
            round_trips: self.round_trip.clone(),
            jitter: self.jitter,
        }
    }
}

/// Runs the cluster until SIGTERM or SIGINT, then stops its nodes.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let screen = Screen::new(args.json);
    let shutdown = Shutdown::on_signals()?;
    let directory = args.data.clone().unwrap_or_else(default_directory);
    let layout = args.layout();
    // Before the cluster is created, because it can't shrink afterwards.
    check_memory_settings(args, layout.node_count(&directory)?, &screen)?;
    let supervisor = Supervisor::open(&directory, &layout, args.set.clone())?;
    for address in supervisor.busy_addresses() {
        let busy = describe_busy_port(*address);
        screen.warning(format_args!("{busy}; using a free port instead; --port chooses others"));
    }
    let mut up = Up { supervisor, screen, leaderless_since: None };
    let result = tokio::select! {
        result = up.start_and_watch() => result,
        () = shutdown.requested() => Ok(()),
    };
    up.note("stopping the nodes one after the other; Ctrl-C kills them");
    let stopped = up.supervisor.stop(|text| print_event(&screen, "stopped", text)).await;
    result.and(stopped)
}

/// The nodes would report too little memory only in their logs.
fn check_memory_settings(args: &Args, nodes: usize, screen: &Screen) -> Result<(), CliError> {
    let shared = format!("memory.nodes={nodes}");
    let settings = std::iter::once(&shared).chain(&args.set);
    let overrides = settings.map(|setting| Override::from_set_flag(setting)).collect();
    // The nodes report invalid settings, and this command shows the end of their log.
    let Ok(loaded) = stead_config::load(&ConfigSources::from_process(None, overrides)) else {
        return Ok(());
    };
    if let Some(warning) = check_memory(&NodeConfig::from_settings(&loaded.settings))? {
        screen.warning(warning);
    }
    Ok(())
}

struct Up {
    supervisor: Supervisor,
    screen: Screen,
    /// When a node exited or started, until all partitions are known to have leaders again.
    leaderless_since: Option<Instant>,
}

impl Up {
    async fn start_and_watch(&mut self) -> Result<(), CliError> {
        let count = self.supervisor.cluster().nodes.len();
        self.note(&format!("starting {count} nodes; this takes about ten seconds"));
        self.supervisor.start_all()?;
        self.wait_until_ready().await?;
        self.wait_until_replicated().await?;
        self.supervisor.set_ready()?;
        self.print_nodes()?;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            for exited in self.supervisor.take_exited() {
                self.print_node_event("exited", exited.index, &exited.reason);
            }
            for index in self.supervisor.start_requested()? {
                self.print_node_event("started", index, "is starting again");
            }
            self.report_recovery().await?;
        }
    }

    fn print_node_event(&mut self, event: &str, index: usize, text: &str) {
        let label = self.node(index).map(LocalNode::label).unwrap_or_default();
        print_event(&self.screen, event, &format!("{label} {text}"));
        self.leaderless_since.get_or_insert_with(Instant::now);
    }

    /// Prints an event once all partitions have leaders again.
    async fn report_recovery(&mut self) -> Result<(), CliError> {
        let Some(since) = self.leaderless_since else { return Ok(()) };
        let started: Vec<usize> = self.supervisor.started().collect();
        let mut all_ready = true;
        for &index in &started {
            // A paused node can't respond.
            all_ready &= !self.supervisor.is_running(index) || self.check_ready(index).await?;
        }
        let Some(status) = self.cluster_status().await else { return Ok(()) };
        if all_ready && status.cluster.is_some() && status.leaderless == 0 {
            let seconds = since.elapsed().as_secs_f64();
            let prefix = match started.len() == self.supervisor.cluster().nodes.len() {
                true => "all nodes are running, and ",
                false => "",
            };
            let text = format!("{prefix}every partition has a leader ({seconds:.1} s)");
            print_event(&self.screen, "recovered", &text);
            self.leaderless_since = None;
        }
        Ok(())
    }

    /// Fetches a node's status, saves its id, and returns whether it is ready.
    async fn check_ready(&mut self, index: usize) -> Result<bool, CliError> {
        let Some(node) = self.node(index) else { return Ok(true) };
        let action = "fetching a node's status";
        let Ok(response) = node.admin_client().send(action, Request::get("/status")).await else {
            return Ok(false);
        };
        let status: NodeStatus = response.json(action)?;
        self.supervisor.set_node_id(index, &status.node)?;
        Ok(status.ready)
    }

    async fn wait_until_ready(&mut self) -> Result<(), CliError> {
        let count = self.supervisor.cluster().nodes.len();
        let progress = spinner(&self.screen, &format!("starting {count} nodes"));
        let deadline = Instant::now() + READY_TIMEOUT;
        let mut waiting: Vec<usize> = (0..count).collect();
        while !waiting.is_empty() {
            self.check_all_running()?;
            let mut not_ready = Vec::new();
            for index in waiting {
                if !self.check_ready(index).await? {
                    not_ready.push(index);
                }
            }
            waiting = not_ready;
            let ready = count - waiting.len();
            progress.set_message(format!("starting {count} nodes, {ready} are ready"));
            if let Some(&index) = waiting.first()
                && Instant::now() >= deadline
            {
                return Err(self.start_error(index, "is not ready yet"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn wait_until_replicated(&mut self) -> Result<(), CliError> {
        let progress = count_bar(&self.screen, 0, "creating replicas");
        let deadline = Instant::now() + REPLICATION_TIMEOUT;
        let nodes = self.supervisor.cluster().nodes.len();
        let has_regions = !self.supervisor.cluster().regions().is_empty();
        let mut last_change = Instant::now();
        loop {
            self.check_all_running()?;
            if let Some(status) = self.cluster_status().await {
                if !is_fully_replicated(&status, nodes, has_regions) {
                    last_change = Instant::now();
                } else if !has_regions || last_change.elapsed() >= REGIONS_REST_TIME {
                    return Ok(());
                }
                show_progress(&progress, &status);
            }
            if Instant::now() >= deadline {
                self.note("some partitions lack replicas; `stead cluster status` shows them");
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Fails if a node has exited.
    fn check_all_running(&mut self) -> Result<(), CliError> {
        match self.supervisor.take_exited().first() {
            Some(exited) => Err(self.start_error(exited.index, &exited.reason)),
            None => Ok(()),
        }
    }

    fn start_error(&self, index: usize, problem: &str) -> CliError {
        let Some(node) = self.node(index) else { return CliError::failed(problem) };
        let directory = self.supervisor.directory();
        CliError::failed(format!("{} {problem}", node.label()))
            .hint(format!("see its log: {}", node.log_file(directory).display()))
            .hint(node.log_tail(directory))
    }

    fn node(&self, index: usize) -> Option<&LocalNode> {
        self.supervisor.cluster().nodes.get(index)
    }

    /// Fetches the cluster status from the first node that responds.
    async fn cluster_status(&self) -> Option<ClusterStatus> {
        for index in self.supervisor.started().filter(|index| self.supervisor.is_running(*index)) {
            let action = "fetching the cluster status";
            let admin = self.node(index)?.admin_client();
            if let Ok(response) = admin.send(action, Request::get("/cluster")).await {
                return response.json(action).ok();
            }
        }
        None
    }

    fn print_nodes(&self) -> Result<(), CliError> {
        let cluster = self.supervisor.cluster();
        if self.screen.json {
            return self.screen.json(&json!({
                "event": "ready",
                "directory": self.supervisor.directory(),
                "nodes": cluster.nodes,
            }));
        }
        let last_region = cluster.nodes.last().and_then(|node| node.region.as_ref());
        let columns = ["node", "id", "ingress", "admin", "peers", "pid"];
        let columns = columns.into_iter().chain(last_region.map(|_| "region"));
        let mut table = Table::with_columns(columns.map(str::to_uppercase)).align_right(5);
        for node in &cluster.nodes {
            let cells = [
                node.name.clone(),
                node.id.as_deref().map_or("-", short_id).to_owned(),
                format!("http://{}", node.ingress),
                format!("http://{}", node.admin),
                node.peers.to_string(),
                node.process.map_or_else(|| "-".into(), |process| process.pid.to_string()),
            ];
            table.add_cells(cells.into_iter().chain(node.region.as_ref().map(Region::to_string)));
        }
        self.screen.table(&table)?;
        let directory = self.supervisor.directory().display();
        self.note(&format!("data and logs: {directory}; Ctrl-C stops the cluster"));
        if let Some(Delays { round_trips, jitter_ms }) = &cluster.delays {
            self.note(&format!(
                "round trips between regions: {round_trips}; jitter: {jitter_ms}ms"
            ));
        }
        let target = last_region.map_or_else(|| "2".to_owned(), |name| format!("region {name}"));
        self.note(&format!("try `stead deploy`, then `stead chaos kill {target}`"));
        Ok(())
    }

    fn note(&self, text: &str) {
        if !self.screen.json {
            self.screen.detail(text);
        }
    }
}

/// Prints an event with its time.
fn print_event(screen: &Screen, event: &str, text: &str) {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let now = TimestampMs(u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
    // The cluster continues to run if standard output is closed.
    let _ = match screen.json {
        true => screen.json(&json!({"event": event, "at": now, "text": text})),
        false => {
            let timestamp = format_timestamp(now);
            let time = timestamp.get(11..19).unwrap_or(&timestamp);
            screen.line(format_args!("{time}  {text}"))
        }
    };
}

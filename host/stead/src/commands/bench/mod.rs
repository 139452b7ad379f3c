//! `stead bench`: measures an entity type, and baselines on the same machine.

mod node_usage;
mod report;

use std::{
    net::{SocketAddr, ToSocketAddrs as _},
    num::NonZeroU32,
    path::{Path, PathBuf},
    time::Duration,
};

use stead_client::path_segment;
use stead_config::{NodeUrl, duration};
use stead_load::{
    EchoServer, FsyncReport, LoadReport, Operation, Plan, Progress, Target, Template, measure_fsync,
};
use stead_model::EntityType;
use stead_server::raise_open_files_limit;
use stead_terminal::{CliError, ExitCode, Screen, spinner};

use self::{
    node_usage::{CounterSample, NodeUsage},
    report::{BenchReport, EntityReport, describe_failures},
};
use super::query::{MAX_STALENESS_MS, MaxStaleness};
use crate::client_flags::{ClientFlags, Session};

/// Measure throughput and latency of an entity type.
///
/// Each client sends a command or query to a random entity, waits for the response, and
/// sends the next one. The result includes what the nodes did for these requests, and for those of
/// other clients in the same time. Baselines measure the machine itself in the same run.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Entity type to measure; optional if a baseline is measured
    #[arg(value_name = "TYPE", required_unless_present_any = ["baseline_axum", "baseline_fsync", "serve_echo"])]
    entity_type: Option<EntityType>,
    /// Command to send
    #[arg(long, value_name = "NAME", conflicts_with = "query")]
    command: Option<String>,
    /// Query to send
    #[arg(long, value_name = "NAME")]
    query: Option<String>,
    /// Let a replica in the node's region answer the query, with a state of at most this age, or `any`
    #[arg(long, value_name = "DURATION", requires = "query", conflicts_with = "command")]
    max_staleness: Option<MaxStaleness>,
    /// Argument to send; {{number}}, {{random}} and {{entity}} are replaced in each request
    #[arg(long, value_name = "JSON")]
    body: Option<String>,
    /// Command to send to every entity once before measuring
    #[arg(long, value_name = "NAME=JSON")]
    prepare: Option<String>,
    /// Number of concurrent clients
    #[arg(long, value_name = "COUNT", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..=60_000))]
    clients: u32,
    /// Requests per second of all clients together; latencies count from when a request was due [default: no limit]
    #[arg(long, value_name = "COUNT")]
    rate: Option<NonZeroU32>,
    /// Number of entities
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    entities: u64,
    /// Send all requests to the node at --ingress. This is necessary through an SSH tunnel or
    /// another port forwarding. By default, requests go to the node that leads the entity, once a
    /// response has named it
    #[arg(long)]
    single_address: bool,
    /// Send all requests to one entity
    #[arg(long, conflicts_with = "entities")]
    hot: bool,
    /// Prefix of the entities' ids
    #[arg(long, value_name = "TEXT", default_value = "bench-")]
    id_prefix: String,
    /// Time to measure
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration::parse)]
    duration: Duration,
    /// Time to send requests before measuring
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration::parse)]
    warmup: Duration,
    /// Threads of the load generator
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=64))]
    threads: u16,
    /// Also measure an axum server that echoes the argument
    #[arg(long)]
    baseline_axum: bool,
    /// Also measure the latency of fdatasync in this directory
    #[arg(long, value_name = "DIR")]
    baseline_fsync: Option<PathBuf>,
    /// Run the server that --baseline-axum measures
    #[arg(long, hide = true)]
    serve_echo: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Measures one after the other and prints all results.
pub fn run(args: &Args) -> Result<(), CliError> {
    if args.serve_echo {
        return stead_load::run_echo_server();
    }
    raise_open_files_limit();
    let session = args.client.open()?;
    let screen = &session.screen;
    let fsync = match &args.baseline_fsync {
        Some(directory) => Some(measure_disk(args, directory, screen)?),
        None => None,
    };
    let axum = if args.baseline_axum { Some(measure_echo(args, screen)?) } else { None };
    let entities = match &args.entity_type {
        Some(name) => Some(measure_entities(args, name, &session)?),
        None => None,
    };
    let report = BenchReport { entities, axum, fsync };
    if screen.json { screen.json(&report.to_json(args)) } else { report.print(args, screen) }
}

fn measure_disk(args: &Args, directory: &Path, screen: &Screen) -> Result<FsyncReport, CliError> {
    let _spinner = spinner(screen, "measuring fdatasync");
    measure_fsync(directory, args.duration)
        .map_err(|error| CliError::file("write to", directory, &error))
}

fn measure_echo(args: &Args, screen: &Screen) -> Result<LoadReport, CliError> {
    let server = EchoServer::start_process()
        .map_err(|error| CliError::failed(format!("could not start the echo server: {error}")))?;
    let operation = Operation {
        path: ("/echo/".into(), String::new()),
        method: "POST",
        body: Some(Template::new(args.body.as_deref().unwrap_or("{}"))),
        content_type: "application/json".into(),
        header: None,
    };
    let address = server.address();
    let target = Target { address, authority: address.to_string() };
    measure(plan(args, target, operation), "the axum echo server", screen, || ())
}

fn measure_entities(
    args: &Args,
    name: &EntityType,
    session: &Session,
) -> Result<EntityReport, CliError> {
    let url = &session.settings.ingress;
    if url.has_tls() {
        return Err(CliError::usage("`stead bench` needs an ingress without TLS"));
    }
    let target = Target { address: resolve(url)?, authority: url.authority().to_owned() };
    if let Some(prepare) = &args.prepare {
        prepare_entities(args, name, prepare, &target, session)?;
    }
    let (method, operation) = match (&args.command, &args.query) {
        (Some(command), _) => ("POST", command),
        (None, Some(query)) => ("GET", query),
        (None, None) => {
            return Err(CliError::usage("pass --command or --query to choose what is sent"));
        }
    };
    let operation = operation_on(args, url, name, method, operation, args.body.as_deref());
    let header = args.max_staleness.map(|bound| (MAX_STALENESS_MS, bound.to_string()));
    let operation = Operation { header, ..operation };
    let mut samples = Vec::new();
    let take_sample = || samples.push(CounterSample::take(&session.admin));
    // A URL with a path leads to a proxy, and the nodes don't know that path.
    let use_leaders =
        !args.single_address && url.prefix().is_empty() && args.max_staleness.is_none();
    let plan = Plan { use_leaders, ..plan(args, target, operation) };
    let load = measure(plan, name.as_str(), &session.screen, take_sample)?;
    if load.succeeded == 0 {
        return Err(all_failed(&load));
    }
    let samples: Result<Vec<_>, _> = samples.into_iter().collect();
    let nodes = samples.and_then(|samples| match &samples[..] {
        [begin, end] => NodeUsage::between(begin, end, load.succeeded),
        _ => Err("the measurement was incomplete".into()),
    });
    Ok(EntityReport { load, nodes, use_leaders })
}

/// Sends the command of `--prepare` to every entity once.
fn prepare_entities(
    args: &Args,
    name: &EntityType,
    prepare: &str,
    target: &Target,
    session: &Session,
) -> Result<(), CliError> {
    let (command, body) = match prepare.split_once('=') {
        Some((command, body)) => (command, Some(body)),
        None => (prepare, None),
    };
    let operation = operation_on(args, &session.settings.ingress, name, "POST", command, body);
    let _spinner = spinner(&session.screen, &format!("sending {command} to every entity"));
    let report = stead_load::run_once_per_entity(plan(args, target.clone(), operation))
        .map_err(|error| unreachable(target, &error))?;
    if report.failed() > 0 || report.succeeded == 0 {
        let succeeded = report.succeeded;
        return Err(all_failed(&report)
            .hint(format!("this was the command of --prepare; it succeeded {succeeded} times")));
    }
    Ok(())
}

fn operation_on(
    args: &Args,
    url: &NodeUrl,
    name: &EntityType,
    method: &'static str,
    operation: &str,
    body: Option<&str>,
) -> Operation {
    let before = format!("{}/entities/{name}/{}", url.prefix(), path_segment(&args.id_prefix));
    Operation {
        path: (before, format!("/{}", path_segment(operation))),
        method,
        body: body.map(Template::new),
        content_type: "application/json".into(),
        header: None,
    }
}

fn plan(args: &Args, target: Target, operation: Operation) -> Plan {
    Plan {
        target,
        operation,
        clients: usize::try_from(args.clients).unwrap_or(usize::MAX),
        rate: args.rate,
        threads: usize::from(args.threads),
        entities: if args.hot { 1 } else { args.entities },
        duration: args.duration,
        warmup: args.warmup,
        use_leaders: false,
    }
}

/// Measures a server. Calls `at_boundary` at the begin and at the end of the measured time.
fn measure(
    plan: Plan,
    subject: &str,
    screen: &Screen,
    mut at_boundary: impl FnMut(),
) -> Result<LoadReport, CliError> {
    let total = (plan.warmup + plan.duration).as_secs();
    let spinner = spinner(screen, &format!("measuring {subject}"));
    let target = plan.target.clone();
    let report = stead_load::run(plan, |progress| match progress {
        Progress::Elapsed(elapsed) => {
            spinner.set_message(format!("measuring {subject}, {} of {total} s", elapsed.as_secs()));
        }
        Progress::Begin | Progress::End => at_boundary(),
    });
    report.map_err(|error| unreachable(&target, &error))
}

fn unreachable(target: &Target, error: &std::io::Error) -> CliError {
    let message = format!("could not connect to {}: {error}", target.authority);
    CliError::new(ExitCode::Unreachable, message)
        .hint("is the node running? --ingress or STEAD_INGRESS sets its URL")
}

fn all_failed(report: &LoadReport) -> CliError {
    CliError::failed(format!("requests failed: {}", describe_failures(report)))
        .hint("`stead call` and `stead query` show the full error")
}

/// Resolves the node's host name once, so that clients connect by address.
fn resolve(url: &NodeUrl) -> Result<SocketAddr, CliError> {
    let authority = url.authority();
    let with_port = match authority.parse::<http::uri::Authority>() {
        Ok(parsed) if parsed.port().is_none() => format!("{authority}:80"),
        _ => authority.to_owned(),
    };
    let unresolved = |reason: String| {
        CliError::new(ExitCode::Unreachable, format!("could not resolve {authority}: {reason}"))
    };
    let mut addresses =
        with_port.to_socket_addrs().map_err(|error| unresolved(error.to_string()))?;
    addresses.next().ok_or_else(|| unresolved("it has no address".into()))
}

//! `stead-connect`: moves records from another system into Stead, or events from Stead into another system.
//!
//! `source.rs` and `sink.rs` have the traits that the `systems` implement. The `runner` does what all connectors share.
//! The program uses only the public API of the nodes.
#![deny(unsafe_code)]

mod config;
mod context;
mod dead_letters;
mod error;
mod event;
mod fields;
mod format;
mod json;
mod logging;
mod mapping;
mod monitoring;
mod nodes;
mod retry;
mod runner;
mod sink;
mod source;
mod status;
mod systems;
mod template;

use std::{net::SocketAddr, path::PathBuf, process::ExitCode, time::Duration};

use clap::Parser;
use serde_json::json;
use stead_terminal::{CliError, Screen, escape_controls};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::{
    config::ConnectorFile,
    runner::{Connector, Environment},
};

/// One thread sends to Stead or reads from it, and one serves the other system. Mapping runs on the main thread.
const WORKER_THREADS: usize = 2;

/// Run a connector between Stead and Kafka, NATS, MQTT, PostgreSQL or Parquet files.
#[derive(Debug, Parser)]
#[command(name = "stead-connect", version)]
struct Args {
    /// The connector's TOML file
    file: PathBuf,
    /// Test the connections and the mapping, change nothing, and exit
    #[arg(long)]
    check: bool,
    /// Serve /healthz, /readyz and /metrics at this address [default: `listen` in the file]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<SocketAddr>,
    /// Print the log, the result of --check and errors as JSON
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let screen = Screen::new(args.json);
    match start(&args, &screen) {
        Ok(()) => ExitCode::SUCCESS,
        Err(mut error) => {
            // Errors quote records and the messages of other servers.
            error.message = escape_controls(&error.message);
            error.hints = error.hints.iter().map(|hint| escape_controls(hint)).collect();
            screen.error(&error);
            ExitCode::from(error.exit_code as u8)
        }
    }
}

fn start(args: &Args, screen: &Screen) -> Result<(), CliError> {
    logging::init(args.json)?;
    let file = ConnectorFile::read(&args.file)?;
    if let Some(directory) = args.file.parent().filter(|path| !path.as_os_str().is_empty()) {
        std::env::set_current_dir(directory)
            .map_err(|error| CliError::file("enter", directory, &error))?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREADS)
        .enable_all()
        .build()
        .map_err(CliError::no_runtime)?;
    let result = runtime.block_on(async {
        let environment = Environment::new(&file.settings);
        let connector = runner::load(&file, &environment, systems::SOURCES, systems::SINKS)?;
        if args.check {
            return check(&*connector, screen).await;
        }
        let stop = stop_at_signal()?;
        if let Some(address) = args.listen.or(file.settings.listen) {
            monitoring::serve(address, &environment.context.name, &environment.status).await?;
        }
        run(&*connector, &stop, environment.call_timeout()).await
    });
    // A library's thread may still wait for a silent server.
    runtime.shutdown_background();
    result
}

/// Tests both sides, also if one fails. The exit code is that of the other system's error.
async fn check(connector: &dyn Connector, screen: &Screen) -> Result<(), CliError> {
    let (system, stead) = tokio::join!(connector.check_system(), connector.check_stead());
    let findings: Vec<_> = [&system, &stead].into_iter().flatten().flatten().collect();
    if !screen.json {
        findings.iter().try_for_each(|finding| screen.line(escape_controls(finding)))?;
    }
    match (&system, &stead) {
        (Ok(_), Ok(_)) if screen.json => screen.json(&json!({"findings": findings})),
        (Ok(_), Ok(_)) => {
            match findings.iter().filter(|finding| finding.starts_with("warning: ")).count() {
                0 => screen.success("the connector can start"),
                count => screen.warning(format_args!(
                    "the connector can start, but see the warnings above: {count}"
                )),
            }
            Ok(())
        }
        (Err(error), Ok(_)) | (Ok(_), Err(error)) => Err(error.clone().into()),
        (Err(first), Err(second)) => Err(first.clone().hint(format!("also: {second}")).into()),
    }
}

/// Runs the connector. After a signal, it has the time `grace` to finish its work.
async fn run(
    connector: &dyn Connector,
    stop: &CancellationToken,
    grace: Duration,
) -> Result<(), CliError> {
    let deadline = async {
        stop.cancelled().await;
        tokio::time::sleep(grace).await;
    };
    tokio::select! {
        result = connector.run(stop) => result?,
        () = deadline => tracing::warn!("a server doesn't respond; the next start repeats the unfinished records"),
    }
    tracing::info!("stopped");
    Ok(())
}

/// The token is cancelled by SIGTERM or SIGINT. A second signal ends the process at once, which loses nothing.
fn stop_at_signal() -> Result<CancellationToken, CliError> {
    let listen = |kind| {
        signal(kind).map_err(|error| CliError::failed(format!("could not handle signals: {error}")))
    };
    let (mut terminate, mut interrupt) =
        (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    let stop = CancellationToken::new();
    let trigger = stop.clone();
    tokio::spawn(async move {
        loop {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            if trigger.is_cancelled() {
                std::process::exit(0);
            }
            tracing::info!("stopping");
            trigger.cancel();
        }
    });
    Ok(stop)
}

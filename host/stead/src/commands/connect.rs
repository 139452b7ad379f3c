//! `stead connect`: starts the program `stead-connect`.

use std::{
    io::ErrorKind, net::SocketAddr, os::unix::process::CommandExt as _, path::PathBuf,
    process::Command,
};

use stead_terminal::{CliError, ExitCode};

const PROGRAM: &str = "stead-connect";

/// Run a connector from or to Kafka, NATS, MQTT, PostgreSQL or Parquet files.
///
/// This starts the program stead-connect, from the directory of stead or from PATH.
#[derive(Debug, clap::Args)]
pub struct Args {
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
    pub json: bool,
}

/// Replaces this process, so that signals reach the connector. Returns only if that fails.
pub fn run(args: &Args) -> Result<(), CliError> {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(PROGRAM));
    let program = beside.filter(|path| path.is_file()).unwrap_or_else(|| PROGRAM.into());
    let error = Command::new(&program)
        .args(args.check.then_some("--check"))
        .args(args.json.then_some("--json"))
        .args(args.listen.map(|address| format!("--listen={address}")))
        .arg("--")
        .arg(&args.file)
        .exec();
    Err(match error.kind() {
        ErrorKind::NotFound => {
            CliError::new(ExitCode::NotFound, format!("{PROGRAM} is not beside stead, or in PATH"))
                .hint("the packages for Linux and the image have it")
                .hint(format!("in a checkout, run `cargo build --release -p {PROGRAM}`"))
        }
        _ => CliError::file("start", &program, &error),
    })
}

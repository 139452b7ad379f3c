//! `stead dev`: rebuilds and redeploys a project on a temporary node.

mod settings;

use std::path::PathBuf;

use stead_client::Client;
use stead_config::{ByteSize, NodeConfig, NodeUrl};
use stead_project::{
    DEPLOY_TIMEOUT_MIN, Deployment, MANIFEST_FILE, Project, SourceWatcher, build, deploy,
    example_calls, read_component, read_manifest,
};
use stead_server::{NodeAddresses, Shutdown};
use stead_terminal::{CliError, ExitCode, Screen, escape_controls};
use tokio::{sync::oneshot, task::JoinHandle};

/// Run a temporary node that rebuilds and redeploys a project on every change.
///
/// If a build fails, the last working version continues to run. The node's data is deleted
/// at the end.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Project directory
    #[arg(default_value = ".")]
    path: PathBuf,
    /// Build command [default: that of `stead build`]
    #[arg(long, value_name = "COMMAND")]
    build_command: Option<String>,
    /// Also watch this directory; can be repeated
    #[arg(long, value_name = "DIR")]
    watch: Vec<PathBuf>,
    /// Keep the node's data in this directory
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Port for commands and queries; the admin API gets the next one [default: 8080, or a free port]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..65_535), conflicts_with_all = ["ingress_listen", "admin_listen"])]
    port: Option<u16>,
    /// Address for commands and queries [default: 127.0.0.1:8080, or a free port]
    #[arg(long, value_name = "ADDRESS")]
    ingress_listen: Option<String>,
    /// Address of the admin API [default: 127.0.0.1:8081, or a free port]
    #[arg(long, value_name = "ADDRESS")]
    admin_listen: Option<String>,
    /// Any setting of the node, as section.key=value; can be repeated
    #[arg(long, value_name = "SETTING")]
    set: Vec<String>,
}

/// Runs the node and the build loop until Ctrl-C.
pub fn run(args: &Args) -> Result<(), CliError> {
    let screen = Screen::new(false);
    let project = Project::open(&args.path)?;
    let temporary = match args.keep {
        Some(_) => None,
        None => Some(create_temporary_directory()?),
    };
    let config =
        settings::node_config(args, temporary.as_ref().map(tempfile::TempDir::path), &screen)?;
    stead_server::logging::init(&config.log);
    let result = stead_server::runtime(&config)?.block_on(develop(args, &project, config, &screen));
    // The node has closed its stores by now.
    if let Some(directory) = temporary
        && let Err(error) = directory.close()
    {
        screen.warning(format_args!("could not delete the temporary data: {error}"));
    }
    result
}

fn create_temporary_directory() -> Result<tempfile::TempDir, CliError> {
    tempfile::Builder::new().prefix("stead-dev-").tempdir().map_err(|error| {
        CliError::failed(format!("could not create a temporary directory: {error}"))
            .hint("TMPDIR sets the directory for temporary files; --keep DIR uses another one")
    })
}

/// The task that runs the node.
type NodeTask = JoinHandle<Result<(), CliError>>;

async fn develop(
    args: &Args,
    project: &Project,
    config: NodeConfig,
    screen: &Screen,
) -> Result<(), CliError> {
    let shutdown = Shutdown::on_signals()?;
    let component_size_max = config.admin.component_size_max;
    let (mut node, addresses) = start_node(config, shutdown.clone()).await?;
    screen.success(format_args!(
        "temporary node: entities at http://{}, admin API at http://{}",
        addresses.ingress, addresses.admin
    ));
    if let Some(directory) = &args.keep {
        screen.detail(format_args!("its data is kept in {}", directory.display()));
    }
    let result = tokio::select! {
        result = build_loop(args, project, addresses, component_size_max, screen) => result,
        () = shutdown.requested() => Ok(()),
        ended = &mut node => return node_result(ended),
    };
    shutdown.request();
    let ended = node.await;
    result.and(node_result(ended))
}

/// Starts the node and waits until it is ready.
async fn start_node(
    config: NodeConfig,
    shutdown: Shutdown,
) -> Result<(NodeTask, NodeAddresses), CliError> {
    let (sender, receiver) = oneshot::channel();
    let node = tokio::spawn(stead_server::run_until(config, shutdown, move |addresses| {
        let _ = sender.send(addresses);
    }));
    match receiver.await {
        Ok(addresses) => Ok((node, addresses)),
        Err(_) => {
            node_result(node.await)?;
            Err(CliError::failed("the node stopped before it was ready"))
        }
    }
}

fn node_result(
    ended: Result<Result<(), CliError>, tokio::task::JoinError>,
) -> Result<(), CliError> {
    ended.unwrap_or_else(|error| Err(CliError::failed(format!("the node panicked: {error}"))))
}

/// Builds and deploys the project, now and after every change.
async fn build_loop(
    args: &Args,
    project: &Project,
    addresses: NodeAddresses,
    component_size_max: ByteSize,
    screen: &Screen,
) -> Result<(), CliError> {
    let admin = Client::new(addresses.admin.into(), DEPLOY_TIMEOUT_MIN, "--admin-listen");
    let ingress = NodeUrl::from(addresses.ingress);
    let mut directories = vec![project.directory.clone()];
    directories.extend(args.watch.iter().cloned());
    let mut last_examples: Option<Vec<String>> = None;
    loop {
        // Created before the build, so that changes during the build are noticed.
        let mut watcher = SourceWatcher::new(directories.clone());

        match build_and_deploy(args, project, &admin, component_size_max, screen).await {
            Ok(Deployment { deployed, unchanged, .. }) => {
                let name = &deployed.manifest.entity_type;
                let state = if unchanged { "unchanged" } else { "deployed" };
                screen.success(format_args!("{name} version {} {state}", deployed.version));
                let examples = example_calls(&deployed, &ingress);
                if last_examples.as_ref() != Some(&examples) {
                    for example in &examples {
                        screen.line(format_args!("  {}", escape_controls(example)))?;
                    }
                    last_examples = Some(examples);
                }
            }
            // The node runs in this process. If it is unreachable, it has failed.
            Err(error) if error.exit_code == ExitCode::Unreachable => return Err(error),
            Err(error) => {
                screen.error(&error);
                if last_examples.is_some() {
                    screen.detail("the last deployed version continues to run");
                }
            }
        }
        screen.detail("waiting for changes; Ctrl-C stops");
        watcher.wait_for_change().await;
    }
}

async fn build_and_deploy(
    args: &Args,
    project: &Project,
    admin: &Client,
    component_size_max: ByteSize,
    screen: &Screen,
) -> Result<Deployment, CliError> {
    let path = build(project, args.build_command.as_deref(), screen).await?;
    let component = read_component(&path)?;
    let size = u64::try_from(component.bytes.len()).unwrap_or(u64::MAX);
    if size > component_size_max.0 {
        let path = path.display();
        return Err(CliError::failed(format!(
            "{path} has {size} bytes, more than admin.component-size-max ({component_size_max})"
        ))
        .hint("--set admin.component-size-max=SIZE raises the limit"));
    }
    let manifest = read_manifest(&project.directory.join(MANIFEST_FILE), None)?;
    // During development, a breaking change is only a warning.
    deploy(admin, &component, &manifest, true, screen).await
}

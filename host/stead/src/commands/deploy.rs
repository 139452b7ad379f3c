//! `stead deploy`: deploys an entity type, a view, a topic or a collection.

use std::path::{Path, PathBuf};

use stead_api::DeployedType;
use stead_client::type_path;
use stead_config::NodeUrl;
use stead_model::{EntityType, Manifest, Operation, collection, topic};
use stead_project::{
    Component, DEPLOY_TIMEOUT_MIN, Deployment, MANIFEST_FILE, Project, build, deploy,
    example_calls, fetch_deployed_type, read_component, read_manifest,
};
use stead_terminal::{CliError, Screen, escape_controls, format_bytes, text_file::has_extension};

use super::{
    collections::settings::{KindFlags, example_update},
    subscriptions::retention,
    views,
};
use crate::client_flags::{ClientFlags, Session};

/// Deploy an entity type, a view, a topic or a collection.
///
/// PATH is a project, a component file, or an SQL file with a view. For a project, its newest release
/// build is deployed. Running entities switch to the new version between two commands.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Project directory, component file or SQL file
    #[arg(value_name = "PATH", default_value = ".")]
    path: PathBuf,
    /// Name of the entity type [default: the name in the manifest]
    #[arg(long = "type", value_name = "NAME")]
    entity_type: Option<EntityType>,
    /// Create a topic with this name, or change its settings with --manifest
    #[arg(long, value_name = "NAME", conflicts_with_all = ["path", "entity_type", "build", "build_command"])]
    topic: Option<EntityType>,
    /// Create a collection with this name and --kind, or change its settings with --manifest
    #[arg(long, value_name = "NAME", conflicts_with_all = ["path", "entity_type", "topic", "build", "build_command"])]
    collection: Option<EntityType>,
    #[command(flatten)]
    kinds: KindFlags,
    /// Manifest [default: entity.toml in the same directory, if it exists]
    #[arg(long, value_name = "FILE")]
    manifest: Option<PathBuf>,
    /// Build the project first
    #[arg(long)]
    build: bool,
    /// Build the project first, with this command
    #[arg(long, value_name = "COMMAND")]
    build_command: Option<String>,
    /// Deploy even if the new version breaks callers or replay
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Finds or builds the component, uploads it and deploys it.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    if has_extension(&args.path, "sql") {
        if args.entity_type.is_some() || args.manifest.is_some() || args.must_build() {
            return Err(CliError::usage("--type, --manifest and --build are for entity types"));
        }
        return views::deploy(&args.path, &session).await;
    }
    let (component, manifest) = match (&args.topic, &args.collection) {
        (Some(name), _) => {
            let manifest = built_in_manifest(args, name, DeployedType::is_topic, &session).await?;
            (built_in_component(name, topic::COMPONENT), manifest)
        }
        (None, Some(name)) => {
            let manifest =
                built_in_manifest(args, name, DeployedType::is_collection, &session).await?;
            (built_in_component(name, collection::COMPONENT), args.kinds.complete(manifest)?)
        }
        (None, None) => {
            refuse_lone_manifest(args)?;
            let (component, directory) = find_component(args, &session).await?;
            (component, find_manifest(args, &directory)?)
        }
    };
    let admin = session.admin.with_timeout_min(DEPLOY_TIMEOUT_MIN);
    let deployment = deploy(&admin, &component, &manifest, args.force, &session.screen).await?;
    if session.screen.json {
        return session.screen.json(&deployment.to_json()?);
    }
    print_deployment(&deployment, &session.ingress_url().await, &session.screen)?;
    if !manifest.subscriptions.is_empty() || manifest.retention.events_behind_snapshot.is_some() {
        let name = &manifest.entity_type;
        retention::warn(&session, |subscription| {
            subscription.source == *name || subscription.id.subscriber() == name.as_str()
        })
        .await;
    }
    Ok(())
}

impl Args {
    fn must_build(&self) -> bool {
        self.build || self.build_command.is_some()
    }
}

/// Explains the manifest of a collection without `--collection`.
fn refuse_lone_manifest(args: &Args) -> Result<(), CliError> {
    let is_of_collection = |path: &&PathBuf| {
        let any_name = "a".parse().ok();
        read_manifest(path, any_name.as_ref()).is_ok_and(|manifest| manifest.collection.is_some())
    };
    let mut files =
        args.manifest.iter().chain(has_extension(&args.path, "toml").then_some(&args.path));
    let Some(path) = files.find(is_of_collection) else { return Ok(()) };
    Err(CliError::usage(format!("{} is the manifest of a collection", path.display())).hint(
        format!("deploy it with `stead deploy --collection NAME --manifest {}`", path.display()),
    ))
}

/// Returns the component and the directory in which to look for its manifest.
async fn find_component(args: &Args, session: &Session) -> Result<(Component, PathBuf), CliError> {
    if args.path.is_file() {
        if args.must_build() {
            return Err(CliError::usage(
                "a component file can't be built; pass the project directory",
            ));
        }
        let parent = args.path.parent().filter(|parent| !parent.as_os_str().is_empty());
        return Ok((read_component(&args.path)?, parent.unwrap_or(Path::new(".")).to_owned()));
    }
    let open = if args.must_build() { Project::open } else { Project::open_built };
    let project = open(&args.path)?;
    let path = if args.must_build() {
        build(&project, args.build_command.as_deref(), &session.screen).await?
    } else {
        project.newest_component(None)?
    };
    session.screen.detail(format_args!("deploying {}", path.display()));
    Ok((read_component(&path)?, project.directory))
}

fn find_manifest(args: &Args, directory: &Path) -> Result<Manifest, CliError> {
    let name = args.entity_type.as_ref();
    if let Some(path) = &args.manifest {
        return read_manifest(path, name);
    }
    let path = directory.join(MANIFEST_FILE);
    match name {
        _ if path.is_file() => read_manifest(&path, name),
        Some(name) => Ok(Manifest::new(name.clone())),
        None => Err(CliError::usage(format!("there is no manifest {}", path.display()))
            .hint("--type names the entity type without a manifest, --manifest another file")),
    }
}

fn built_in_component(name: &EntityType, bytes: &'static [u8]) -> Component {
    Component { path: name.as_str().into(), bytes: bytes.into() }
}

/// Without `--manifest`, an existing topic or collection keeps its settings.
async fn built_in_manifest(
    args: &Args,
    name: &EntityType,
    is_same_sort: fn(&DeployedType) -> bool,
    session: &Session,
) -> Result<Manifest, CliError> {
    if let Some(path) = &args.manifest {
        return read_manifest(path, Some(name));
    }
    let deployed =
        fetch_deployed_type(&session.admin, &type_path(name)).await?.filter(is_same_sort);
    Ok(deployed.map_or_else(|| Manifest::new(name.clone()), |deployed| deployed.manifest))
}

fn print_deployment(
    deployment: &Deployment,
    ingress: &NodeUrl,
    screen: &Screen,
) -> Result<(), CliError> {
    let deployed = &deployment.deployed;
    let (name, version) = (&deployed.manifest.entity_type, deployed.version);
    if deployed.is_topic() {
        screen.line(format_args!("deployed the topic {name}"))?;

        return screen.line(format_args!("try: curl --json '{{}}' {ingress}/topics/{name}"));
    }
    if let Some(settings) = &deployed.manifest.collection {
        screen
            .line(format_args!("deployed the collection {name}, of the kind {}", settings.kind))?;
        return screen.line(format_args!("try: {}", example_update(name, settings, ingress)));
    }
    let component = deployed.component.short();
    if deployment.unchanged {
        return screen
            .line(format_args!("{name} is unchanged: version {version}, component {component}"));
    }
    screen.line(format_args!(
        "deployed {name} version {version}, component {component} ({})",
        format_bytes(deployed.component_bytes)
    ))?;
    let description = &deployed.description;
    for (label, operations) in
        [("commands:", &description.commands), ("queries: ", &description.queries)]
    {
        if !operations.is_empty() {
            screen.line(format_args!("  {label} {}", join_names(operations)))?;
        }
    }
    if let Some(call) = example_calls(deployed, ingress).first() {
        screen.line(format_args!("try: {}", escape_controls(call)))?;
    }
    Ok(())
}

fn join_names(operations: &[Operation]) -> String {
    let names: Vec<String> = operations.iter().map(|o| escape_controls(&o.name)).collect();
    names.join(", ")
}

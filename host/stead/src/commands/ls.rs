//! `stead ls`: lists the deployed entity types.

use stead_api::{DeployedType, VersionInfo};
use stead_client::type_path;
use stead_model::{EntityType, Method, Operation, format_timestamp};
use stead_terminal::{CliError, Table, format_bytes};

use super::collections::settings;
use crate::client_flags::{ClientFlags, Session};

/// List the deployed entity types, or show one.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Show only this type, with its commands, queries and events
    #[arg(value_name = "TYPE")]
    entity_type: Option<EntityType>,
    /// List all versions of the type
    #[arg(long, requires = "entity_type")]
    versions: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(serde::Deserialize)]
struct Types {
    types: Vec<DeployedType>,
}

#[derive(serde::Deserialize)]
struct Versions {
    versions: Vec<VersionInfo>,
}

/// Lists all types, shows one type, or lists its versions.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    match &args.entity_type {
        None => list_types(&session).await,
        Some(name) if args.versions => list_versions(&session, name).await,
        Some(name) => show_type(&session, name).await,
    }
}

async fn list_types(session: &Session) -> Result<(), CliError> {
    let types = session.fetch_or_print("listing the entity types", "/types".into()).await?;
    let Some(Types { types }) = types else { return Ok(()) };
    if types.is_empty() {
        session.screen.note("no entity type is deployed; `stead deploy` deploys one");
        return Ok(());
    }
    let mut table = Table::new(["type", "version", "component", "size", "deployed", "description"])
        .align_right(1)
        .align_right(3);
    for deployed in &types {
        table.add_row([
            deployed.manifest.entity_type.to_string(),
            deployed.version.to_string(),
            deployed.component.short(),
            format_bytes(deployed.component_bytes),
            format_timestamp(deployed.deployed_at),
            deployed.description.summary.clone(),
        ]);
    }
    session.screen.table(&table)
}

async fn list_versions(session: &Session, name: &EntityType) -> Result<(), CliError> {
    let action = format!("listing the versions of {name}");
    let versions = session.fetch_or_print(&action, format!("{}/versions", type_path(name))).await?;
    let Some(Versions { versions }) = versions else { return Ok(()) };
    let mut table = Table::new(["version", "component", "deployed", ""]).align_right(0);
    for version in &versions {
        table.add_row([
            version.version.to_string(),
            version.component.short(),
            format_timestamp(version.deployed_at),
            if version.current { "current".into() } else { String::new() },
        ]);
    }
    session.screen.table(&table)
}

async fn show_type(session: &Session, name: &EntityType) -> Result<(), CliError> {
    let deployed = session.fetch_or_print(&format!("fetching {name}"), type_path(name)).await?;
    let Some::<DeployedType>(deployed) = deployed else { return Ok(()) };
    let description = &deployed.description;
    let mut overview = Table::without_header();
    if let Some(collection) = &deployed.manifest.collection {
        overview.add("collection", name.to_string());
        settings::add_rows(&mut overview, collection);
        let issuer = deployed.manifest.authentication.as_ref().map(|tokens| &tokens.issuer);
        overview
            .add("authentication", issuer.map_or("none".into(), |of| format!("tokens of {of}")));
        overview.add("version", deployed.version.to_string());
        overview.add("deployed", format_timestamp(deployed.deployed_at));
        return session.screen.table(&overview);
    }
    overview.add("type", name.to_string());
    overview.add("description", description.summary.clone());
    overview.add("version", deployed.version.to_string());
    overview.add("component", deployed.component.to_string());
    overview.add("size", format_bytes(deployed.component_bytes));
    overview.add("SDK", description.sdk.clone());
    overview.add("deployed", format_timestamp(deployed.deployed_at));
    session.screen.table(&overview)?;
    session.screen.line("")?;
    session.screen.table(&interface_table(&deployed))
}

/// Lists everything that callers and subscribers can use.
fn interface_table(deployed: &DeployedType) -> Table {
    let description = &deployed.description;
    let mut table = Table::new(["kind", "name", "description"]);
    let mut add_operations = |kind: &str, operations: &[Operation]| {
        for operation in operations {
            table.add_row([kind.into(), operation.name.clone(), operation.summary.clone()]);
        }
    };
    add_operations("command", &description.commands);
    add_operations("query", &description.queries);
    for event in &description.events {
        table.add_row(["event".into(), event.name.clone(), event.summary.clone()]);
    }
    for route in &deployed.manifest.routes {
        let target = route.command.as_ref().or(route.query.as_ref()).cloned().unwrap_or_default();
        let name = format!("{} {}", method_name(route.method), route.path);
        table.add_row(["route".into(), name, target]);
    }
    table
}

fn method_name(method: Method) -> &'static str {
    match method {
        Method::Get => "GET",
        Method::Post => "POST",
        Method::Put => "PUT",
        Method::Patch => "PATCH",
        Method::Delete => "DELETE",
    }
}

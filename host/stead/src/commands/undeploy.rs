//! `stead undeploy`: stops serving an entity type or a collection.

use http::Method;
use serde_json::json;
use stead_client::{Request, type_path};
use stead_model::EntityType;
use stead_project::fetch_deployed_type;
use stead_terminal::CliError;

use crate::client_flags::ClientFlags;

/// Stop serving an entity type; the events of its entities are kept.
///
/// Deploy the type again to restore its entities. A collection likewise keeps its keys.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity type
    #[arg(value_name = "TYPE")]
    entity_type: EntityType,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Undeploys the type.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("undeploying {}", args.entity_type);
    let (name, screen) = (&args.entity_type, &session.screen);
    let deployed = match screen.json {
        true => None,
        false => fetch_deployed_type(&session.admin, &type_path(name)).await?,
    };
    session.admin.send(&action, Request::new(Method::DELETE, type_path(name))).await?;
    if screen.json {
        return screen.json(&json!({"undeployed": name}));
    }
    let kept = match deployed.is_some_and(|deployed| deployed.is_collection()) {
        true => format!("its keys stay in memory until `stead collections clear {name}`"),
        false => "its events are kept, and deploying it again restores its entities".into(),
    };
    screen.line(format_args!("undeployed {name}; {kept}"))
}

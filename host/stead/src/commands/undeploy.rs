//! `stead undeploy`: stops serving an entity type.

use http::Method;
use serde_json::json;
use stead_client::{Request, type_path};
use stead_model::EntityType;
use stead_terminal::CliError;

use crate::client_flags::ClientFlags;

/// Stop serving an entity type; the events of its entities are kept.
///
/// Deploy the type again to restore its entities.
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
    let request = Request::new(Method::DELETE, type_path(&args.entity_type));
    session.admin.send(&action, request).await?;
    if session.screen.json {
        return session.screen.json(&json!({"undeployed": args.entity_type}));
    }
    session.screen.line(format_args!(
        "undeployed {}; its events are kept, and deploying it again restores its entities",
        args.entity_type
    ))
}

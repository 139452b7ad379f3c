//! `stead types`: prints a typed client.

use serde_json::json;
use stead_api::DeployedType;
use stead_client::{Request, type_path};
use stead_model::EntityType;
use stead_schemas::{Interface, clients};
use stead_terminal::CliError;

use crate::client_flags::ClientFlags;

/// Print a typed HTTP client for a deployed type.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity type
    #[arg(value_name = "TYPE")]
    entity_type: EntityType,
    /// Language of the client
    #[arg(long)]
    lang: ClientLanguage,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum ClientLanguage {
    #[value(alias = "typescript")]
    Ts,
    #[value(alias = "py")]
    Python,
    Rust,
}

/// Fetches the type's description and prints the client.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("fetching {}", args.entity_type);
    let deployed: DeployedType = session
        .admin
        .send(&action, Request::get(type_path(&args.entity_type)))
        .await?
        .json(&action)?;
    if deployed.is_collection() {
        let (name, ingress) = (&args.entity_type, session.ingress_url().await);
        return Err(CliError::failed(format!(
            "{name} is a collection, which has no commands or queries"
        ))
        .hint(format!(
            "generate a client from its OpenAPI description: {ingress}/openapi/{name}.json"
        )));
    }
    let interface = Interface { manifest: &deployed.manifest, description: &deployed.description };
    let source = match args.lang {
        ClientLanguage::Ts => clients::typescript(interface),
        ClientLanguage::Python => clients::python(interface),
        ClientLanguage::Rust => clients::rust(interface),
    };
    match session.screen.json {
        true => session.screen.json(&json!({"version": deployed.version, "source": source})),
        false => session.screen.line(source.trim_end()),
    }
}

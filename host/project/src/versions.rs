//! The versions that a node keeps of a type.

use stead_api::VersionInfo;
use stead_client::{Client, Request, type_path};
use stead_model::EntityType;
use stead_terminal::CliError;

/// Fetches the kept versions of a type, which may be undeployed.
pub async fn fetch_versions(
    admin: &Client,
    name: &EntityType,
) -> Result<Vec<VersionInfo>, CliError> {
    #[derive(serde::Deserialize)]
    struct Versions {
        versions: Vec<VersionInfo>,
    }
    let action = format!("listing the versions of {name}");
    let request = Request::get(format!("{}/versions", type_path(name)));
    Ok(admin.send(&action, request).await?.json::<Versions>(&action)?.versions)
}

//! `stead rollback`: returns to an earlier version of an entity type.

use http::Method;
use serde_json::json;
use stead_api::{DeployedType, VersionInfo};
use stead_client::{Request, type_path};
use stead_model::{EntityType, TypeVersion};
use stead_project::{fetch_versions, print_warnings};
use stead_terminal::{CliError, ExitCode};

use crate::client_flags::ClientFlags;

/// Return to an earlier version of an entity type.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity type
    #[arg(value_name = "TYPE")]
    entity_type: EntityType,
    /// Version to return to [default: the one before the current version]
    #[arg(long, value_name = "VERSION")]
    to: Option<u32>,
    /// Roll back although the version has no authentication
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Rolls the type back.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let versions = fetch_versions(&session.admin, &args.entity_type).await?;
    let version = match args.to {
        Some(version) => TypeVersion(version),
        None => previous_version(&versions, &args.entity_type)?,
    };
    if drops_authentication(&versions, version) {
        let change = format!(
            "version {version} has no authentication, so anyone could call {}",
            args.entity_type
        );
        if !args.force {
            return Err(CliError::new(ExitCode::Incompatible, change)
                .hint("to keep authentication, deploy that version's component with the present manifest")
                .hint("nothing was changed; --force rolls back anyway"));
        }
        session.screen.warning(change);
    }
    let action = format!("rolling {} back to version {version}", args.entity_type);
    let path = format!("{}/rollback", type_path(&args.entity_type));
    let request = Request::new(Method::POST, path).json(&json!({"version": version}));
    let response = session.admin.send(&action, request).await?;
    print_warnings(&response, &action, &session.screen)?;
    if session.screen.json {
        return session.screen.document(&response.body);
    }
    let deployed: DeployedType = response.json(&action)?;
    if deployed.is_collection() {
        return session.screen.line(format_args!(
            "{} has the settings of version {} again; its keys are unchanged",
            args.entity_type, deployed.version
        ));
    }
    session.screen.line(format_args!(
        "{} runs version {} again, component {}",
        args.entity_type,
        deployed.version,
        deployed.component.short()
    ))
}

/// If the type is undeployed, its newest version counts as the current version.
fn drops_authentication(versions: &[VersionInfo], target: TypeVersion) -> bool {
    let current = versions.iter().max_by_key(|version| (version.current, version.version));
    current.is_some_and(|current| current.has_authentication)
        && versions.iter().any(|version| version.version == target && !version.has_authentication)
}

fn previous_version(versions: &[VersionInfo], name: &EntityType) -> Result<TypeVersion, CliError> {
    newest_before_current(versions).ok_or_else(|| {
        CliError::new(ExitCode::NotFound, format!("{name} has no version before the current one"))
            .hint(format!("`stead ls {name} --versions` lists all versions"))
            .hint("a change of only the manifest is no version; deploy the earlier manifest again")
    })
}

fn newest_before_current(versions: &[VersionInfo]) -> Option<TypeVersion> {
    let current = versions.iter().find(|version| version.current)?.version;
    versions.iter().map(|version| version.version).filter(|version| *version < current).max()
}

#[cfg(test)]
mod tests {
    use stead_model::{ComponentHash, TimestampMs};

    use super::*;

    #[test]
    fn default_is_the_version_before_the_current_one() {
        let version = |number, current| VersionInfo {
            version: TypeVersion(number),
            component: ComponentHash([0; 32]),
            deployed_at: TimestampMs(0),
            current,
            has_authentication: false,
        };
        let versions = [version(3, false), version(1, false), version(2, true)];
        assert_eq!(newest_before_current(&versions), Some(TypeVersion(1)));
        assert_eq!(newest_before_current(&[version(1, true), version(2, false)]), None);
        assert_eq!(newest_before_current(&[]), None);
    }
}

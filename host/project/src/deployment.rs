//! Uploads and deploys a component.

use std::time::Duration;

use http::{HeaderValue, Method};
use serde_json::{Value, json};
use stead_api::{ComponentInfo, DeployedType};
use stead_client::{Client, Request, Response, type_path};
use stead_model::{Manifest, collection, topic};
use stead_schemas::{Interface, compatibility::find_caller_conflicts};
use stead_terminal::{CliError, ExitCode, Screen, bytes_bar, escape_controls, spinner};

use crate::{
    Component,
    compatibility::{breaking_changes, changes_of_undeployed_collection},
};

/// The minimum timeout of a deployment: the node compiles the component meanwhile.
pub const DEPLOY_TIMEOUT_MIN: Duration = Duration::from_secs(660);

/// The result of a deployment.
pub struct Deployment {
    /// The type as deployed now.
    pub deployed: DeployedType,
    /// Whether the same component and manifest were already deployed.
    pub unchanged: bool,
    /// What the deployment has broken, because it was forced.
    pub breaking_changes: Vec<String>,
    /// The readers of events that don't fit the type.
    pub warnings: Vec<String>,
}

impl Deployment {
    /// The deployed type as the admin API returns it, with the members `unchanged`, `breaking-changes` and `warnings`.
    pub fn to_json(&self) -> Result<Value, CliError> {
        let mut document =
            serde_json::to_value(&self.deployed).map_err(|e| CliError::failed(e.to_string()))?;
        if let Some(document) = document.as_object_mut() {
            document.insert("unchanged".into(), Value::Bool(self.unchanged));
            document.insert("breaking-changes".into(), json!(self.breaking_changes));
            document.insert("warnings".into(), json!(self.warnings));
        }
        Ok(document)
    }
}

/// Deploys a component with a manifest, unless both are already deployed. Breaking changes need `force`.
pub async fn deploy(
    admin: &Client,
    component: &Component,
    manifest: &Manifest,
    force: bool,
    screen: &Screen,
) -> Result<Deployment, CliError> {
    let name = &manifest.entity_type;
    let path = type_path(name);
    let previous = match fetch_deployed_type(admin, &path).await? {
        Some(current) if current.component == component.hash() && current.manifest == *manifest => {
            let (breaking_changes, warnings) = (Vec::new(), Vec::new());
            return Ok(Deployment {
                deployed: current,
                unchanged: true,
                breaking_changes,
                warnings,
            });
        }
        previous => previous,
    };
    let uploaded = upload(admin, component, screen).await?;
    let new = Interface { manifest, description: &uploaded.description };
    // The node never replaces a topic, a collection or an entity type by one of the others, and gives a better reason.
    let is_topic = component.bytes == topic::COMPONENT;
    let is_collection = component.bytes == collection::COMPONENT;
    let changes = match &previous {
        Some(old) if (old.is_topic(), old.is_collection()) != (is_topic, is_collection) => {
            Ok(Vec::new())
        }
        Some(DeployedType { manifest, description, .. }) if is_topic => {
            // Scripts deploy topics without `--force`, so only the loss of authentication needs it.
            let conflicts = find_caller_conflicts(Interface { manifest, description }, new);
            if manifest.authentication.is_some() && new.manifest.authentication.is_none() {
                Ok(conflicts)
            } else {
                conflicts.iter().for_each(|conflict| screen.warning(escape_controls(conflict)));
                Ok(Vec::new())
            }
        }
        None if is_topic => Ok(Vec::new()),
        None if is_collection => changes_of_undeployed_collection(admin, new, screen).await,
        _ => breaking_changes(admin, previous.as_ref(), new, screen).await,
    };
    let breaking_changes = match changes {
        Err(error) if force => vec![error.message],
        changes => changes?,
    };
    let changes = breaking_changes.iter().map(|change| escape_controls(change));
    if !force && !breaking_changes.is_empty() {
        let error = CliError::new(
            ExitCode::Incompatible,
            format!("the new version of {name} would break callers or replay"),
        );
        return Err(changes
            .fold(error, CliError::hint)
            .hint("nothing was deployed; --force deploys the version anyway"));
    }
    changes.for_each(|change| screen.warning(change));
    let action = format!("deploying {name}");
    let spinner = spinner(screen, &action);
    let body = json!({"component": uploaded.component, "manifest": manifest});
    let request = Request::new(Method::PUT, path).json(&body);
    let response = admin.send(&action, request).await?;
    drop(spinner);
    let warnings = print_warnings(&response, &action, screen)?;
    Ok(Deployment {
        deployed: response.json(&action)?,
        unchanged: false,
        breaking_changes,
        warnings,
    })
}

/// Prints and returns the warnings in the response to a change of a type.
pub fn print_warnings(
    response: &Response,
    action: &str,
    screen: &Screen,
) -> Result<Vec<String>, CliError> {
    #[derive(serde::Deserialize)]
    struct Changed {
        #[serde(default)]
        warnings: Vec<String>,
    }
    let Changed { warnings } = response.json(action)?;
    warnings.iter().for_each(|warning| screen.warning(escape_controls(warning)));
    Ok(warnings)
}

/// Fetches the type at a path of the admin API. `None` if it isn't deployed.
pub async fn fetch_deployed_type(
    admin: &Client,
    path: &str,
) -> Result<Option<DeployedType>, CliError> {
    let action = "fetching the deployed version";
    match admin.send(action, Request::get(path)).await {
        Ok(response) => response.json(action).map(Some),
        Err(error) if error.exit_code == ExitCode::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

async fn upload(
    admin: &Client,
    component: &Component,
    screen: &Screen,
) -> Result<ComponentInfo, CliError> {
    let action = format!("uploading {}", component.path.display());
    let size = u64::try_from(component.bytes.len()).unwrap_or(u64::MAX);
    let request = Request::new(Method::POST, "/components")
        .body(HeaderValue::from_static("application/wasm"), component.bytes.clone());
    let progress = bytes_bar(screen, size, "uploading");
    let response = admin.try_send(request, Some(progress)).await;
    let info: ComponentInfo = response.map_err(|error| error.into_error(&action))?.json(&action)?;
    let (sent, received) = (component.hash(), info.component);
    if received != sent {
        return Err(CliError::failed(format!(
            "{action}: the data was corrupted: sent {sent}, the node received {received}"
        )));
    }
    Ok(info)
}

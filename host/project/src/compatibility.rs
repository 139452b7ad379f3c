//! Finds what a new version would break: callers of the deployed version, and the replay of stored events.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Deserialize;
use serde_json::Value;
use stead_api::{DeployedType, NodeStatus, VersionInfo};
use stead_client::{Client, Request};
use stead_schemas::{
    Interface,
    compatibility::{ReadableEvents, find_caller_conflicts},
};
use stead_terminal::{CliError, ExitCode, Screen, count_bar, escape_controls};

use crate::versions::fetch_versions;

/// How long the journal is searched for unreadable events.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(120);
const ACTION: &str = "checking the stored events";

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Page {
    position: String,
    is_last: bool,
    events: Vec<StoredEvent>,
}

#[derive(Deserialize)]
struct StoredEvent {
    entity: String,
    sequence: u64,
    name: String,
    #[serde(default)]
    body: Value,
    /// Replaces `body` if the data is empty or not JSON.
    #[serde(rename = "body-base64")]
    bytes: Option<String>,
}

/// The breaking changes, a sentence for each. The journal is read only if an event has changed, or if the
/// type was undeployed.
pub async fn breaking_changes(
    admin: &Client,
    deployed: Option<&DeployedType>,
    new: Interface<'_>,
    screen: &Screen,
) -> Result<Vec<String>, CliError> {
    let readable = ReadableEvents::new(new.description);
    let Some(DeployedType { manifest, description, .. }) = deployed else {
        let Some(last) = last_version(admin, new).await? else { return Ok(Vec::new()) };
        lost_authentication(&last, new).into_iter().for_each(|warning| screen.warning(warning));
        return unreadable_events(admin, new.name(), &readable, &[], screen).await;
    };
    let mut changes = find_caller_conflicts(Interface { manifest, description }, new);
    let conflicts: Vec<_> =
        description.events.iter().filter_map(|kind| readable.conflict_with_kind(kind)).collect();
    // Even a compatible change may conflict with the events of earlier versions.
    if !description.events.iter().all(|kind| readable.has_unchanged(kind)) {
        let unreadable =
            unreadable_events(admin, new.name(), &readable, &conflicts, screen).await?;
        for conflict in conflicts.iter().filter(|_| unreadable.is_empty()) {
            screen.warning(format_args!(
                "{}; no event that is stored so far is affected",
                escape_controls(conflict)
            ));
        }
        changes.extend(unreadable);
    }
    Ok(changes)
}

/// The breaking changes of a collection that is not deployed. If it was, its keys still exist.
pub async fn changes_of_undeployed_collection(
    admin: &Client,
    new: Interface<'_>,
    screen: &Screen,
) -> Result<Vec<String>, CliError> {
    let Some(last) = last_version(admin, new).await? else { return Ok(Vec::new()) };
    let name = new.name();
    screen.warning(format_args!(
        "{name} was undeployed; its keys return, but only `stead rollback {name} --to {}` restores its settings",
        last.version
    ));
    Ok(Vec::from_iter(lost_authentication(&last, new)))
}

/// The last version of a name that is not deployed, if it has one.
async fn last_version(admin: &Client, new: Interface<'_>) -> Result<Option<VersionInfo>, CliError> {
    match fetch_versions(admin, &new.manifest.entity_type).await {
        Err(error) if error.exit_code == ExitCode::NotFound => Ok(None),
        versions => Ok(versions?.pop()),
    }
}

fn lost_authentication(last: &VersionInfo, new: Interface<'_>) -> Option<String> {
    (last.has_authentication && new.manifest.authentication.is_none()).then(|| {
        format!(
            "{} had authentication before it was undeployed; now anyone can call it",
            new.name()
        )
    })
}

/// Describes the first unreadable event of each kind. If the time is up, the `conflicts` of the schemas count, too.
async fn unreadable_events(
    admin: &Client,
    entity_type: &str,
    readable: &ReadableEvents,
    conflicts: &[String],
    screen: &Screen,
) -> Result<Vec<String>, CliError> {
    let status: NodeStatus = admin.send(ACTION, Request::get("/status")).await?.json(ACTION)?;
    let progress = count_bar(screen, status.partitions.into(), ACTION);
    let (start, mut found) = (Instant::now(), BTreeMap::new());
    for partition in 0..status.partitions {
        let mut after = Some(String::new());
        while let Some(position) = after {
            if start.elapsed() > SEARCH_TIMEOUT {
                screen.warning(format_args!(
                    "not all stored events could be checked within {SEARCH_TIMEOUT:?}"
                ));
                return Ok(found.into_values().chain(conflicts.iter().cloned()).collect());
            }
            let path =
                format!("/partitions/{partition}/events?types={entity_type}&limit=1000{position}");
            let page: Page = admin.send(ACTION, Request::get(path)).await?.json(ACTION)?;
            for StoredEvent { entity, sequence, name, body, bytes } in page.events {
                if let Some(conflict) =
                    readable.conflict_with_event(&name, bytes.is_none().then_some(&body))
                {
                    found.entry(name).or_insert_with(|| {
                        format!("{conflict}, so event {sequence} of {entity} can't be replayed")
                    });
                }
            }
            after = (!page.is_last).then(|| format!("&after={}", page.position));
        }
        progress.advance(1);
    }
    Ok(found.into_values().collect())
}

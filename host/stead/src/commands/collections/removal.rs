//! `stead collections clear` and `forget`: the changes by which an operator gives up data.

use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::json;
use stead_api::{CollectionMember, CollectionsStatus};
use stead_client::Request;
use stead_model::EntityType;
use stead_terminal::{CliError, ExitCode, format_count, short_id, spinner};

use crate::{
    client_flags::{ClientFlags, Session},
    commands::cluster_nodes::{fetch_cluster_status, find_node},
};

/// The node responds when it has deleted all keys.
const CLEAR_TIMEOUT_MIN: Duration = Duration::from_secs(600);

/// Delete all keys of a collection, also of an undeployed one.
///
/// Updates that the node doesn't have yet survive.
#[derive(Debug, clap::Args)]
pub struct ClearArgs {
    /// The collection
    #[arg(value_name = "NAME")]
    collection: EntityType,
    /// Confirm the deletion, which can't be undone
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Stop waiting for an absent node, so that the cleanup continues.
///
/// If the node returns, it loads a new copy, and loses the updates that no other node has.
#[derive(Debug, clap::Args)]
pub struct ForgetArgs {
    /// Start of the node's id, one of its addresses, or its number in `stead up`
    #[arg(value_name = "NODE")]
    node: String,
    /// Confirm that the updates which only this node has may be lost
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

#[derive(Deserialize)]
struct Cleared {
    deleted: u64,
}

/// Deletes all keys.
pub async fn clear(args: &ClearArgs, session: &Session) -> Result<(), CliError> {
    let (name, screen) = (&args.collection, &session.screen);
    confirm(args.accept_data_loss, format!("this would delete all keys of {name} for good"))?;
    let action = format!("clearing {name}");
    let request = Request::new(Method::DELETE, format!("/collections/{name}/keys"));
    let progress = spinner(screen, &action);
    let response = session.admin.with_timeout_min(CLEAR_TIMEOUT_MIN).send(&action, request).await?;
    drop(progress);
    if screen.json {
        return screen.document(&response.body);
    }
    let Cleared { deleted } = response.json(&action)?;
    screen.line(format_args!("deleted keys of {name}: {}", format_count(deleted)))
}

/// Forgets a member.
pub async fn forget(args: &ForgetArgs, session: &Session) -> Result<(), CliError> {
    let node = find_member(session, &args.node).await?;
    let name = short_id(&node);
    confirm(
        args.accept_data_loss,
        format!("node {name} would lose the updates that no other node has"),
    )?;
    let request = Request::new(Method::DELETE, format!("/collection-members/{node}"));
    session.admin.send(&format!("forgetting node {name}"), request).await?;
    match session.screen.json {
        true => session.screen.json(&json!({"forgotten": node})),
        false => session.screen.line(format_args!("the cleanup no longer waits for node {name}")),
    }
}

/// The id of a member. The cluster may have removed it, so the members are searched if the cluster lacks the name.
async fn find_member(session: &Session, name: &str) -> Result<String, CliError> {
    let action = "fetching the status of the collections";
    let CollectionsStatus { members, .. } =
        session.admin.send(action, Request::get("/collections")).await?.json(action)?;
    let cluster = fetch_cluster_status(session).await.ok();
    let node = cluster.as_ref().and_then(|cluster| find_node(cluster, name).ok());
    let id = node.map_or_else(|| name.to_ascii_lowercase(), |node| node.node.clone());
    let ids = || members.iter().map(|CollectionMember { node, .. }| node.as_str());
    let mut found = ids().filter(|member| !id.is_empty() && member.starts_with(&id));
    match (found.next(), found.next()) {
        (Some(member), None) => Ok(member.into()),
        (Some(_), Some(_)) => Err(CliError::usage(format!("{name:?} matches several nodes"))
            .hint("use more digits of the id")),
        (None, _) => Err(CliError::new(
            ExitCode::NotFound,
            format!("no node {name:?} has a copy of the collections"),
        )
        .hint(format!("known: {}", ids().map(short_id).collect::<Vec<_>>().join(", ")))),
    }
}

fn confirm(is_accepted: bool, loss: String) -> Result<(), CliError> {
    match is_accepted {
        true => Ok(()),
        false => {
            Err(CliError::usage(loss).hint("nothing was changed; --accept-data-loss confirms it"))
        }
    }
}

//! `stead node drain`: moves everything from a node to other nodes.

use std::time::Duration;

use http::Method;
use serde_json::json;
use stead_api::{ClusterNode, DrainResponse, NodeLiveness};
use stead_client::Request;
use stead_terminal::{CliError, ExitCode, count_bar, format_count, short_id};

use crate::{
    client_flags::{ClientFlags, Session},
    commands::cluster_nodes::{fetch_cluster_status, find_node},
};

const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// How many status requests in a row may fail before the command gives up.
const STATUS_FAILURES_MAX: u32 = 40;

/// Move everything from a node to other nodes, so that it can be removed.
///
/// The node first transfers its leaderships. A replica is removed only after another node
/// has it. No request fails. The drain lasts until --undo, or until the node has stopped
/// without replicas. If it starts again after that, it gets replicas again.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Start of the node's id, one of its addresses, or its number in `stead up`
    #[arg(value_name = "NODE")]
    node: String,
    /// Cancel the drain; the node gets replicas again
    #[arg(long, conflicts_with_all = ["force", "no_wait"])]
    undo: bool,
    /// Drain even if too few nodes remain for the configured number of replicas
    #[arg(long)]
    force: bool,
    /// Return at once instead of waiting until the node is empty
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Starts or cancels the drain, and waits until the node is empty.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status = fetch_cluster_status(&session).await?;
    let node = find_node(&status, &args.node)?;
    let name = short_id(&node.node);
    let path = format!("/cluster/nodes/{}/drain", node.node);
    let (action, request) = match args.undo {
        true => {
            (format!("cancelling the drain of node {name}"), Request::new(Method::DELETE, path))
        }
        false => (
            format!("draining node {name}"),
            Request::new(Method::PUT, path).json(&json!({ "force": args.force })),
        ),
    };
    let response = session.admin.send(&action, request).await?.json::<DrainResponse>(&action)?;
    let screen = &session.screen;
    for warning in &response.warnings {
        screen.warning(warning);
    }
    if args.undo || args.no_wait {
        if screen.json {
            return screen.json(&json!(response));
        }
        return screen.line(match response.draining {
            true => format!("draining node {name}; `stead cluster status` shows the progress"),
            false if node.draining => format!("cancelled the drain of node {name}"),
            false => format!("node {name} was not being drained"),
        });
    }
    wait_until_empty(&session, &node.node).await?;
    if screen.json {
        let mut document = json!(response);
        if let Some(document) = document.as_object_mut() {
            document.insert("replicas-to-drain".into(), json!(0));
        }
        return screen.json(&document);
    }
    screen.line(format!("node {name} is empty; it can be stopped without losing data"))
}

async fn wait_until_empty(session: &Session, id: &str) -> Result<(), CliError> {
    let name = short_id(id);
    let bar = count_bar(&session.screen, 0, &format!("draining node {name}"));
    let (mut replicas_max, mut status_failures) = (0, 0);
    loop {
        match fetch_cluster_status(session).await {
            Ok(status) => {
                status_failures = 0;
                // An empty node that has left the cluster is no longer listed.
                let Some(node) = status.nodes.iter().find(|node| node.node == id) else {
                    return Ok(());
                };
                if node.liveness == NodeLiveness::Unreachable && node.replicas_to_drain > 0 {
                    return Err(unreachable_error(node));
                }
                if !node.draining {
                    return Err(CliError::failed(format!(
                        "the drain of node {name} was cancelled"
                    ))
                    .hint("another user may have run `stead node drain --undo`"));
                }
                if node.replicas_to_drain == 0 && node.leader_count == 0 {
                    return Ok(());
                }
                replicas_max = replicas_max.max(node.replicas_to_drain);
                bar.set_position(replicas_max - node.replicas_to_drain, replicas_max);
                let (leads, holds) =
                    (format_count(node.leader_count), format_count(node.replicas_to_drain));
                bar.set_message(format!(
                    "draining node {name}: {leads} leaders, {holds} replicas left"
                ));
            }
            Err(error) => {
                status_failures += 1;
                if status_failures > STATUS_FAILURES_MAX {
                    return Err(error.hint(format!(
                        "the drain of node {name} continues; repeat the command to watch it"
                    )));
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn unreachable_error(node: &ClusterNode) -> CliError {
    let (name, holds) = (short_id(&node.node), format_count(node.replicas_to_drain));
    let message = format!("node {name} became unreachable with {holds} replicas left");
    CliError::new(ExitCode::Unavailable, message)
        .hint("restart it to continue the drain, or wait until its replicas are replaced")
        .hint("`stead cluster status` shows under-replicated partitions")
}

//! `stead cluster create`: lets new nodes form a cluster.

use http::Method;
use stead_api::CreatedCluster;
use stead_client::Request;
use stead_terminal::{CliError, spinner};

use crate::client_flags::ClientFlags;

/// Longer than the node tries, so that the node's reason arrives.
const TIMEOUT_MIN: std::time::Duration = std::time::Duration::from_secs(30);

/// Create a cluster of new nodes.
///
/// Run it once, against any node, when all cluster.expected-nodes have started. If the node is in a cluster or finds one,
/// nothing is created.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Asks the node to propose a cluster, and waits until the cluster exists.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let (session, action) = (args.client.open()?, "creating the cluster");
    let progress = spinner(&session.screen, action);
    let response = session
        .admin
        .with_timeout_min(TIMEOUT_MIN)
        .send(action, Request::new(Method::PUT, "/cluster"))
        .await?;
    drop(progress);
    match response.json(action)? {
        _ if session.screen.json => session.screen.document(&response.body),
        CreatedCluster { cluster, existed: true } => {
            session.screen.line(format_args!("the node is already in cluster {cluster}"))
        }
        CreatedCluster { cluster, existed: false } => {
            session.screen.line(format_args!("the nodes have formed cluster {cluster}"))
        }
    }
}

//! `stead standby switchover`: exchanges the roles of primary and standby.

use http::Method;
use stead_client::Request;
use stead_terminal::CliError;

use super::report::change_primary;
use crate::client_flags::ClientFlags;

/// Make this standby the primary, and the primary its standby. Nothing is lost.
///
/// Call a node of the standby. Commands pause meanwhile, and the old primary then redirects
/// its callers. If the command is interrupted, `stead standby status` shows the result.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Requests the switchover, and prints the result.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let request = Request::new(Method::POST, "/standby/switchover");
    change_primary(&args.client.open()?, "switching over", request).await
}

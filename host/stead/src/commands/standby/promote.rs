//! `stead standby promote`: makes a standby the primary after the primary was lost.

use http::Method;
use serde_json::json;
use stead_api::Promotion;
use stead_client::Request;
use stead_terminal::CliError;

use super::report::{change_primary, print_loss};
use crate::client_flags::{ClientFlags, Session};

/// Make this standby the primary, because the primary is lost.
///
/// The cluster continues from its last consistent cut. Commands that the primary has acknowledged
/// since then are lost. The old primary is fenced when the two clusters meet again. Until then it
/// accepts commands, so keep callers away from it.
///
/// Without --i-accept-data-loss, only shows what may be lost.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Carry out the promotion
    #[arg(long)]
    i_accept_data_loss: bool,
    /// Only show what may be lost, and exit with 0
    #[arg(long, conflicts_with = "i_accept_data_loss")]
    dry_run: bool,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Says what may be lost, and promotes the cluster if the operator accepts that.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    if !(args.i_accept_data_loss && session.screen.json) {
        preview(&session).await?;
    }
    if args.i_accept_data_loss {
        return change_primary(&session, "promoting the cluster", request(true)).await;
    }
    // As with `cluster recover`, a program learns from `done` that nothing was changed.
    if session.screen.json {
        return Ok(());
    }
    session.screen.line("nothing was changed")?;
    if args.dry_run {
        return Ok(());
    }
    Err(CliError::failed("a promotion can lose acknowledged commands")
        .hint("if the primary can be restarted in time, do that instead")
        .hint("otherwise keep callers away from it, and carry out the promotion with --i-accept-data-loss"))
}

async fn preview(session: &Session) -> Result<(), CliError> {
    let action = "planning the promotion";
    let response = session.admin.send(action, request(false)).await?;
    if session.screen.json {
        return session.screen.document(&response.body);
    }
    let promotion: Promotion = response.json(action)?;
    if promotion.is_primary_reachable {
        session
            .screen
            .warning("the primary responds; `stead standby switchover` would lose nothing");
    }
    print_loss(&session.screen, &promotion)
}

fn request(accepts_data_loss: bool) -> Request {
    Request::new(Method::POST, "/standby/promote")
        .json(&json!({"accept-data-loss": accepts_data_loss}))
}

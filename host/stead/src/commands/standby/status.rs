//! `stead standby status`: shows the role of a cluster, and a standby's lag.

use stead_api::{ClusterRole, StandbyStatus};
use stead_model::format_timestamp;
use stead_terminal::{CliError, Table, escape_controls, format_count};

use crate::{client_flags::ClientFlags, commands::role};

/// Show the role of the cluster, and how far a standby is behind.
///
/// The lag is that of the node that is called.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Fetches and prints the status.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let status =
        session.fetch_or_print("fetching the role of the cluster", "/standby".into()).await?;
    let Some::<StandbyStatus>(status) = status else { return Ok(()) };
    session.screen.table(&status_table(&status))?;
    for warning in status.problem.as_deref().into_iter().chain(advice(status.role)) {
        session.screen.warning(warning);
    }
    Ok(())
}

fn status_table(status: &StandbyStatus) -> Table {
    let mut table = Table::without_header();
    table.add("role", role::describe(status));
    if let Some(url) = &status.primary {
        table.add("callers go to", escape_controls(url));
    }
    if let Some(time) = status.promoted_at {
        table.add("last promotion", format_timestamp(time));
    }
    let contact = status.peer_contact_ms.map(|ms| format!("{} ms ago", format_count(ms)));
    table.add(
        "contact with the other cluster",
        contact.unwrap_or_else(|| "none since the node's start".into()),
    );
    table
}

fn advice(role: ClusterRole) -> Option<&'static str> {
    match role {
        ClusterRole::Primary | ClusterRole::Standby => None,
        ClusterRole::Sealed => Some(
            "this cluster accepts no commands; if that lasts, restore the link to the other cluster, which decides the switchover",
        ),
        ClusterRole::Fenced => Some(
            "the other cluster was promoted; save the events that it lacks with `stead standby export`, then start \
             all nodes here with empty data directories and standby.follow",
        ),
    }
}

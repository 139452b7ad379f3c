//! The role of a cluster in a pair, as the status commands show it.

use stead_api::{ClusterRole, StandbyStatus};
use stead_client::Request;
use stead_terminal::{CliError, format_count};

use crate::client_flags::Session;

/// Fetches the role as the node knows it.
pub async fn fetch(session: &Session) -> Result<StandbyStatus, CliError> {
    let action = "fetching the role of the cluster";
    session.admin.send(action, Request::get("/standby")).await?.json(action)
}

/// The role, and a standby's lag.
pub fn describe(status: &StandbyStatus) -> String {
    match (status.role, status.lag_ms) {
        (ClusterRole::Primary, _) => "primary".into(),
        (ClusterRole::Standby, Some(ms)) => format!("standby, {} ms behind", format_count(ms)),
        (ClusterRole::Standby, None) => "standby, without a complete copy".into(),
        (ClusterRole::Sealed, _) => "sealed for a switchover".into(),
        (ClusterRole::Fenced, _) => "fenced".into(),
    }
}

/// Like [`describe`], but `None` if the node knows of no other cluster.
pub fn describe_if_paired(status: &StandbyStatus) -> Option<String> {
    (*status != StandbyStatus::default()).then(|| describe(status))
}

//! Refuses changes on a cluster that isn't the primary. A new route is refused unless it is listed here.

use http::StatusCode;
use stead_api::{ClusterRole, StandbyStatus};

use crate::problem::Problem;

/// Checks that the cluster's role allows a change at this path.
pub fn check(path: &str, status: StandbyStatus) -> Result<(), Problem> {
    let state = match status.role {
        ClusterRole::Primary => return Ok(()),
        _ if changes_no_data(path) => return Ok(()),
        ClusterRole::Standby => "is a standby",
        ClusterRole::Sealed => "is handing over to its standby",
        ClusterRole::Fenced => "is fenced, because its standby was promoted",
    };
    let primary = status.primary.as_ref().map_or_else(
        || "the cluster that standby.peer names".into(),
        |url| format!("which serves its callers at {url}"),
    );
    let detail = format!("this cluster {state}; make the change on the primary, {primary}");
    Err(Problem::new(StatusCode::CONFLICT, "not-primary", detail).with("primary", &status.primary))
}

/// Whether a path creates the cluster, changes its role, or injects a fault.
fn changes_no_data(path: &str) -> bool {
    path == "/cluster" || path.starts_with("/standby/") || path.starts_with("/chaos/")
}

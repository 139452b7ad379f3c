//! What a switchover and a forced promotion have in common: the request, and the report of the result.

use std::time::Duration;

use stead_api::Promotion;
use stead_client::Request;
use stead_model::format_timestamp;
use stead_terminal::{CliError, ExitCode, Screen, format_count, list_nodes, spinner};

use crate::client_flags::Session;

/// Longer than the node waits for all steps together.
const TIMEOUT_MIN: Duration = Duration::from_secs(300);

/// Requests a change of the primary, and prints the result.
pub async fn change_primary(
    session: &Session,
    action: &str,
    request: Request,
) -> Result<(), CliError> {
    let progress = spinner(&session.screen, action);
    let response = session.admin.with_timeout_min(TIMEOUT_MIN).send(action, request).await;
    drop(progress);
    let response = response.map_err(|error| match error.exit_code {
        ExitCode::OutcomeUnknown => {
            error.hint("the node continues; `stead standby status` shows the result")
        }
        _ => error,
    })?;
    let screen = &session.screen;
    if screen.json {
        return screen.document(&response.body);
    }
    let promotion: Promotion = response.json(action)?;
    screen.line(format!(
        "this cluster is the primary; that took {} ms",
        format_count(promotion.duration_ms)
    ))?;
    print_loss(screen, &promotion)
}

/// Says what a promotion may lose, and which nodes it leaves behind.
pub fn print_loss(screen: &Screen, promotion: &Promotion) -> Result<(), CliError> {
    screen.line(match promotion.lost_after {
        None => "nothing is lost".into(),
        Some(time) => format!(
            "commands that the other cluster has acknowledged after {} ({} ms ago) may be lost",
            format_timestamp(time),
            format_count(promotion.lag_ms)
        ),
    })?;
    if !promotion.missing_nodes.is_empty() {
        screen.warning(format!(
            "no response from {}; a node with newer data can only return with an empty data directory",
            list_nodes(promotion.missing_nodes.iter().map(String::as_str))
        ));
    }
    Ok(())
}

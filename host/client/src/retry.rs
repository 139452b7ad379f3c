//! Retries with exponential back-off.

use std::time::Duration;

use stead_config::duration;
use stead_model::Backoff;
use stead_terminal::{CliError, ExitCode, Screen};

use crate::{Client, Request, Response, http_client::SendError};

/// Bounds all delays, also those that the node asks for.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), RETRY_DELAY_MAX);

/// Sends a request, and retries it up to `retries` times if the node is unavailable, doesn't
/// respond, or doesn't know the outcome.
///
/// The request must be idempotent: a query, or a command with an idempotency key. Once an
/// attempt's outcome is unknown, only a final response to a further attempt is returned.
pub async fn send_with_retries(
    client: &Client,
    action: &str,
    request: &Request,
    retries: u32,
    screen: &Screen,
) -> Result<Response, CliError> {
    let mut attempt = 0;
    let mut unknown = None;
    loop {
        let error = match client.try_send(request.clone(), None).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let retry_after = match &error {
            SendError::Problem(problem) if problem.is_retriable() => Some(problem.retry_after),
            SendError::NoResponse { retriable: true, .. } => Some(None),
            SendError::Problem(_) | SendError::NoResponse { .. } => None,
        };
        let is_problem = matches!(error, SendError::Problem(_));
        let is_final = error.is_final();
        let error = error.into_error(action);
        let Some(retry_after) = retry_after.filter(|_| attempt < retries) else {
            let is_final = is_final || error.exit_code == ExitCode::OutcomeUnknown;
            let error = unknown.filter(|_| !is_final).unwrap_or(error);
            return Err(match is_problem && retries == 0 && retry_after.is_some() {
                true => error.hint("--retry COUNT retries automatically"),
                false => error,
            });
        };
        let delay = retry_delay(attempt, retry_after, rand::random());
        attempt += 1;
        screen.detail(format_args!(
            "{}; retrying in {} ({attempt} of {retries})",
            error.message,
            duration::format(delay)
        ));
        if error.exit_code == ExitCode::OutcomeUnknown {
            unknown = Some(error);
        }
        tokio::time::sleep(delay).await;
    }
}

/// Whether an idempotent request that failed with this error can succeed later.
pub fn is_temporary(error: &CliError) -> bool {
    matches!(
        error.exit_code,
        ExitCode::Unreachable | ExitCode::Unavailable | ExitCode::OutcomeUnknown
    )
}

/// The delay before the next attempt: half to all of the exponential delay, so that many
/// callers don't retry at once, and at least `retry_after`. `random` is between 0 and 1.
pub(crate) fn retry_delay(attempt: u32, retry_after: Option<Duration>, random: f64) -> Duration {
    let delay = BACKOFF.delay(attempt).mul_f64(0.5 + random.clamp(0.0, 1.0) / 2.0);
    let delay = Duration::from_millis(duration::as_ms(delay));
    delay.max(retry_after.unwrap_or_default()).min(RETRY_DELAY_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_doubles_and_respects_retry_after() {
        let ms = Duration::from_millis;
        assert_eq!(retry_delay(0, None, 1.0), ms(100));
        assert_eq!(retry_delay(0, None, 0.0), ms(50));
        assert_eq!(retry_delay(3, None, 1.0), ms(800));
        assert_eq!(retry_delay(40, None, 1.0), RETRY_DELAY_MAX);
        assert_eq!(retry_delay(0, Some(ms(2_000)), 0.3), ms(2_000));
        assert_eq!(retry_delay(0, Some(ms(3_600_000)), 0.3), RETRY_DELAY_MAX);
    }
}

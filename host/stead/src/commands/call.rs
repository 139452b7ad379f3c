//! `stead call`: sends a command to an entity.

use http::{HeaderName, HeaderValue, Method};
use stead_client::{Request, operation_path, send_with_retries};
use stead_model::{Address, RequestId, TimestampMs};
use stead_terminal::{CliError, ExitCode};

use super::reply::{DEADLINE_MS, print_reply};
use crate::{arguments, client_flags::ClientFlags};

/// Send a command to an entity.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    /// Name of the command
    command: String,
    /// Argument of the command: JSON, @FILE, or - for standard input
    #[arg(value_name = "ARGUMENT", allow_hyphen_values = true)]
    argument: Option<String>,
    /// Idempotency key; a command is executed once per key
    #[arg(long)]
    key: Option<String>,
    /// Number of retries if the node is busy, doesn't respond, or doesn't know the outcome
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    retry: u32,
    /// Deadline in milliseconds [default: the node's requests.deadline-max]
    #[arg(long, value_name = "MS")]
    deadline_ms: Option<u64>,
    /// Content type of the argument [default: application/json]
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    #[command(flatten)]
    pub client: ClientFlags,
}

/// Sends the command and prints the reply.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("{} {}", args.address, args.command);
    let argument = arguments::argument(args.argument.as_deref(), args.content_type.as_deref())?;
    let mut request = Request::new(Method::POST, operation_path(&args.address, &args.command));
    if let Some(argument) = argument {
        request = request.body(argument.content_type, argument.body);
    }
    if let Some(deadline_ms) = args.deadline_ms {
        request = request.header(DEADLINE_MS, HeaderValue::from(deadline_ms));
    }
    let key = idempotency_key(args.key.as_deref(), args.retry > 0)?;
    let request = with_idempotency_key(request, key.as_deref())?;
    let sent =
        send_with_retries(&session.ingress, &action, &request, args.retry, &session.screen).await;
    let response = sent.map_err(|error| match error.problem_code() {
        Some("method-not-allowed") => {
            error.hint(format!("or: stead query {} {}", args.address, args.command))
        }
        _ => naming_key(error, key.as_deref()),
    })?;
    print_reply(&session.screen, &response)
}

/// The key of `--key`, or a generated one if the command may be retried. All attempts must
/// have the same key, and a lost response can't tell the id that the node generated.
pub fn idempotency_key(key: Option<&str>, may_retry: bool) -> Result<Option<String>, CliError> {
    let key = match (key, may_retry) {
        (Some(key), _) => {
            RequestId::parse(key).map_err(|error| CliError::usage(error.to_string()))?
        }
        (None, false) => return Ok(None),
        (None, true) => generate_request_id(),
    };
    Ok(Some(key.to_string()))
}

/// Adds the header `Idempotency-Key`, if there is a key.
pub fn with_idempotency_key(request: Request, key: Option<&str>) -> Result<Request, CliError> {
    let Some(key) = key else { return Ok(request) };
    let value = HeaderValue::from_str(key)
        .map_err(|_| CliError::usage(format!("invalid idempotency key {key:?}")))?;
    Ok(request.header(HeaderName::from_static("idempotency-key"), value))
}

/// Adds the key to an error that leaves the outcome unknown. The node's own errors name the key already.
pub fn naming_key(error: CliError, key: Option<&str>) -> CliError {
    match key {
        Some(key) if error.exit_code == ExitCode::OutcomeUnknown && error.problem.is_none() => {
            error.hint(format!("to learn the outcome, repeat the call with --key {key}"))
        }
        _ => error,
    }
}

/// Generates an id as a node does. The node keeps replies under such ids for as long as
/// retries may come.
fn generate_request_id() -> RequestId {
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = TimestampMs(u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
    RequestId::generate(now, rand::random())
}

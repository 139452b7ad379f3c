//! `stead query`: sends a query to an entity.

use http::{HeaderValue, Method};
use stead_client::{Request, operation_path, send_with_retries};
use stead_model::Address;
use stead_terminal::CliError;

use super::reply::{DEADLINE_MS, print_reply};
use crate::{arguments, client_flags::ClientFlags};

/// Send a query to an entity.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The entity, as in cart/42
    #[arg(value_name = "TYPE/ID", value_parser = arguments::address)]
    address: Address,
    /// Name of the query
    query: String,
    /// Argument of the query: JSON, @FILE, or - for standard input
    #[arg(value_name = "ARGUMENT", allow_hyphen_values = true)]
    argument: Option<String>,
    /// Number of retries if the node is busy or doesn't respond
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

/// Sends the query and prints the reply.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let session = args.client.open()?;
    let action = format!("{} {}", args.address, args.query);
    let argument = arguments::argument(args.argument.as_deref(), args.content_type.as_deref())?;
    let mut request = Request::new(Method::GET, operation_path(&args.address, &args.query));
    if let Some(argument) = argument {
        request = request.body(argument.content_type, argument.body);
    }
    if let Some(deadline_ms) = args.deadline_ms {
        request = request.header(DEADLINE_MS, HeaderValue::from(deadline_ms));
    }
    let response =
        send_with_retries(&session.ingress, &action, &request, args.retry, &session.screen).await?;
    print_reply(&session.screen, &response)
}

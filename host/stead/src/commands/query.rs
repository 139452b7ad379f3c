//! `stead query`: sends a query to an entity.

use std::{fmt, str::FromStr, time::Duration};

use http::{HeaderName, HeaderValue, Method};
use stead_client::{Request, operation_path, send_with_retries};
use stead_config::duration;
use stead_model::Address;
use stead_terminal::CliError;

use super::reply::{DEADLINE_MS, print_reply};
use crate::{arguments, client_flags::ClientFlags};

/// The request header that asks for a local read.
pub const MAX_STALENESS_MS: &str = "stead-max-staleness-ms";
const MIN_SEQUENCE: &str = "stead-min-sequence";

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
    /// Let a replica in the node's region answer, with a state of at most this age, or `any`
    #[arg(long, value_name = "DURATION")]
    max_staleness: Option<MaxStaleness>,
    /// Let a replica in the node's region answer, once it has the command with this sequence number;
    /// 7-deleted if that command deleted the entity
    #[arg(long, value_name = "NUMBER", value_parser = min_sequence)]
    min_sequence: Option<String>,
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

/// A bound on the staleness of a local read. It is displayed as the value of [`MAX_STALENESS_MS`].
#[derive(Debug, Clone, Copy)]
pub struct MaxStaleness(Option<Duration>);

impl FromStr for MaxStaleness {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "any" {
            return Ok(Self(None));
        }
        let bound = duration::parse(text).map_err(|error| format!("{error}; or pass `any`"))?;
        Ok(Self(Some(bound)))
    }
}

impl fmt::Display for MaxStaleness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(bound) => bound.as_millis().fmt(f),
            None => f.write_str("any"),
        }
    }
}

fn min_sequence(text: &str) -> Result<String, String> {
    match text.strip_suffix("-deleted").unwrap_or(text).parse::<u64>() {
        Ok(_) => Ok(text.to_owned()),
        Err(_) => Err("pass the sequence number of a command, as in 7 or 7-deleted".into()),
    }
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
    let staleness = args.max_staleness.map(|bound| (MAX_STALENESS_MS, bound.to_string()));
    let sequence = args.min_sequence.clone().map(|sequence| (MIN_SEQUENCE, sequence));
    for (name, text) in staleness.into_iter().chain(sequence) {
        let value = HeaderValue::try_from(text).expect("the parsers accept only visible ASCII");
        request = request.header(HeaderName::from_static(name), value);
    }
    let response =
        send_with_retries(&session.ingress, &action, &request, args.retry, &session.screen).await?;
    print_reply(&session.screen, &response)
}

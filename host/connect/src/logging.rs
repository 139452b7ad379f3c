//! The log of the process, on standard error.

use stead_terminal::{CliError, escape_controls};
use tracing_subscriber::{EnvFilter, field::MakeExt as _, fmt::format::debug_fn};

const FILTER_VARIABLE: &str = "STEAD_LOG_FILTER";
/// The connector reports the errors of its libraries itself.
const DEFAULT_FILTER: &str = "error,async_nats=off,stead_connect=info";

/// Starts the log. Whatever records and servers put into a message stays in its line.
pub fn init(json: bool) -> Result<(), CliError> {
    let filter = std::env::var(FILTER_VARIABLE).unwrap_or_else(|_| DEFAULT_FILTER.into());
    let filter = EnvFilter::try_new(filter)
        .map_err(|error| CliError::usage(format!("{FILTER_VARIABLE}: {error}")))?;
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let log = log.with_ansi(false).with_target(false);
    let fields = debug_fn(|writer, field, value| {
        let text = escape_controls(&format!("{value:?}"));
        match field.name() {
            "message" => writer.write_str(&text),
            name => write!(writer, "{name}={text}"),
        }
    });
    let started = match json {
        true => log.json().flatten_event(true).try_init(),
        false => log.fmt_fields(fields.delimited(" ")).try_init(),
    };
    started.map_err(|error| CliError::failed(format!("could not start the log: {error}")))
}

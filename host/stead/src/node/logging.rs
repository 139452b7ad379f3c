//! The log of the process, on standard error.

use std::io::IsTerminal as _;

use tracing_subscriber::EnvFilter;

use crate::config::{LogFormat, LogSection};

/// The levels of targets that the filter doesn't name. Most lines of openraft help only its developers.
const DEFAULT_LEVELS: [(&str, &str); 2] = [("openraft", "error"), ("stead::audit", "info")];

fn with_default_levels(filter: &str) -> String {
    let missing = DEFAULT_LEVELS.iter().filter(|(target, _)| !filter.contains(target));
    missing.fold(filter.to_owned(), |all, (target, level)| format!("{all},{target}={level}"))
}

/// Starts the log. A process has one log: further calls change nothing.
pub fn init(log: &LogSection) {
    let filter = EnvFilter::try_new(with_default_levels(&log.filter.0))
        .expect("the filter was parsed when the setting was read");
    let color = std::io::stderr().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let started = match log.format {
        LogFormat::Text => builder.with_ansi(color).try_init(),
        LogFormat::Json => builder.json().flatten_event(true).with_ansi(false).try_init(),
    };
    if started.is_err() {
        tracing::debug!("the log was already started");
    }
}

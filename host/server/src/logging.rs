//! The log of the process, on standard error.

use std::{fmt, io::IsTerminal as _};

use stead_config::{LogFormat, LogSection};
use stead_terminal::is_control;
use tracing_subscriber::{
    EnvFilter,
    field::RecordFields,
    fmt::format::{DefaultFields, FormatFields, Writer},
};

/// The levels of targets that the filter doesn't name. Most lines of openraft help only its developers.
const DEFAULT_LEVELS: [(&str, &str); 2] = [("openraft", "error"), ("stead::audit", "info")];

fn with_default_levels(filter: &str) -> String {
    let missing = DEFAULT_LEVELS.iter().filter(|(target, _)| !filter.contains(target));
    missing.fold(filter.to_owned(), |all, (target, level)| format!("{all},{target}={level}"))
}

/// In a filter, `stead::node` also names the targets of this crate.
fn with_alias(filter: &str) -> String {
    let aliased = filter.split(',').filter(|directive| directive.contains("stead::node"));
    aliased.fold(filter.to_owned(), |all, directive| {
        format!("{all},{}", directive.replace("stead::node", "stead_server"))
    })
}

/// Starts the log. A process has one log: further calls change nothing.
pub fn init(log: &LogSection) {
    let filter = EnvFilter::try_new(with_default_levels(&with_alias(&log.filter.0)))
        .expect("the filter was parsed when the setting was read");
    let color = std::io::stderr().is_terminal()
        && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr);
    let started = match log.format {
        LogFormat::Text => builder.with_ansi(color).fmt_fields(EscapedFields).try_init(),
        LogFormat::Json => builder.json().flatten_event(true).with_ansi(false).try_init(),
    };
    if started.is_err() {
        tracing::debug!("the log was already started");
    }
}

/// Writes the message and the fields of a log line. Whatever callers and entities put into them stays in that line.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'writer>, fields: R) -> fmt::Result {
        DefaultFields::new().format_fields(Writer::new(&mut EscapingWriter(writer)), fields)
    }
}

struct EscapingWriter<'writer>(Writer<'writer>);

impl fmt::Write for EscapingWriter<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|c| match is_control(c) {
            true => write!(self.0, "{}", c.escape_default()),
            false => self.0.write_char(c),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_for_the_node_selects_this_crate() {
        let filter = EnvFilter::new(with_alias("warn,stead::node=debug"));
        let log = tracing_subscriber::fmt().with_env_filter(filter).finish();
        assert!(tracing::subscriber::with_default(log, || tracing::enabled!(
            tracing::Level::DEBUG
        )));
    }

    #[test]
    fn text_of_callers_stays_in_its_line() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let log = tracing_subscriber::fmt().with_ansi(false).fmt_fields(EscapedFields);
        let log = log.with_writer(file.reopen().expect("open")).finish();
        let text = "é\u{1b}[31m\nINFO forged\r\u{2028}";
        tracing::subscriber::with_default(log, || {
            tracing::info_span!("request", %text).in_scope(|| tracing::warn!(%text, "{text}"));
        });
        let written = std::fs::read_to_string(file.path()).expect("the log");
        assert!(!written.trim_end().contains(is_control), "{written}");
        assert_eq!(written.matches("[31m\\nINFO forged\\r\\u{2028}").count(), 3, "{written}");
        assert_eq!(written.matches('é').count(), 3, "{written}");
    }
}

//! The configuration, from `stead.toml`, environment variables and flags. Flags override
//! variables, and variables override the file.
//!
//! `sections.rs` defines every setting once: type, default, bounds and description. The
//! typed [`NodeConfig`], the parsers of all sources and the output of `stead config` are
//! derived from that.

#![forbid(unsafe_code)]

mod byte_size;
mod definition;
pub mod duration;
mod environment;
mod example;
mod file;
mod invalid_value;
mod node_config;
mod node_url;
mod round_trips;
mod sections;
mod settings;
mod source;
mod suggestion;
mod value;

use std::path::PathBuf;

pub use byte_size::ByteSize;
pub use example::example_file;
pub use invalid_value::InvalidValue;
pub use node_config::NodeConfig;
pub use node_url::{NodeUrl, NodeUrls};
pub use round_trips::RoundTrips;
pub use sections::{BackupSection, ClientSection, LogSection, StandbySection};
pub use settings::{Setting, Settings};
pub use source::Source;
pub use value::{Bootstrap, Handover, LogFilter, LogFormat, Token};

use stead_terminal::CliError;

/// A setting given by a flag.
#[derive(Debug, Clone)]
pub struct Override {
    /// The name of the setting: `section.key`.
    pub name: String,
    /// The value, unparsed.
    pub value: String,
    /// The flag as the user wrote it, for error messages.
    pub flag: String,
}

impl Override {
    /// Parses the argument of `--set`: `section.key=value`.
    pub fn from_set_flag(argument: &str) -> Self {
        let (name, value) = argument.split_once('=').unwrap_or((argument, ""));
        Self {
            name: name.trim().into(),
            value: value.trim().into(),
            flag: format!("--set {argument}"),
        }
    }
}

/// Everything that the configuration is read from.
#[derive(Debug, Default)]
pub struct ConfigSources {
    /// The configuration file, if `--config` or `STEAD_CONFIG` names one.
    pub file: Option<PathBuf>,
    /// Names and values of environment variables.
    pub environment: Vec<(String, String)>,
    /// Settings given by flags. Later ones override earlier ones.
    pub overrides: Vec<Override>,
}

impl ConfigSources {
    /// Takes the variables of this process.
    pub fn from_process(file: Option<PathBuf>, overrides: Vec<Override>) -> Self {
        let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
        let environment = std::env::vars_os()
            .map(|(name, value)| (text(name), text(value)))
            .filter(|(name, _)| name.starts_with("STEAD_"))
            .collect();
        let file = file.or_else(|| std::env::var_os("STEAD_CONFIG").map(PathBuf::from));
        Self { file, environment, overrides }
    }
}

/// A valid configuration.
#[derive(Debug)]
pub struct LoadedConfig {
    /// All settings with their values.
    pub settings: Settings,
    /// The configuration file that was read.
    pub file: Option<PathBuf>,
    /// Problems that don't stop the node, such as variables with unknown names.
    pub warnings: Vec<String>,
}

/// All errors of a configuration, each with its place.
#[derive(Debug)]
pub struct ConfigErrors(pub Vec<String>);

impl From<ConfigErrors> for CliError {
    fn from(ConfigErrors(errors): ConfigErrors) -> Self {
        let error = match errors.as_slice() {
            [only] => Self::usage(only.clone()),
            many => many.iter().fold(
                Self::usage(format!("the configuration has {} errors", many.len())),
                |error, detail| error.hint(detail.clone()),
            ),
        };
        error.hint("`stead config --example` prints all settings")
    }
}

/// Reads the configuration from all sources.
pub fn load(sources: &ConfigSources) -> Result<LoadedConfig, ConfigErrors> {
    let mut settings = Settings::defaults();
    let mut errors = Vec::new();
    let file = file::read(sources.file.as_deref())
        .map_err(|error| ConfigErrors(vec![error.to_string()]))?;
    if let Some((path, text)) = &file {
        file::apply(&mut settings, path, text, &mut errors);
    }
    let warnings = environment::apply(&mut settings, &sources.environment, &mut errors);
    for given in &sources.overrides {
        if let Err(reason) = apply_override(&mut settings, given) {
            errors.push(format!("{}: {reason}", given.flag));
        }
    }
    if errors.is_empty() {
        Ok(LoadedConfig { settings, file: file.map(|(path, _)| path), warnings })
    } else {
        Err(ConfigErrors(errors))
    }
}

fn apply_override(settings: &mut Settings, given: &Override) -> Result<(), InvalidValue> {
    let (section, key) = given
        .name
        .split_once('.')
        .ok_or("expected SECTION.KEY=VALUE, as in ingress.listen=[::]:8080")?;
    let Some(definition) =
        settings::definitions().find(|known| known.section == section && known.key() == key)
    else {
        let hint = suggestion::for_setting(section, key);
        return Err(format!("unknown setting {:?}; {hint}", given.name).into());
    };
    settings.set(definition, &given.value, Source::Flag(given.flag.clone()))
}

#[cfg(test)]
mod tests;

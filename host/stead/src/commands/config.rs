//! `stead config`: shows all settings.

use serde_json::{Value, json};
use stead_config::{Setting, Source};
use stead_terminal::{CliError, Screen, Table};

use super::node::NodeFlags;

/// Show all settings, their values and where each value comes from.
///
/// Takes the flags of `stead node`, and shows the settings of a node started with them.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    node: NodeFlags,
    /// Print a stead.toml with all settings and their descriptions
    #[arg(long, conflicts_with = "json")]
    example: bool,
    /// Show only settings that differ from their defaults
    #[arg(long)]
    changed: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Reads the configuration and prints it.
pub fn run(args: &Args) -> Result<(), CliError> {
    let screen = Screen::new(args.json);
    if args.example {
        return screen.raw(stead_config::example_file().as_bytes());
    }
    let loaded = stead_config::load(&args.node.config_sources())?;
    for warning in &loaded.warnings {
        screen.warning(warning);
    }
    let settings = loaded.settings.iter().filter(|s| !args.changed || s.source != Source::Default);
    if args.json {
        let settings: Vec<Value> = settings.map(setting_json).collect();
        let file = loaded.file.map(|path| path.display().to_string());
        return screen.json(&json!({"file": file, "settings": settings}));
    }
    let mut table = Table::new(["setting", "value", "source", "description"]);
    for setting in settings {
        table.add_row([
            setting.definition.name(),
            placeholder(setting).unwrap_or(&setting.value.text).to_owned(),
            setting.source.to_string(),
            setting.definition.doc_line(),
        ]);
    }
    screen.table(&table)
}

/// What is shown instead of a secret.
fn placeholder(setting: &Setting) -> Option<&str> {
    (setting.definition.is_secret && !setting.value.text.is_empty()).then_some("(hidden)")
}

/// `value` is a number if the setting has a `unit`, and `text` is as users write it.
fn setting_json(setting: &Setting) -> Value {
    json!({
        "name": setting.definition.name(),
        "value": placeholder(setting).map_or_else(|| setting.value.json.clone(), Value::from),
        "unit": setting.definition.unit,
        "text": placeholder(setting).unwrap_or(&setting.value.text),
        "default": setting.definition.default,
        "environment": setting.definition.environment(),
        "source": setting.source.to_json(),
        "doc": setting.definition.doc_line(),
    })
}

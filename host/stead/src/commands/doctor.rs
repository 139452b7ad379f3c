//! `stead doctor`: finds missing build tools.

use std::path::Path;

use clap::ValueEnum as _;
use serde_json::{Value, json};
use stead_project::{Language, missing_tools};
use stead_terminal::{CliError, Screen};

/// Check the tools that a language needs, and print the commands that install the missing ones.
///
/// The commands are for Debian 13. The check fails if none of the checked languages is ready.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Language to check [default: that of the project in this directory, or all]
    #[arg(long)]
    lang: Option<Language>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Checks the languages.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let (screen, directory) = (Screen::new(args.json), Path::new("."));
    let chosen = args.lang.or_else(|| Language::detect(directory));
    let mut results = Vec::new();
    for language in chosen.as_ref().map_or(Language::value_variants(), std::slice::from_ref) {
        results.push((language, missing_tools(*language, directory).await));
    }
    if screen.json {
        let languages = results.iter().map(|(language, missing)| {
            let missing: Value = missing
                .iter()
                .map(|tool| json!({"tool": tool.name, "install": tool.install}))
                .collect();
            json!({"language": language, "missing": missing})
        });
        screen.json(&json!({"languages": languages.collect::<Value>()}))?;
    } else {
        for (language, missing) in &results {
            screen.line(format_args!(
                "{:8}{}",
                language.name(),
                if missing.is_empty() { "ready" } else { "not ready" }
            ))?;
            for tool in missing {
                screen.line(format_args!("  install {}:\n    {}", tool.name, tool.install))?;
            }
        }
    }
    match results.iter().any(|(_, missing)| missing.is_empty()) {
        true => Ok(()),
        false => Err(CliError::failed("tools are missing")),
    }
}

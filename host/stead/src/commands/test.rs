//! `stead test`: runs test cases against a component.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use stead_cases::{Case, CaseFailure};
use stead_model::EntityType;
use stead_project::{MANIFEST_FILE, Project, build, read_component, read_manifest};
use stead_terminal::{CliError, Screen, escape_controls, spinner};

/// Build a project, and run its test cases in the sandbox.
///
/// A case has given events, requests and their expected results, as JSON. After each request, a replay and a restored
/// snapshot must lead to the same state. docs/guides/testing.md describes the format.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Project directory or component file
    #[arg(default_value = ".")]
    path: PathBuf,
    /// File with cases, or directory with such files [default: cases.json in the same directory]
    #[arg(long, value_name = "PATH")]
    cases: Option<PathBuf>,
    /// Run only the cases whose name contains this text
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Build with this command
    #[arg(long, value_name = "COMMAND")]
    build_command: Option<String>,
    /// Directory for compiled components [default: ~/.cache/stead/compiled]
    #[arg(long, value_name = "DIR", env = "STEAD_NODE_COMPILE_CACHE")]
    compile_cache: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the cases. Fails if one of them does.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let (screen, is_component) = (Screen::new(args.json), args.path.is_file());
    let directory = args.path.parent().filter(|_| is_component).unwrap_or(&args.path);
    let mut cases =
        stead_cases::read(&args.cases.clone().unwrap_or_else(|| directory.join("cases.json")))?;
    cases.retain(|case| case.name.contains(args.filter.as_deref().unwrap_or_default()));
    if cases.is_empty() {
        return Err(CliError::usage("there is no case to run"));
    }
    let path = match is_component {
        true => args.path.clone(),
        false => build(&Project::open(directory)?, args.build_command.as_deref(), &screen).await?,
    };
    let cache = args
        .compile_cache
        .clone()
        .or_else(|| Some(std::env::home_dir()?.join(".cache/stead/compiled")));
    let progress = spinner(&screen, "compiling the component");
    let results =
        stead_cases::run(&read_component(&path)?.bytes, &entity_type(directory)?, cache, &cases)?;
    drop(progress);
    report(&cases, &results, &screen)
}

fn entity_type(directory: &Path) -> Result<EntityType, CliError> {
    let manifest = directory.join(MANIFEST_FILE);
    match manifest.is_file() {
        true => Ok(read_manifest(&manifest, None)?.entity_type),
        false => Ok(EntityType::new("test").expect("a valid name")),
    }
}

fn report(
    cases: &[Case],
    results: &[Result<(), CaseFailure>],
    screen: &Screen,
) -> Result<(), CliError> {
    let failures = cases
        .iter()
        .zip(results)
        .map(|(case, result)| (&case.name, result.as_ref().err().map(ToString::to_string)));
    if screen.json {
        let cases: Value =
            failures.map(|(name, failure)| json!({"name": name, "failure": failure})).collect();
        screen.json(&json!({"cases": cases}))?;
    } else {
        for (name, failure) in failures {
            screen.line(format_args!(
                "{:7}{}",
                if failure.is_some() { "FAILED" } else { "ok" },
                escape_controls(name)
            ))?;
            for line in failure.unwrap_or_default().lines() {
                screen.line(format_args!(
                    "         {}",
                    escape_controls(&line.replace('\t', "  "))
                ))?;
            }
        }
    }
    match results.iter().filter(|result| result.is_err()).count() {
        0 => Ok(()),
        failed => Err(CliError::failed(format!("{failed} of {} cases failed", cases.len()))),
    }
}

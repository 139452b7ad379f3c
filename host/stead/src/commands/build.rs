//! `stead build`: builds the component of a project.

use std::path::PathBuf;

use serde_json::json;
use stead_project::{Project, build, read_component};
use stead_terminal::{CliError, Screen, format_bytes};

/// Build the component of a project, with the tools of its language.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Project directory
    #[arg(default_value = ".")]
    path: PathBuf,
    /// Build with this command instead
    #[arg(long, value_name = "COMMAND")]
    build_command: Option<String>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Builds the project and prints the component's file.
pub async fn run(args: &Args) -> Result<(), CliError> {
    let screen = Screen::new(args.json);
    let component = read_component(
        &build(&Project::open(&args.path)?, args.build_command.as_deref(), &screen).await?,
    )?;
    let (path, bytes) = (component.path.display().to_string(), component.bytes.len() as u64);
    match screen.json {
        true => screen.json(&json!({"path": path, "bytes": bytes, "component": component.hash()})),
        false => screen.line(format_args!("built {path} ({})", format_bytes(bytes))),
    }
}

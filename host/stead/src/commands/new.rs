//! `stead new`: creates an entity project.

use std::path::PathBuf;

use serde_json::json;
use stead_project::{Language, ProjectName, create_project};
use stead_terminal::{CliError, Screen};

/// Create an entity project.
///
/// The project has a small entity, its tests, its manifest and the SDK.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Name of the project and of the entity type, as in shopping-cart
    name: String,
    /// Language of the entity
    #[arg(long, default_value = "rust")]
    lang: Language,
    /// Directory to create [default: the name of the project]
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Creates the project and prints the next steps.
pub fn run(args: &Args) -> Result<(), CliError> {
    let screen = Screen::new(args.json);
    let name = ProjectName::new(&args.name)?;
    let path = args.path.clone().unwrap_or_else(|| PathBuf::from(name.entity_type.as_str()));
    let created = create_project(&name, args.lang, &path)?;
    let directory = path.display();
    if screen.json {
        let files: Vec<_> = created.files.iter().map(|path| path.display().to_string()).collect();
        return screen.json(&json!({
            "name": name.entity_type, "path": directory.to_string(), "files": files,
        }));
    }
    for file in &created.files {
        screen.line(format_args!("  {directory}/{}", file.display()))?;
    }
    screen.line(format_args!(
        "  {directory}/{} ({} files)",
        args.lang.sdk_directory(),
        created.sdk_files
    ))?;
    screen.line(format_args!(
        "\nCreated the project {} in {directory}. Next steps:\n\n  cd {directory}\n  stead test\n  stead dev\n\n\
         `stead dev` runs the entity on a temporary node and redeploys it on every change.\n\
         To deploy it to a running node: stead deploy --build",
        name.entity_type
    ))
}

//! `stead sdk update`: updates a project's copy of the SDK.

use std::path::PathBuf;

use serde_json::json;
use stead_project::{FileAction, FileChange, SdkUpdate};
use stead_terminal::{CliError, Screen, Table};

/// Update a project's copy of the SDK.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: SdkCommand,
}

/// Operations on a project's copy of the SDK.
#[derive(Debug, clap::Subcommand)]
enum SdkCommand {
    Update(UpdateArgs),
}

/// Replace a project's copy of the SDK with the SDK in this program.
///
/// Files that you have added or edited stay. If the SDK has changed a file that you have edited,
/// nothing is updated without --force.
#[derive(Debug, clap::Args)]
struct UpdateArgs {
    /// Project directory
    #[arg(default_value = ".")]
    path: PathBuf,
    /// Only list the changes, and exit with 1 if there are any
    #[arg(long, conflicts_with = "force")]
    check: bool,
    /// Save conflicting edits as FILE.edited-N and update; also replace a newer SDK
    #[arg(long)]
    force: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl Args {
    /// Whether `--json` was given.
    pub fn json_output(&self) -> bool {
        let SdkCommand::Update(args) = &self.command;
        args.json
    }
}

/// Updates the copy and prints the changes.
pub fn run(args: &Args) -> Result<(), CliError> {
    let SdkCommand::Update(args) = &args.command;
    let update = SdkUpdate::plan(&args.path)?;
    if !args.check {
        if !args.force {
            refuse_loss(&update)?;
        }
        update.apply()?;
    }
    print(&Screen::new(args.json), &update, args.check)?;
    if args.check && update.is_needed() {
        let message = format!("{} differs from this program's SDK", update.directory.display());
        return Err(CliError::failed(message).hint("`stead sdk update` updates it"));
    }
    Ok(())
}

/// Fails if the update would replace a newer SDK or an edit.
fn refuse_loss(update: &SdkUpdate) -> Result<(), CliError> {
    let directory = update.directory.display();
    if update.previous.is_newer_than(&update.current) {
        let (previous, current) = (&update.previous.version, &update.current.version);
        let message = format!("{directory} has version {previous}, and this program {current}");
        return Err(CliError::failed(message)
            .hint("nothing was changed; install a newer program, or go back with --force"));
    }
    let conflicts = update.changes.iter().filter(|change| change.action == FileAction::Conflict);
    let conflicts: Vec<&str> = conflicts.map(|change| change.path.as_str()).collect();
    if conflicts.is_empty() {
        return Ok(());
    }
    let files = conflicts.join(", ");
    Err(CliError::failed(format!("the update would replace your edits in {directory}: {files}"))
        .hint("nothing was changed; --force saves your versions as FILE.edited-N, and updates"))
}

fn print(screen: &Screen, update: &SdkUpdate, is_check: bool) -> Result<(), CliError> {
    let (directory, version) = (update.directory.display(), &update.current.version);
    if screen.json {
        return screen.json(&json!({
            "path": directory.to_string(),
            "language": update.language,
            "previous-version": update.previous.version,
            "version": version,
            "updated": !is_check && update.is_needed(),
            "files": update.changes,
        }));
    }
    if !update.changes.is_empty() {
        let mut table = Table::new(["file", "action", "note"]);
        for change in &update.changes {
            table.add_row([change.path.clone(), change.action.name().into(), note(change)]);
        }
        screen.table(&table)?;
    }
    match (update.is_needed(), is_check) {
        (false, _) => screen.line(format_args!("{directory} is up to date ({version})")),
        (true, false) => {
            screen.line(format_args!("updated {directory} to {version}; now run `stead test`"))
        }
        (true, true) => Ok(()),
    }
}

fn note(change: &FileChange) -> String {
    match &change.backup {
        Some(backup) => format!("your version goes to {backup}"),
        None if change.action == FileAction::Keep => "has your edits".into(),
        None => String::new(),
    }
}

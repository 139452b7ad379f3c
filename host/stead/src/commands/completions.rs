//! `stead completions`: prints shell completions.

use clap_complete::Shell;
use stead_terminal::{CliError, Screen};

/// Print shell completions.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The shell
    shell: Shell,
}

/// Generates and prints the completions for `command_line`.
pub fn run(args: &Args, command_line: &mut clap::Command) -> Result<(), CliError> {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, command_line, "stead", &mut text);
    Screen::new(false).raw(&text)
}

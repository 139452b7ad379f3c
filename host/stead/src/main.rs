//! `stead`: the node and its command line in one binary.
//!
//! `cli` lists the commands. `commands` has one file per command: its flags, and what it does with the other crates.
#![forbid(unsafe_code)]

mod arguments;
mod cli;
mod client_flags;
mod commands;
#[cfg(test)]
mod released_interface;
mod runtime;

use std::process::ExitCode;

use clap::Parser as _;
use stead_terminal::Screen;

use crate::cli::Cli;

/// mimalloc: requests, outcomes and replies are often freed on another thread than the
/// one that allocated them. The system allocator takes a lock for that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Not commands of `Cli`: only a node starts its own binary this way.
    if let Some(exit_code) = stead_server::worker_process::run() {
        return exit_code;
    }
    let Cli { command } = Cli::parse();
    let json = command.json_output();
    match command.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.broken_pipe => ExitCode::SUCCESS,
        Err(error) => {
            Screen::new(json).error(&error);
            ExitCode::from(error.exit_code as u8)
        }
    }
}

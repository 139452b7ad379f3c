//! `stead`: the node and its command line in one binary.
//!
//! | module | contents |
//! |---|---|
//! | `cli` | the list of commands |
//! | `commands` | one file per command: its flags and what it does |
//! | `node` | running a node: log, signals, limits, wiring of the host crates |
//! | `config` | settings, their defaults, and where their values come from |
//! | `client` | HTTP client for a node's ingress and admin API |
//! | `project` | an entity's sources: creating, building, watching, deploying |
//! | `cases` | the test cases that `stead test` runs |
//! | `local` | the cluster that `stead up` runs on this machine |
//! | `load` | the load generator behind `stead bench` |
//! | `output` | tables, progress and number formats |
#![forbid(unsafe_code)]

mod arguments;
mod cases;
mod cli;
mod client;
mod client_flags;
mod commands;
mod config;
mod error;
mod exact_json;
mod exit_code;
mod load;
mod local;
mod node;
mod output;
mod project;
#[cfg(test)]
mod released_interface;
mod runtime;
mod text_file;

use std::process::ExitCode;

use clap::Parser as _;

use crate::{cli::Cli, output::Screen};

/// mimalloc: requests, outcomes and replies are often freed on another thread than the
/// one that allocated them. The system allocator takes a lock for that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // Not commands of `Cli`: only a node starts its own binary this way.
    if let Some(exit_code) = node::worker_process::run() {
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

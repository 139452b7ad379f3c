//! The child processes of a node. Each runs the node's own binary with a hidden subcommand.

use std::{
    os::unix::process::{CommandExt as _, parent_id},
    path::Path,
    process::{Command, ExitCode},
};

/// The subcommand that compiles a component.
const COMPILE_WORKER: &str = "compile-worker";
/// The subcommand that runs queries of views.
const QUERY_WORKER: &str = "query-worker";
/// The binary of this process, also after an upgrade has replaced its file.
const RUNNING_BINARY: &str = "/proc/self/exe";

/// Does the work of a child process. Returns `None` if the arguments name no hidden subcommand.
pub fn run() -> Option<ExitCode> {
    let subcommand = std::env::args_os().nth(1)?.into_string().ok()?;
    let main: fn() -> ExitCode = match subcommand.as_str() {
        COMPILE_WORKER => || stead_node::compile_worker_main(std::io::stdin(), std::io::stdout()),
        QUERY_WORKER => stead_cluster::query_worker_main,
        _ => return None,
    };
    // Otherwise `ps` and `top` would show the name `exe`.
    let _ = std::fs::write("/proc/self/comm", subcommand);
    // On Linux, the workers notice the end of the node themselves.
    if !cfg!(target_os = "linux") && super::exit_with_parent(parent_id()).is_err() {
        return Some(ExitCode::FAILURE);
    }
    Some(main())
}

/// The command for a process that compiles a component.
pub fn compile_command() -> Command {
    command(COMPILE_WORKER)
}

/// The command for a process that runs queries of views.
pub fn query_command() -> Command {
    command(QUERY_WORKER)
}

fn command(subcommand: &str) -> Command {
    let mut command = match std::env::current_exe() {
        Ok(program) if !Path::new(RUNNING_BINARY).exists() => Command::new(program),
        _ => Command::new(RUNNING_BINARY),
    };
    command.arg0("stead").arg(subcommand);
    command
}

//! The Tokio runtime of commands.

use stead_terminal::CliError;
use tokio::runtime::Builder;

/// Runs a command that only waits for a node. One thread is enough.
pub fn block_on<T>(command: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(CliError::no_runtime)?.block_on(command)
}

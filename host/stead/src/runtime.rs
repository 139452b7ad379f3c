//! Tokio runtimes of this process.

use tokio::runtime::{Builder, Runtime};

use crate::error::CliError;

/// Runs a command that only waits for a node. One thread is enough.
pub fn block_on<T>(command: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    build(&mut Builder::new_current_thread())?.block_on(command)
}

/// Creates the runtime of a node or server. Its threads do I/O only; entity code runs on
/// threads of its own. The default is one thread for each core.
pub fn multi_thread(threads: Option<usize>) -> Result<Runtime, CliError> {
    let mut builder = Builder::new_multi_thread();
    if let Some(threads) = threads {
        builder.worker_threads(threads);
    }
    build(builder.thread_name("stead-io"))
}

fn build(builder: &mut Builder) -> Result<Runtime, CliError> {
    builder
        .enable_all()
        .build()
        .map_err(|error| CliError::failed(format!("could not start the async runtime: {error}")))
}

//! The child processes in which a node runs the queries of views.
//!
//! SQLite can't interrupt a function, and one call of `snippet` can take hours. A process can be killed at any time. It
//! also has a memory limit of its own, so a query can't take the memory of other queries.

use std::{
    io,
    os::unix::fs::MetadataExt as _,
    process::{Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use stead_api::ViewError;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, ChildStdout},
    sync::Semaphore,
};

use crate::query_worker::{QueryRequest, QueryResponse, encode};

/// The most queries that run on a node at once, and how long others wait.
const QUERIES_MAX: usize = 8;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a query may take.
const QUERY_TIMEOUT_MS: u64 = 5_000;
/// The largest size of a query's temporary files together, and how often the size is checked.
const TEMPORARY_BYTES_MAX: u64 = 256 << 20;
const TEMPORARY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the command for a process that calls [`query_worker_main`](crate::query_worker_main).
pub type QueryCommand = Arc<dyn Fn() -> Command + Send + Sync>;

/// The query processes of a node. A process is started when a query finds no idle one.
pub struct QueryPool {
    command: QueryCommand,
    slots: Semaphore,
    idle: Mutex<IdleProcesses>,
}

#[derive(Default)]
struct IdleProcesses {
    processes: Vec<QueryProcess>,
    /// Grows with each call of [`QueryPool::close_databases`]. Processes of an earlier generation are not used again.
    generation: u64,
}

/// A running process. Dropping it kills the process.
struct QueryProcess {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

/// Why a process has not answered. The process is not used again.
#[derive(Debug, thiserror::Error)]
enum ProcessError {
    #[error("a process for the query can't be started: {0}")]
    Start(io::Error),
    #[error("the process that ran the query has crashed or was killed: {0}")]
    Ended(io::Error),
    #[error(
        "the query needs more than {} MiB of temporary files; sort or group fewer rows, or add an index",
        TEMPORARY_BYTES_MAX >> 20
    )]
    TemporaryFilesTooLarge,
}

impl QueryPool {
    /// Creates a pool without processes.
    pub fn new(command: QueryCommand) -> Self {
        Self { command, slots: Semaphore::new(QUERIES_MAX), idle: Mutex::default() }
    }

    /// Runs a query. If the future is dropped, the query is stopped.
    ///
    /// # Errors
    /// If the statement is refused or fails, or reaches a limit.
    pub async fn run(&self, request: &QueryRequest) -> QueryResponse {
        let slot = tokio::time::timeout(QUEUE_TIMEOUT, self.slots.acquire()).await;
        let _slot = slot.map_err(|_| ViewError::Busy)?.map_err(|_| ViewError::Busy)?;
        let timeout = Duration::from_millis(QUERY_TIMEOUT_MS);
        let response = tokio::time::timeout(timeout, self.run_in_process(request)).await;
        response.map_err(|_| ViewError::TimeLimit(QUERY_TIMEOUT_MS))?
    }

    async fn run_in_process(&self, request: &QueryRequest) -> QueryResponse {
        let (mut idle_process, generation) = {
            let mut idle = self.lock();
            (idle.processes.pop(), idle.generation)
        };
        loop {
            let was_idle = idle_process.is_some();
            let mut process = match idle_process.take() {
                Some(process) => process,
                None => QueryProcess::start((self.command)()).await.map_err(ProcessError::Start)?,
            };
            match process.run(request).await {
                Ok(response) => {
                    let mut idle = self.lock();
                    if idle.generation == generation {
                        idle.processes.push(process);
                    }
                    return response;
                }
                // The kernel or an operator may have killed the process while it was idle. A new process gets the query.
                Err(ProcessError::Ended(_)) if was_idle => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Ends all processes, each after its present query. A deleted database takes disk space while a process has it open.
    pub fn close_databases(&self) {
        let mut idle = self.lock();
        idle.processes.clear();
        idle.generation += 1;
    }

    fn lock(&self) -> MutexGuard<'_, IdleProcesses> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl QueryProcess {
    async fn start(command: Command) -> io::Result<Self> {
        let mut command = tokio::process::Command::from(command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        // Ctrl-C must reach only the node, which completes its queries before it stops.
        command.process_group(0);
        let mut child = tokio::task::spawn_blocking(move || command.spawn()).await??;
        let input = child.stdin.take().expect("a pipe");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Ok(Self { child, input, output })
    }

    async fn run(&mut self, request: &QueryRequest) -> Result<QueryResponse, ProcessError> {
        let pid = self.child.id().expect("the process was not awaited");
        tokio::select! {
            response = self.exchange(request) => response.map_err(ProcessError::Ended),
            () = wait_for_large_temporary_files(pid) => Err(ProcessError::TemporaryFilesTooLarge),
        }
    }

    async fn exchange(&mut self, request: &QueryRequest) -> io::Result<QueryResponse> {
        self.input.write_all(&encode(request)).await?;
        let length = self.output.read_u32().await?;
        let mut body = Vec::new();
        (&mut self.output).take(length.into()).read_to_end(&mut body).await?;
        postcard::from_bytes(&body).map_err(io::Error::other)
    }
}

impl From<ProcessError> for ViewError {
    fn from(error: ProcessError) -> Self {
        match error {
            ProcessError::Start(_) | ProcessError::Ended(_) => Self::Unavailable(error.to_string()),
            ProcessError::TemporaryFilesTooLarge => Self::Query(error.to_string()),
        }
    }
}

/// Returns when the temporary files of a process exceed their limit.
async fn wait_for_large_temporary_files(pid: u32) {
    loop {
        tokio::time::sleep(TEMPORARY_POLL_INTERVAL).await;
        let bytes = tokio::task::spawn_blocking(move || temporary_bytes(pid)).await;
        if bytes.is_ok_and(|bytes| bytes > TEMPORARY_BYTES_MAX) {
            return;
        }
    }
}

/// SQLite's temporary files are in no directory, so only the file descriptors of the process show them.
fn temporary_bytes(pid: u32) -> u64 {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let sizes = descriptors.filter_map(|descriptor| {
        let file = std::fs::metadata(descriptor.path()).ok()?;
        let target = std::fs::read_link(descriptor.path()).ok()?;
        // The databases of replaced views, and a rotated log, are in no directory either.
        let is_database = target.file_name()?.to_str()?.contains(".sqlite");
        let is_log = descriptor.file_name() == "2";
        (file.nlink() == 0 && !is_database && !is_log).then_some(file.len())
    });
    sizes.sum()
}

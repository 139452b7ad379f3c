//! The child processes in which a node runs the queries of views, and checks their files.
//!
//! SQLite can't interrupt a function, and one call of `snippet` can take hours. A process can be killed at any time. It
//! also has a memory limit of its own, so a query can't take the memory of other queries.

use std::{
    io,
    os::unix::fs::MetadataExt as _,
    process::{Command, Stdio},
    time::Duration,
};

use parking_lot::Mutex;
use stead_api::ViewError;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, ChildStdout},
    sync::Semaphore,
    time::timeout,
};

use crate::{
    options::{ProcessLimits, QueryCommand, ViewLimits},
    query::QueryError,
    query_worker::{ProcessRequest, ProcessResponse, QueryRequest, encode},
};

/// How long a query or a check waits for a slot.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a query or a check may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest size of a query's temporary files together, and how often the size is checked.
const TEMPORARY_BYTES_MAX: u64 = 256 << 20;
const TEMPORARY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The query processes of a node. A process is started when a query finds no idle one.
pub struct QueryPool {
    command: QueryCommand,
    limits: ViewLimits,
    query_slots: Semaphore,
    /// Checks don't wait for queries, so a view with slow queries can be replaced.
    check_slots: Semaphore,
    idle: Mutex<IdleProcesses>,
}

#[derive(Default)]
struct IdleProcesses {
    processes: Vec<QueryProcess>,
    /// Grows with each call of [`QueryPool::retire_processes`]. Processes of an earlier generation are not used again.
    generation: u64,
}

/// A running process. Dropping it kills the process.
struct QueryProcess {
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The process gets its limits before its first request.
    unsent_limits: Option<ProcessLimits>,
}

/// Why a process has not answered. The process is not used again.
#[derive(Debug, thiserror::Error)]
enum ProcessError {
    #[error("a child process for SQL can't be started: {0}")]
    Start(io::Error),
    #[error("the child process that ran the SQL has crashed or was killed: {0}")]
    NoResponse(io::Error),
    #[error(
        "the query needs more than {} MiB of temporary files; sort or group fewer rows, or add an index",
        TEMPORARY_BYTES_MAX >> 20
    )]
    TemporaryFilesTooLarge,
}

impl QueryPool {
    /// Creates a pool without processes.
    pub fn new(command: QueryCommand, limits: ViewLimits) -> Self {
        Self {
            command,
            query_slots: Semaphore::new(limits.queries_max),
            check_slots: Semaphore::new(limits.checks_max),
            limits,
            idle: Mutex::default(),
        }
    }

    /// Runs a query. `view_slots` is the share of the query's view, from [`Self::view_slots`]. If the future is dropped, the
    /// query is stopped.
    ///
    /// # Errors
    /// If the statement is refused or fails, or reaches a limit.
    pub async fn query(&self, query: QueryRequest, view_slots: &Semaphore) -> ProcessResponse {
        let slots = async { (view_slots.acquire().await, self.query_slots.acquire().await) };
        let _slots = timeout(QUEUE_TIMEOUT, slots).await.map_err(|_| ViewError::Busy)?;
        let response = timeout(REQUEST_TIMEOUT, self.run(ProcessRequest::Query(query))).await;
        let timeout_ms = u64::try_from(REQUEST_TIMEOUT.as_millis()).unwrap_or(u64::MAX);
        response.map_err(|_| ViewError::TimeLimit(timeout_ms))?
    }

    /// Creates the share of one view in the queries that run at once. So the slow queries of one view block no other view.
    pub fn view_slots(&self) -> Semaphore {
        Semaphore::new(self.limits.queries_max.div_ceil(2))
    }

    /// Checks the content of a view's file, within the limits of a query.
    ///
    /// # Errors
    /// If the file is invalid, or reaches a limit.
    pub async fn check(&self, text: String) -> Result<(), ViewError> {
        let slot = timeout(QUEUE_TIMEOUT, self.check_slots.acquire()).await;
        let _slot = slot.map_err(|_| ViewError::Busy)?;
        let too_slow = |_| ViewError::Definition {
            line: 1,
            reason: format!(
                "creating the tables and compiling the statements took longer than {} s",
                REQUEST_TIMEOUT.as_secs()
            ),
        };
        timeout(REQUEST_TIMEOUT, self.run(ProcessRequest::Check(text)))
            .await
            .map_err(too_slow)??;
        Ok(())
    }

    async fn run(&self, request: ProcessRequest) -> ProcessResponse {
        let (mut idle_process, generation) = {
            let mut idle = self.idle.lock();
            (idle.processes.pop(), idle.generation)
        };
        loop {
            let was_idle = idle_process.is_some();
            let mut process = match idle_process.take() {
                Some(process) => process,
                None => QueryProcess::start((self.command)(), self.limits.process)
                    .await
                    .map_err(ProcessError::Start)?,
            };
            match process.run(&request).await {
                Ok(response) => {
                    let mut idle = self.idle.lock();
                    if idle.generation == generation {
                        idle.processes.push(process);
                    }
                    return response;
                }
                // The kernel or an operator may have killed the process while it was idle. A new process gets the query.
                Err(ProcessError::NoResponse(_)) if was_idle => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Ends all processes, each after its present query. A deleted database takes disk space while a process has it open.
    pub fn retire_processes(&self) {
        let mut idle = self.idle.lock();
        idle.processes.clear();
        idle.generation += 1;
    }
}

impl QueryProcess {
    async fn start(command: Command, limits: ProcessLimits) -> io::Result<Self> {
        let mut command = tokio::process::Command::from(command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        // Ctrl-C must reach only the node, which completes its queries before it stops.
        command.process_group(0);
        let mut child = tokio::task::spawn_blocking(move || command.spawn()).await??;
        let input = child.stdin.take().expect("a pipe");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Ok(Self { child, input, output, unsent_limits: Some(limits) })
    }

    async fn run(&mut self, request: &ProcessRequest) -> Result<ProcessResponse, ProcessError> {
        let pid = self.child.id().expect("the process was not awaited");
        tokio::select! {
            response = self.exchange(request) => response.map_err(ProcessError::NoResponse),
            () = wait_for_large_temporary_files(pid) => Err(ProcessError::TemporaryFilesTooLarge),
        }
    }

    async fn exchange(&mut self, request: &ProcessRequest) -> io::Result<ProcessResponse> {
        if let Some(limits) = self.unsent_limits.take() {
            self.input.write_all(&encode(&limits)).await?;
        }
        self.input.write_all(&encode(request)).await?;
        let length = self.output.read_u32().await?;
        let mut body = Vec::new();
        (&mut self.output).take(length.into()).read_to_end(&mut body).await?;
        postcard::from_bytes(&body).map_err(io::Error::other)
    }
}

impl From<ProcessError> for QueryError {
    fn from(error: ProcessError) -> Self {
        Self::Other(match error {
            ProcessError::Start(_) | ProcessError::NoResponse(_) => {
                ViewError::Unavailable(error.to_string())
            }
            ProcessError::TemporaryFilesTooLarge => ViewError::Query(error.to_string()),
        })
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

/// SQLite's temporary files are unlinked, so only the file descriptors of the process show them.
fn temporary_bytes(pid: u32) -> u64 {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let sizes = descriptors.filter_map(|descriptor| {
        let file = std::fs::metadata(descriptor.path()).ok()?;
        let target = std::fs::read_link(descriptor.path()).ok()?;
        // The databases of replaced views, and a rotated log, are unlinked, too.
        let is_database = target.file_name()?.to_str()?.contains(".sqlite");
        let is_stderr = descriptor.file_name() == "2";
        (file.nlink() == 0 && !is_database && !is_stderr).then_some(file.len())
    });
    sizes.sum()
}

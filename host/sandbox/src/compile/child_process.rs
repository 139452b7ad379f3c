//! Compilation in a child process, seen from the parent.

use std::{
    io::{self, Read, Write},
    os::unix::process::ExitStatusExt,
    process::{Child, Command, ExitStatus, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError},
    time::{Duration, Instant},
};

use super::{
    memory_monitor::{self, MemoryMonitor},
    worker::{MAGIC, RequestHeader, status},
};
use crate::{engine::EngineSettings, load_error::LoadError, options::LoadLimits};

/// How much of the child's standard error is read.
const STDERR_BYTES_MAX: u64 = 4 << 10;
/// The maximum size of an error message in a response.
const TEXT_BYTES_MAX: u64 = 64 << 10;
/// The child has one thread for each such part of its memory limit. A thread holds the function that
/// it compiles, so a component that fits with two cores would not fit with a hundred.
const BYTES_PER_THREAD: u64 = 128 << 20;

/// The status and body of a response, or why there is none.
type Response = io::Result<(u8, Vec<u8>)>;

pub(super) fn compile(
    component: &[u8],
    command: Command,
    engine_settings: &EngineSettings,
    limits: &LoadLimits,
) -> Result<Vec<u8>, LoadError> {
    let mut child = ChildProcess::start(command, threads(limits))?;
    let mut memory = MemoryMonitor::new(child.0.id(), limits);
    let start = Instant::now();
    let header = encode_header(component.len(), engine_settings, limits)?;
    let (sender, receiver) = mpsc::channel();
    let (mut stdin, stdout, stderr) = child.pipes()?;
    let artifact_bytes_max = limits.artifact_bytes_max as u64;
    let (response, exit_status, stderr) = std::thread::scope(|scope| {
        scope.spawn(move || {
            // If the child ends early, its response or exit status gives the reason.
            let _ = stdin.write_all(&header).and_then(|()| stdin.write_all(component));
        });
        let stderr = scope.spawn(move || {
            let mut text = Vec::new();
            let _ = stderr.take(STDERR_BYTES_MAX).read_to_end(&mut text);
            String::from_utf8_lossy(&text).trim().to_owned()
        });
        scope.spawn(move || {
            // After the timeout, nobody receives the response.
            let _ = sender.send(read_response(stdout, artifact_bytes_max));
        });
        let response = wait_for_response(&receiver, &mut memory, limits);
        // This closes the pipes, so the threads end too.
        let exit_status = child.end();
        (response, exit_status, stderr.join().unwrap_or_default())
    });
    tracing::info!(
        component_bytes = component.len(),
        memory_mib = memory.peak_bytes() >> 20,
        elapsed_ms = start.elapsed().as_millis(),
        "the compiler process has ended"
    );
    match response? {
        Ok((status, body)) => parse_response(status, body),
        Err(error) => Err(exit_error(&error, exit_status, &stderr, limits)),
    }
}

/// Fails if the child exceeds its time or memory.
fn wait_for_response(
    receiver: &Receiver<Response>,
    memory: &mut MemoryMonitor<'_>,
    limits: &LoadLimits,
) -> Result<Response, LoadError> {
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(limits.compile_ms_max) {
        match receiver.recv_timeout(memory_monitor::POLL_INTERVAL) {
            Ok(response) => return Ok(response),
            Err(RecvTimeoutError::Timeout) => memory.check()?,
            Err(error @ RecvTimeoutError::Disconnected) => return Ok(Err(io::Error::other(error))),
        }
    }
    Err(LoadError::CompileTimeout(limits.compile_ms_max))
}

fn encode_header(
    component_bytes: usize,
    engine_settings: &EngineSettings,
    limits: &LoadLimits,
) -> Result<Vec<u8>, LoadError> {
    let header = RequestHeader {
        engine_settings: engine_settings.clone(),
        memory_bytes_max: limits.compile_memory_bytes_max,
        processor_seconds_max: (limits.compile_ms_max * threads(limits)).div_ceil(1_000).max(1),
        component_bytes: component_bytes as u64,
        artifact_bytes_max: limits.artifact_bytes_max as u64,
    };
    let header = postcard::to_allocvec(&header)
        .map_err(|error| LoadError::Host(format!("the request can't be encoded: {error}")))?;
    let length = u32::try_from(header.len()).expect("a header has a few dozen bytes");
    Ok([MAGIC, &length.to_le_bytes()[..], &header].concat())
}

fn threads(limits: &LoadLimits) -> u64 {
    let processors = std::thread::available_parallelism().map_or(1, |count| count.get() as u64);
    (limits.compile_memory_bytes_max / BYTES_PER_THREAD).clamp(1, processors)
}

fn read_response(mut stdout: impl Read, artifact_bytes_max: u64) -> Response {
    let mut status = [0];
    stdout.read_exact(&mut status)?;
    let mut length = [0; 8];
    stdout.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    let [status] = status;
    let max = if status == status::COMPILED { artifact_bytes_max } else { TEXT_BYTES_MAX };
    let mut body = Vec::new();
    stdout.take(length.min(max)).read_to_end(&mut body)?;
    if body.len() as u64 != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok((status, body))
}

fn parse_response(status: u8, body: Vec<u8>) -> Result<Vec<u8>, LoadError> {
    let text = |body: &[u8]| String::from_utf8_lossy(body).into_owned();
    match status {
        status::COMPILED => Ok(body),
        status::INVALID => Err(LoadError::Invalid(text(&body))),
        status::TOO_LARGE => Err(LoadError::TooComplex(text(&body))),
        status::FAILED => Err(LoadError::Host(text(&body))),
        other => Err(LoadError::Host(format!(
            "the compiler process responded with the unknown status {other}"
        ))),
    }
}

/// The error for a child that ended without a response. A child that reaches its own limits is
/// killed for processor time and aborts for memory; any other end is unexpected.
fn exit_error(
    error: &io::Error,
    exit_status: Option<ExitStatus>,
    stderr: &str,
    limits: &LoadLimits,
) -> LoadError {
    const SIGXCPU: i32 = 24;
    const SIGABRT: i32 = 6;
    let signal = exit_status.and_then(|status| status.signal());
    if signal == Some(SIGXCPU) {
        return LoadError::CompileTimeout(limits.compile_ms_max);
    }
    if signal == Some(SIGABRT) || stderr.contains("memory allocation") {
        return memory_monitor::limit_error(limits);
    }
    let exit =
        exit_status.map_or_else(|| "exit status unknown".into(), |status| status.to_string());
    LoadError::Host(format!("the compiler process ended ({exit}; {error}): {stderr}"))
}

/// A child process that is killed when this is dropped.
struct ChildProcess(Child);

impl ChildProcess {
    fn start(mut command: Command, threads: u64) -> Result<Self, LoadError> {
        // The node's environment may have secrets. The child can't read the limits of its cgroup itself.
        command.env_clear().env("RAYON_NUM_THREADS", threads.to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.spawn().map(Self).map_err(|error| {
            let program = command.get_program().display();
            LoadError::Host(format!("the compiler process {program} did not start: {error}"))
        })
    }

    fn pipes(
        &mut self,
    ) -> Result<(impl Write + use<>, impl Read + use<>, impl Read + use<>), LoadError> {
        match (self.0.stdin.take(), self.0.stdout.take(), self.0.stderr.take()) {
            (Some(stdin), Some(stdout), Some(stderr)) => Ok((stdin, stdout, stderr)),
            _ => Err(LoadError::Host("the compiler process has no pipes".into())),
        }
    }

    /// Ends the process and returns its exit status.
    fn end(&mut self) -> Option<ExitStatus> {
        if let Ok(Some(status)) = self.0.try_wait() {
            return Some(status);
        }
        // A process that is just ending by itself keeps its own exit status.
        let _ = self.0.kill();
        self.0.wait().ok()
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.end();
    }
}

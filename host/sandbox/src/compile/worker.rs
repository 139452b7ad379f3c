//! The child process that compiles one component for its parent.
//!
//! The request and the response pass through pipes between two copies of one binary, and are never
//! stored. So their format has no version.

use std::{
    io::{self, Read, Write},
    process::ExitCode,
};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

use crate::engine::EngineSettings;

/// The first bytes of a request. They reveal a process that was started by hand.
pub(super) const MAGIC: &[u8; 8] = b"stead-c1";
/// The maximum size of a request's header.
const HEADER_BYTES_MAX: u32 = 4 << 10;
/// How much the child's priority is lowered.
const NICENESS: i32 = 10;
/// Room for mappings that are never written: the allocator's reserve and the stacks of threads.
#[cfg(target_os = "linux")]
const UNUSED_MAPPINGS_BYTES: u64 = 2 << 30;

/// The header of a request. The component's bytes follow.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RequestHeader {
    pub(super) engine_settings: EngineSettings,
    pub(super) memory_bytes_max: u64,
    pub(super) processor_seconds_max: u64,
    pub(super) component_bytes: u64,
    pub(super) artifact_bytes_max: u64,
}

/// The first byte of a response. After [`COMPILED`](status::COMPILED) the machine code follows,
/// otherwise an error message.
pub(super) mod status {
    pub(in crate::compile) const COMPILED: u8 = 0;
    pub(in crate::compile) const INVALID: u8 = 1;
    pub(in crate::compile) const TOO_LARGE: u8 = 2;
    pub(in crate::compile) const FAILED: u8 = 3;
}

/// The main function of a compiler process. It limits the process's processor time,
/// reads a component from `input`, and writes the machine code to `output`.
pub fn compile_worker_main(mut input: impl Read, mut output: impl Write) -> ExitCode {
    let (status, body) = match read_request(&mut input) {
        Ok((header, component)) => compile(&header, &component),
        Err(error) => (status::FAILED, error.to_string().into_bytes()),
    };
    let written = output
        .write_all(&[status])
        .and_then(|()| output.write_all(&(body.len() as u64).to_le_bytes()))
        .and_then(|()| output.write_all(&body))
        .and_then(|()| output.flush());
    if written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn read_request(input: &mut impl Read) -> io::Result<(RequestHeader, Vec<u8>)> {
    let mut magic = [0; MAGIC.len()];
    input.read_exact(&mut magic)?;
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    if &magic != MAGIC || length > HEADER_BYTES_MAX {
        return Err(io::Error::other("only Stead itself may start this process"));
    }
    let mut header = Vec::new();
    input.take(length.into()).read_to_end(&mut header)?;
    let header: RequestHeader = postcard::from_bytes(&header).map_err(io::Error::other)?;
    limit_process(&header)?;
    #[cfg(target_os = "linux")]
    super::isolation::isolate().map_err(io::Error::other)?;
    let mut component = Vec::new();
    input.take(header.component_bytes).read_to_end(&mut component)?;
    if component.len() as u64 != header.component_bytes {
        return Err(io::Error::other("the component is incomplete"));
    }
    Ok((header, component))
}

fn limit_process(header: &RequestHeader) -> io::Result<()> {
    lower_limit(Resource::Cpu, header.processor_seconds_max)?;
    lower_limit(Resource::Core, 0)?;
    // The process also works at normal priority.
    let _ = rustix::process::nice(NICENESS);
    #[cfg(target_os = "linux")]
    {
        // The parent enforces the memory limit. This much higher one holds while the parent is suspended.
        let mapped_bytes_max = header.memory_bytes_max.saturating_mul(2);
        lower_limit(Resource::Data, mapped_bytes_max.saturating_add(UNUSED_MAPPINGS_BYTES))?;
        // If the machine runs out of memory, the kernel ends this process and not the node. Without
        // /proc the process works as well.
        let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
        // The process ends with its parent.
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    }
    Ok(())
}

/// Keeps an inherited limit that is lower: raising it needs privileges.
fn lower_limit(resource: Resource, max: u64) -> io::Result<()> {
    let max = Some(getrlimit(resource).maximum.map_or(max, |inherited| inherited.min(max)));
    Ok(setrlimit(resource, Rlimit { current: max, maximum: max })?)
}

fn compile(header: &RequestHeader, component: &[u8]) -> (u8, Vec<u8>) {
    let engine = match header.engine_settings.engine() {
        Ok(engine) => engine,
        Err(error) => return (status::FAILED, format!("{error:#}").into_bytes()),
    };
    match engine.precompile_component(component) {
        Ok(code) if code.len() as u64 > header.artifact_bytes_max => {
            let text = format!(
                "its machine code has {} bytes; the limit is {}",
                code.len(),
                header.artifact_bytes_max
            );
            (status::TOO_LARGE, text.into_bytes())
        }
        Ok(code) => (status::COMPILED, code),
        Err(error) => (status::INVALID, format!("{error:#}").into_bytes()),
    }
}

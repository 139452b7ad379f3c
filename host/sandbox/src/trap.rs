//! Turns wasmtime's errors into faults.

use wasmtime::{Error, Trap, WasmBacktrace};

use crate::{
    fault::{HostFailure, Refusal, SandboxFault, is_system_error},
    log_lines::{escape_control_chars, truncate},
    store_data::StoreData,
};

/// The maximum size of a fault's text, which is logged.
const FAULT_TEXT_BYTES_MAX: usize = 4 << 10;
/// How many functions of the backtrace a fault names.
const BACKTRACE_FRAMES_MAX: usize = 6;

/// Finds the fault from the error of a guest call and from what the store recorded during the call.
pub(crate) fn fault(error: &Error, data: &StoreData) -> SandboxFault {
    let trap = error.downcast_ref::<Trap>();
    match trap {
        Some(Trap::Interrupt) => return SandboxFault::Deadline(data.deadline_ms()),
        Some(Trap::StackOverflow) => return SandboxFault::Stack,
        _ => {}
    }
    if let Some(refusal) = error.downcast_ref::<Refusal>() {
        return SandboxFault::Trap(shorten(&refusal.0));
    }
    if let Some(failure) = error.downcast_ref::<HostFailure>() {
        return SandboxFault::Host(shorten(&failure.0));
    }
    if is_system_error(error) {
        return SandboxFault::Host(format!("{error:#}"));
    }
    // A guest can't go on without the memory that it needs. So whatever trap follows a denial, the
    // denial is the cause.
    if let Some(denial) = data.limiter.denial() {
        return denial;
    }
    if is_output_limit(error) {
        return SandboxFault::Trap(format!(
            "a single result or host call passed more than {} bytes",
            data.guest_output_bytes_max()
        ));
    }
    let cause = match trap {
        Some(trap) => trap.to_string(),
        None => format!("{:#}", error.root_cause()),
    };
    let stderr = data.stderr_tail();
    SandboxFault::Trap(shorten(&match (stderr.is_empty(), backtrace(error)) {
        (false, _) => format!("{stderr} ({cause})"),
        (true, Some(functions)) => format!("{cause}, in {functions}"),
        (true, None) => cause,
    }))
}

/// The innermost functions, if the component still has their names. This helps with languages that
/// print no message.
fn backtrace(error: &Error) -> Option<String> {
    let backtrace = error.downcast_ref::<WasmBacktrace>()?;
    let names: Vec<&str> = backtrace
        .frames()
        .iter()
        .filter_map(|frame| frame.func_name())
        .take(BACKTRACE_FRAMES_MAX)
        .collect();
    if names.is_empty() { None } else { Some(escape_control_chars(&names.join(" < "))) }
}

/// Whether the guest exceeded the limit on hostcall fuel. wasmtime's error type for it is private,
/// so only the text identifies the error.
fn is_output_limit(error: &Error) -> bool {
    error.root_cause().to_string().contains("fuel allocated for hostcalls")
}

fn shorten(text: &str) -> String {
    truncate(text, FAULT_TEXT_BYTES_MAX).into_owned()
}

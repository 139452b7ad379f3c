//! The limit on the memory of a compiler process, which its parent enforces.
//!
//! The kernel's limits count mappings, and an allocator maps far more than it uses: mimalloc begins
//! with 1 GiB. A container's limit counts resident memory. So the parent measures resident memory.

use std::{process::Command, time::Duration};

use crate::{load_error::LoadError, options::LoadLimits};

/// How often the memory is measured. Without `/proc`, each measurement starts a process.
pub(super) const POLL_INTERVAL: Duration =
    Duration::from_millis(if cfg!(target_os = "linux") { 5 } else { 200 });

/// Compares the memory of a compiler process with its limits.
pub(super) struct MemoryMonitor<'a> {
    pid: u32,
    limits: &'a LoadLimits,
    peak_bytes: u64,
}

impl<'a> MemoryMonitor<'a> {
    pub(super) fn new(pid: u32, limits: &'a LoadLimits) -> Self {
        Self { pid, limits, peak_bytes: 0 }
    }

    /// Measures the memory. Fails if the compiler has to be stopped.
    pub(super) fn check(&mut self) -> Result<(), LoadError> {
        // The process has ended. Its response or exit status follows.
        let Some(compiler_bytes) = resident_bytes(self.pid) else { return Ok(()) };
        self.peak_bytes = self.peak_bytes.max(compiler_bytes);
        if compiler_bytes > self.limits.compile_memory_bytes_max {
            return Err(limit_error(self.limits));
        }
        let host_bytes = resident_bytes(std::process::id()).unwrap_or(0);
        if host_bytes + compiler_bytes > self.limits.host_and_compiler_bytes_max {
            return Err(LoadError::Host(format!(
                "the node uses {} MiB, which leaves too little for the compiler; give the node \
                 more memory (memory.total), or lower memory.guests-max",
                host_bytes >> 20
            )));
        }
        Ok(())
    }

    /// The highest measurement.
    pub(super) fn peak_bytes(&self) -> u64 {
        self.peak_bytes
    }
}

/// The error for a compiler that has reached its own limit.
pub(super) fn limit_error(limits: &LoadLimits) -> LoadError {
    LoadError::CompileMemory(format!(
        "the limit is {} MiB; raise memory.compiler-max, or give the node more memory",
        limits.compile_memory_bytes_max >> 20
    ))
}

fn resident_bytes(pid: u32) -> Option<u64> {
    if cfg!(target_os = "linux") {
        resident_bytes_from_proc(pid)
    } else {
        resident_bytes_from_ps(pid)
    }
}

/// Leaves out the program's file, whose pages are shared and can be dropped.
fn resident_bytes_from_proc(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = |field: &str| -> Option<u64> {
        status.split_once(field)?.1.split_whitespace().next()?.parse().ok()
    };
    // Some kernels that emulate Linux report only the sum.
    let resident = kib("RssAnon:").or_else(|| kib("VmRSS:"))?;
    Some((resident + kib("RssShmem:").unwrap_or(0) + kib("VmSwap:").unwrap_or(0)) << 10)
}

fn resident_bytes_from_ps(pid: u32) -> Option<u64> {
    let output = Command::new("ps").args(["-o", "rss=", "-p", &pid.to_string()]).output().ok()?;
    let kib: u64 = String::from_utf8_lossy(&output.stdout).trim().parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_memory_counts_and_mapped_memory_does_not() {
        let mapped = std::hint::black_box(Vec::<u8>::with_capacity(1 << 30));
        let written = std::hint::black_box(vec![1_u8; 64 << 20]);
        for measure in [resident_bytes, resident_bytes_from_ps] {
            let bytes = measure(std::process::id()).expect("this process runs");
            assert!((written.len()..mapped.capacity()).contains(&(bytes as usize)), "{bytes}");
        }
    }
}

//! Processes, as `/proc` shows them, and signals.

use std::{process::Command, time::Duration};

/// The unit of processor times in `/proc`.
const CLOCK_TICK: Duration = Duration::from_millis(10);

/// A process that has not ended.
#[derive(Debug, Clone, Copy)]
pub struct Process {
    /// The process id.
    pub pid: u32,
    /// The process id of the parent.
    pub parent: u32,
    /// The processor time in user mode.
    pub processor_time: Duration,
}

impl Process {
    /// Reads the present state of a process. Returns `None` if it has ended.
    #[must_use]
    pub fn read(pid: u32) -> Option<Self> {
        let line = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The fields follow the name, which is in parentheses and can have spaces.
        let fields: Vec<&str> = line.rsplit_once(") ")?.1.split(' ').collect();
        let number = |index: usize| fields.get(index)?.parse::<u32>().ok();
        let process = Self { pid, parent: number(1)?, processor_time: CLOCK_TICK * number(11)? };
        let is_zombie = fields.first() == Some(&"Z");
        (!is_zombie).then_some(process)
    }

    /// All processes of the machine.
    pub fn all() -> impl Iterator<Item = Self> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::read(entry.file_name().to_str()?.parse().ok()?))
    }
}

/// A size in the status of a process, such as `VmRSS`. Returns `None` if the process has ended.
#[must_use]
pub fn memory_bytes(pid: u32, field: &str) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    let kib: f64 = value.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kib * 1024.0)
}

/// Sends a signal to a process: `STOP`, `CONT`, `TERM`, `KILL`.
///
/// # Panics
/// If the signal can't be sent.
pub fn signal(pid: u32, signal: &str) {
    let sent = Command::new("kill").arg(format!("-{signal}")).arg(pid.to_string()).status();
    assert!(sent.is_ok_and(|status| status.success()), "SIG{signal} could not be sent");
}

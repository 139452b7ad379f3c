//! Processes that are identified in a file. They may have exited, and the kernel may have
//! reused their pids.

use std::{io, process::Command};

use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// A process, identified by its pid and start time. Unlike a pid, this is never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Process {
    /// The process id.
    pub pid: u32,
    /// When the process started, in clock ticks since boot. Without `/proc`, a hash of that time.
    pub start_ticks: u64,
}

/// What a process does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProcessState {
    /// Alive, and not stopped.
    Running,
    /// Stopped by SIGSTOP.
    Paused,
    /// Ended, for any reason.
    Exited,
}

impl Process {
    /// Identifies the running process with this pid.
    pub fn from_pid(pid: u32) -> Option<Self> {
        read_stat(pid).map(|stat| Self { pid, start_ticks: stat.start_ticks })
    }

    /// The current state.
    pub fn state(self) -> ProcessState {
        match read_stat(self.pid) {
            Some(stat) if stat.start_ticks == self.start_ticks => match stat.state {
                'T' | 't' => ProcessState::Paused,
                // While other threads are still exiting, the process keeps its files and ports.
                'Z' | 'X' | 'x' if stat.threads <= 1 => ProcessState::Exited,
                _ => ProcessState::Running,
            },
            Some(_) | None => ProcessState::Exited,
        }
    }

    /// Sends a signal. Returns `false` if the process has exited.
    ///
    /// # Errors
    /// If this user has no permission.
    pub fn signal(self, signal: Signal) -> io::Result<bool> {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        let Some(pid) = pid.filter(|_| self.state() != ProcessState::Exited) else {
            return Ok(false);
        };
        match kill_process(pid, signal) {
            Ok(()) => Ok(true),
            Err(rustix::io::Errno::SRCH) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// The used fields of `/proc/PID/stat`.
struct Stat {
    /// The state of the main thread.
    state: char,
    threads: u64,
    start_ticks: u64,
}

fn read_stat(pid: u32) -> Option<Stat> {
    if cfg!(target_os = "linux") { stat_from_proc(pid) } else { stat_from_ps(pid) }
}

fn stat_from_ps(pid: u32) -> Option<Stat> {
    let mut ps = Command::new("ps");
    ps.args(["-o", "state=", "-o", "lstart=", "-p", &pid.to_string()]);
    // The start time must have the same text in every shell.
    let output = ps.env("LC_ALL", "C").env("TZ", "UTC").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let (state, start) = text.trim().split_once(' ')?;
    let start_ticks = u64::from_le_bytes(*Sha256::digest(start.trim()).first_chunk()?);
    Some(Stat { state: state.chars().next()?, threads: 1, start_ticks })
}

fn stat_from_proc(pid: u32) -> Option<Stat> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The second field is the program's name, which may contain anything, also parentheses.
    let (_, fields) = text.rsplit_once(") ")?;
    let mut fields = fields.split(' ');
    let state = fields.next()?.chars().next()?;
    // The state is field 3, the number of threads field 20, the start time field 22.
    let threads = fields.nth(16)?.parse().ok()?;
    let start_ticks = fields.nth(1)?.parse().ok()?;
    Some(Stat { state, threads, start_ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reused_pid_is_another_process() {
        let own = Process::from_pid(std::process::id()).expect("this process runs");
        assert_eq!(own.state(), ProcessState::Running);
        let other = Process { start_ticks: own.start_ticks + 1, ..own };
        assert_eq!(other.state(), ProcessState::Exited);
        assert!(!other.signal(Signal::KILL).expect("nothing is sent"));
    }

    #[test]
    fn ps_shows_a_paused_process_and_its_end() {
        let mut child = Command::new("sleep").arg("60").spawn().expect("started");
        let process = Process::from_pid(child.id()).expect("the child runs");
        assert!(process.signal(Signal::STOP).expect("sent"));
        let is_paused = |_| stat_from_ps(process.pid).is_some_and(|stat| stat.state == 'T');
        let was_paused = (0..1_000).any(is_paused);
        child.kill().expect("sent");
        child.wait().expect("exited");
        assert!(was_paused && stat_from_ps(process.pid).is_none());
    }

    /// Its ports would still be in use.
    #[test]
    fn process_with_a_remaining_thread_has_not_exited() {
        let program = "import ctypes, threading, time\n\
                       threading.Thread(target=time.sleep, args=(60,)).start()\n\
                       ctypes.CDLL(None).pthread_exit(None)";
        let mut child =
            std::process::Command::new("python3").args(["-c", program]).spawn().expect("started");
        let process = Process::from_pid(child.id()).expect("the child runs");
        while read_stat(child.id()).expect("not reaped").state != 'Z' {
            std::thread::yield_now();
        }
        assert_eq!(process.state(), ProcessState::Running);
        child.kill().expect("sent");
        while process.state() != ProcessState::Exited {
            std::thread::yield_now();
        }
        child.wait().expect("exited");
    }

    #[test]
    fn state_follows_stop_and_kill_signals() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().expect("started");
        let process = Process::from_pid(child.id()).expect("the child runs");
        assert!(process.signal(Signal::STOP).expect("sent"));
        while process.state() != ProcessState::Paused {
            std::thread::yield_now();
        }
        assert!(process.signal(Signal::KILL).expect("sent"));
        while process.state() != ProcessState::Exited {
            std::thread::yield_now();
        }
        child.wait().expect("exited");
        assert!(!process.signal(Signal::KILL).expect("nothing is sent"));
    }
}

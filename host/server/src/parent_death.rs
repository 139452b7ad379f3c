//! Ends a process with the one that started it, so that `stead up` and nodes leave no processes behind.

use std::{io, os::unix::process::parent_id};

use stead_terminal::CliError;

/// Ends this process when `parent` exits.
///
/// # Errors
/// If `parent` has already exited, or the kernel refuses.
pub fn exit_with_parent(parent: u32) -> Result<(), CliError> {
    watch_parent(parent).map_err(|error| {
        CliError::failed(format!("could not set the parent death signal: {error}"))
    })?;
    // The parent may have exited before the signal was set.
    match parent_id() == parent {
        true => Ok(()),
        false => Err(CliError::failed("the process that started this node has exited")),
    }
}

#[cfg(target_os = "linux")]
fn watch_parent(_: u32) -> io::Result<()> {
    Ok(rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?)
}

/// Other systems have no such signal. They give an orphan another parent.
#[cfg(not(target_os = "linux"))]
fn watch_parent(parent: u32) -> io::Result<()> {
    const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(200);
    let watch = move || {
        while parent_id() == parent {
            std::thread::sleep(POLL_INTERVAL);
        }
        std::process::exit(1)
    };
    std::thread::Builder::new().name("parent-death".into()).spawn::<_, ()>(watch).map(drop)
}

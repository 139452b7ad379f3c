//! The baseline for durable commands: the latency of `fdatasync` on a disk.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt as _,
    path::Path,
    time::{Duration, Instant},
};

use crate::latencies::{LatencyRecorder, LatencySummary};

/// Written before each `fdatasync`.
const BLOCK: [u8; BLOCK_BYTES] = [0x5A; BLOCK_BYTES];
const BLOCK_BYTES: usize = 4096;
/// The size of the file that is overwritten.
const BLOCKS: u64 = 256;

/// Latencies of `fdatasync` after writing 4 KiB.
#[derive(Debug, Clone)]
pub struct FsyncReport {
    /// After overwriting existing blocks.
    pub overwrite: LatencySummary,
    /// The number of overwrites.
    pub overwrites: u64,
    /// After appending to the file.
    pub append: LatencySummary,
    /// The number of appends.
    pub appends: u64,
}

/// Measures in a directory, half of the time for each kind of write. Leaves no file behind.
pub fn measure_fsync(directory: &Path, duration: Duration) -> io::Result<FsyncReport> {
    let file = tempfile::Builder::new().prefix("stead-fsync-").tempfile_in(directory)?;
    let file = file.as_file();
    for block in 0..BLOCKS {
        file.write_all_at(&BLOCK, block * as_u64(BLOCK_BYTES))?;
    }
    file.sync_all()?;
    let half = duration / 2;
    let (overwrite, overwrites) = measure(file, half, |number| number % BLOCKS)?;
    let (append, appends) = measure(file, half, |number| BLOCKS + number)?;
    Ok(FsyncReport { overwrite, overwrites, append, appends })
}

fn measure(
    file: &File,
    duration: Duration,
    block: impl Fn(u64) -> u64,
) -> io::Result<(LatencySummary, u64)> {
    let mut recorder = LatencyRecorder::new();
    let mut count = 0;
    let started = Instant::now();
    while started.elapsed() < duration || count == 0 {
        let start = Instant::now();
        file.write_all_at(&BLOCK, block(count) * as_u64(BLOCK_BYTES))?;
        file.sync_data()?;
        recorder.record(start.elapsed());
        count += 1;
    }
    Ok((recorder.summary(), count))
}

fn as_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overwrites_and_appends_are_measured() {
        let directory = tempfile::tempdir().expect("a directory");
        let report = measure_fsync(directory.path(), Duration::from_millis(50)).expect("measured");
        assert!(report.overwrites > 0 && report.appends > 0);
        assert!(report.overwrite.p50_us > 0 && report.append.max_us >= report.append.p50_us);
        assert_eq!(std::fs::read_dir(directory.path()).expect("readable").count(), 0);
    }

    #[test]
    fn missing_directory_is_an_error() {
        assert!(measure_fsync(Path::new("/nonexistent"), Duration::ZERO).is_err());
    }
}

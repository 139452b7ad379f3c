//! The limit of open files, which bounds how many connections a node accepts.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Enough for 10,000 connections and the files of all stores. Less is worth a warning.
const OPEN_FILES_MIN: u64 = 16_384;
/// The limits that are tried, in this order, if the system refuses the hard limit.
const FALLBACK_LIMITS: [u64; 3] = [61_440, 24_576, 10_240];

/// Raises the soft limit to the hard limit. Returns the limit that is now in force.
pub fn raise_open_files_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum: limit.maximum });
    // macOS reports no hard limit, but refuses more than `kern.maxfilesperproc`.
    let fallbacks = FALLBACK_LIMITS.into_iter().filter(|max| limit.current < Some(*max));
    if limit.current != limit.maximum
        && let Err(error) =
            fallbacks.fold(raise(limit.maximum), |raised, max| raised.or_else(|_| raise(Some(max))))
    {
        tracing::warn!(%error, "could not raise the limit of open files");
    }
    let open_files_max = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    if open_files_max < OPEN_FILES_MIN {
        tracing::warn!(
            open_files_max,
            "the limit of open files is low, so the node accepts few connections; raise the hard \
             limit (ulimit -Hn, or LimitNOFILE in systemd) to {OPEN_FILES_MIN} or more"
        );
    }
    open_files_max
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_hard_limit() {
        raise_open_files_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
    }
}
